// Package closed derives the closed form of a Kubernetes Service, which is only a DNS name. A cluster stores that form
// if it cannot forward the service's ports. It is exactly what release 0.3.0 stores for the same manifest, so an
// upgrade changes no stored service.
package closed

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"supd/supervisor/spec"
)

// PortsAnnotation holds the ports of the closed form as JSON, in the rare case that they do not follow from the open form.
// That happens if a manifest refers to one target port several times, at least once by name.
const PortsAnnotation = spec.AnnotationClosedPorts

// Applies reports whether a service has a closed form. Other definitions are either opened as written or refused.
func Applies(s *spec.ServiceSpec) bool {
	return s.Type == spec.ServiceNodePort || s.Type == spec.ServiceLoadBalancer
}

// Spec returns the closed form of a service whose defaults are not filled in yet.
func Spec(s *spec.Service) (spec.ServiceSpec, error) {
	out := spec.ServiceSpec{PublishNotReadyAddresses: s.Spec.PublishNotReadyAddresses, Selector: s.Spec.Selector}
	text, recorded := s.Metadata.Annotations[PortsAnnotation]
	if !recorded {
		out.Ports = membersPorts(s.Spec.Ports)
		return out, nil
	}

	if err := json.Unmarshal([]byte(text), &out.Ports); err != nil {
		return out, fmt.Errorf("annotation %s is not a list of ports: %w. Remove the annotation", PortsAnnotation, err)
	}
	if out.Forwards() {
		return out, fmt.Errorf("annotation %s must not contain a node port. Remove the annotation", PortsAnnotation)
	}
	return out, nil
}

// Matches reports whether a definition is the closed form of a stored service. Both must have their defaults.
func Matches(stored, definition spec.ServiceSpec) bool {
	direct := slices.Clone(stored.Ports)
	for i, p := range direct {
		if p.Name == spec.AutoPortName(p.Port) {
			direct[i].Name = spec.AutoPortName(cmp.Or(p.TargetPort, p.Port))
		}
	}

	sameMembers := maps.Equal(stored.Selector, definition.Selector) && stored.PublishNotReadyAddresses == definition.PublishNotReadyAddresses
	return Applies(&stored) && !definition.Forwards() && sameMembers && slices.Equal(membersPorts(direct), definition.Ports)
}

// Record makes Spec return these ports for s.
func Record(s *spec.Service, ports []spec.Port) error {
	if slices.Equal(membersPorts(s.Spec.Ports), ports) {
		return nil
	}
	text, err := json.Marshal(ports)
	if err != nil {
		return fmt.Errorf("cannot encode the ports of the service: %w", err)
	}

	annotations := map[string]string{}
	maps.Copy(annotations, s.Metadata.Annotations)
	annotations[PortsAnnotation] = string(text)
	s.Metadata.Annotations = annotations
	return nil
}

// WithoutRecord returns the annotations to store. PortsAnnotation would be outdated as soon as a user edits the ports.
func WithoutRecord(annotations map[string]string) map[string]string {
	kept := maps.Clone(annotations)
	delete(kept, PortsAnnotation)
	if len(kept) == 0 {
		return nil
	}
	return kept
}

// membersPorts returns the distinct ports that clients use if they connect directly to the members.
func membersPorts(forwarded []spec.Port) (ports []spec.Port) {
	seen := map[spec.Port]bool{}
	for _, p := range forwarded {
		direct := spec.Port{Name: p.Name, Port: cmp.Or(p.TargetPort, p.Port), Protocol: p.Protocol}
		key := spec.Port{Port: direct.Port, Protocol: cmp.Or(p.Protocol, spec.ProtocolTCP)}
		if direct.Port == 0 || !seen[key] {
			ports = append(ports, direct)
		}
		seen[key] = true
	}
	return ports
}
