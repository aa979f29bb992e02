package spec

import (
	"fmt"
	"net/netip"
	"slices"
)

// These limits bound the size of each node's firewall rules.
const (
	MaxClientRanges   = 100
	MaxForwardedPorts = 100
)

// ValidateService returns all problems of a service whose defaults are filled in.
func ValidateService(s *Service) []Problem {
	v := &validator{}
	v.meta(s.Metadata)
	v.ignoredAnnotations(s.Metadata.Annotations, serviceAnnotations)
	v.err("metadata.name", CheckLabel(s.Metadata.Name))
	v.portNamesAndNumbers("spec.ports", s.Spec.Ports, map[string]string{}, map[string]string{})
	v.labels("spec.selector", s.Spec.Selector)

	if s.Spec.Type != "" {
		v.oneOf("spec.type", s.Spec.Type, serviceTypes...)
	}
	v.serviceAddress(&s.Spec)
	v.forwardedPorts(&s.Spec)
	v.serviceClients(&s.Spec)
	return v.problems
}

func (v *validator) serviceAddress(s *ServiceSpec) {
	if s.Address == "" {
		return
	}
	if ip, err := netip.ParseAddr(s.Address); s.Address != AddressAuto && (err != nil || !ip.Is4()) {
		v.bad("spec.address", "must be auto or an IPv4 address from the cluster's address pool, got %q", s.Address)
	}
	if !slices.ContainsFunc(s.Ports, Port.IsTCP) {
		v.bad("spec.ports", "a service with an address requires at least one TCP port")
	}
}

func (v *validator) forwardedPorts(s *ServiceSpec) {
	if s.Forwards() && len(s.Ports) > MaxForwardedPorts {
		v.bad("spec.ports", "a service can forward at most %d ports, got %d", MaxForwardedPorts, len(s.Ports))
		return
	}

	nodePorts := map[int]bool{}
	for i, p := range s.Ports {
		at := fmt.Sprintf("spec.ports[%d]", i)
		if s.Address != "" && p.IsTCP() && p.Port == 0 {
			v.bad(at+".port", "a port number is required, because the service has an address")
		}
		if p.TargetPort < 0 || p.TargetPort > 65535 {
			v.bad(at+".targetPort", "must be between 1 and 65535, got %d", p.TargetPort)
		}

		switch {
		case p.NodePort == 0:
		case p.NodePort < 0 || p.NodePort > 65535:
			v.bad(at+".nodePort", "must be between 1 and 65535, got %d", p.NodePort)
		case !p.IsTCP():
			v.bad(at+".nodePort", "supd forwards only TCP. Remove the node port from this UDP port")
		case nodePorts[p.NodePort]:
			v.bad(at+".nodePort", "another port of the service already has node port %d", p.NodePort)
		}
		nodePorts[p.NodePort] = true
	}
}

func (v *validator) serviceClients(s *ServiceSpec) {
	if len(s.Allow) > 0 && !s.Forwards() {
		v.bad("spec.allow", "applies only to an address or a node port, and this service has neither. "+
			"To restrict connections to the members' own addresses, set network.allow in the statefulset")
	}
	v.clientRanges("spec.allow", s.Allow, parseServiceClients)
}
