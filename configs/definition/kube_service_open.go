package definition

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/core/closed"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A Service is first translated into its closed form, which is only a DNS name. If the manifest asks for forwarding, and
// supd can do all of it, the open form replaces that. The cluster then decides which of the two it stores.

// rangesAnnotation is the older spelling of loadBalancerSourceRanges.
const rangesAnnotation = "service.beta.kubernetes.io/load-balancer-source-ranges"

// forwarding is the part of a Service that only its open form uses.
type forwarding struct {
	// kind is the type field, and ranges is loadBalancerSourceRanges. Both may be nil.
	kind, ranges *node
	// address is loadBalancerIP, or "".
	address string
	ports   []forwardedPort
	// mismatches report the ports that differ from their targets, and duplicates those that repeat a target. Both apply
	// only if the service stays closed.
	mismatches, duplicates []Diagnostic
	// obstacle is a reason for the service to stay closed that was found earlier, or "".
	obstacle string
}

// forwardedPort holds the fields of a ServicePort. Each may be nil.
type forwardedPort struct{ name, protocol, port, target, nodePort *node }

// forwardingOf reads the fields for clients outside the cluster. kind is the type field.
func (k *kube) forwardingOf(s *kubeFields, kind *node, external bool) *forwarding {
	f := &forwarding{kind: kind}
	if ranges := s.take("loadBalancerSourceRanges"); !isFalse(ranges) {
		f.ranges = ranges
	}
	if f.ranges != nil && !external {
		k.diags = append(k.diags, k.unsupported(f.ranges, "a service does not filter traffic to the members' own addresses, "+
			"so these ranges require the type LoadBalancer or NodePort. Use network.allow in a supd statefulset or a firewall, and remove this field"))
	}

	address := s.take("loadBalancerIP")
	if ip, err := netip.ParseAddr(address.word()); err == nil && ip.Is4() && kind.word() == spec.ServiceLoadBalancer {
		f.address = ip.String()
	} else if !isFalse(address) {
		k.ignored = append(k.ignored, address.path)
	}
	return f
}

// open gives the service its open form if the manifest asks for forwarding. sets are the sets that it leads to.
func (s service) open(sets []*Definition) []Diagnostic {
	f := s.forwarding
	asked := !s.skipsForwarding || s.object.Metadata.Annotations[spec.AnnotationOpen] == "true"
	ifClosed := slices.Concat(f.mismatches, f.duplicates)
	if !s.external && (len(f.mismatches) == 0 || !asked) {
		return ifClosed
	}

	var out []Diagnostic
	opened, err := s.openForm(sets)
	_, invalidRange := errors.AsType[rangeError](err)
	switch {
	case err == nil:
		*s.object = *opened
		return nil
	case invalidRange && f.ranges != nil:
		out = append(out, s.refusal(f.ranges, "%v", err))
		if !s.skipsForwarding {
			return out
		}
	case !s.external:
		return append(ifClosed, s.refusal(s.at, "supd cannot forward the ports of this service, because %v", err))
	}

	out = append(out, warning(s.diag(f.kind, "this %s service is only a DNS name, because %v. "+
		"Clients must connect directly to the members' addresses", f.kind.text, err)))
	return append(out, ifClosed...)
}

// openForm returns the service with the fields that forward its ports, or a clause that explains why it has no such form.
func (s service) openForm(sets []*Definition) (*spec.Service, error) {
	f, opened := s.forwarding, *s.object
	opened.Spec.Type = cmp.Or(f.kind.word(), spec.ServiceClusterIP)
	if opened.Spec.Type != spec.ServiceNodePort {
		opened.Spec.Address = cmp.Or(f.address, spec.AddressAuto)
	}

	var err error
	if s.external {
		if opened.Spec.Allow, err = s.clientRanges(); err != nil {
			return nil, err
		}
	}
	switch {
	case f.obstacle != "":
		return nil, errors.New(f.obstacle)
	case s.headless:
		return nil, errors.New("its clusterIP is None")
	case len(f.ports) == 0:
		return nil, errors.New("it lists no ports")
	case len(f.ports) > spec.MaxForwardedPorts:
		return nil, fmt.Errorf("it has more than %d ports", spec.MaxForwardedPorts)
	}

	opened.Spec.Ports = make([]spec.Port, len(f.ports))
	for i, p := range f.ports {
		if opened.Spec.Ports[i], err = p.translate(sets); err != nil {
			return nil, err
		}
	}
	if p, found := xslices.Find(problems(&opened), func(p spec.Problem) bool { return !p.Warning }); found {
		return nil, fmt.Errorf("%s is invalid (%s)", p.Path, p.Message)
	}

	if closed.Applies(&opened.Spec) {
		err = closed.Record(&opened, s.object.Spec.Ports)
	}
	return &opened, err
}

// rangeError explains why supd cannot enforce a service's source ranges.
type rangeError string

func (e rangeError) Error() string { return string(e) }

// clientRanges returns the service's source ranges. It never omits one, because a service without ranges allows all
// private addresses.
func (s service) clientRanges() ([]string, error) {
	var ranges []string
	switch field, annotation := s.forwarding.ranges, s.object.Metadata.Annotations[rangesAnnotation]; {
	case field != nil && field.kind != list:
		return nil, rangeError("the source ranges are not a list")
	case field != nil:
		ranges = xslices.Map(field.items, (*node).word)
	case annotation != "":
		ranges = strings.Split(annotation, ",")
	default:
		return nil, nil
	}
	ranges = xslices.Map(ranges, strings.TrimSpace)

	sample := &spec.Service{Spec: spec.ServiceSpec{Allow: ranges, Address: spec.AddressAuto}}
	if p, found := xslices.Find(problems(sample), func(p spec.Problem) bool { return strings.HasPrefix(p.Path, "spec.allow") }); found {
		return nil, rangeError("supd cannot enforce the source ranges: " + p.Message)
	}
	return ranges, nil
}

// translate returns the native port. Its target is explicit, because a native port would otherwise lead to the members'
// port of the same name, which Kubernetes does not do.
func (p forwardedPort) translate(sets []*Definition) (spec.Port, error) {
	out := spec.Port{Name: p.name.word(), Protocol: p.protocol.word()}
	var portErr, nodePortErr, targetErr error
	out.Port, portErr = portNumber(p.port)
	out.NodePort, nodePortErr = portNumber(p.nodePort)
	if p.target != nil && p.target.kind == str {
		out.TargetPort, targetErr = numberOfPort(p.target.text, sets)
	} else {
		out.TargetPort, targetErr = portNumber(p.target)
	}
	out.TargetPort = cmp.Or(out.TargetPort, out.Port)

	if !out.IsTCP() {
		return out, fmt.Errorf("port %d uses UDP, and supd forwards only TCP", out.Port)
	}
	return out, cmp.Or(portErr, nodePortErr, targetErr)
}

// portNumber returns 0 for a missing field.
func portNumber(n *node) (int, error) {
	if n == nil {
		return 0, nil
	}
	number, err := strconv.Atoi(n.text)
	if err != nil {
		return 0, fmt.Errorf("%s is not a port number", n.path)
	}
	return number, nil
}

// numberOfPort returns the number that a port's name has in all of the sets.
func numberOfPort(name string, sets []*Definition) (int, error) {
	numbers := slices.Compact(xslices.Map(sets, func(d *Definition) int { return d.portNumbers()[name] }))
	if len(numbers) != 1 || numbers[0] == 0 {
		return 0, fmt.Errorf("these files do not give the target port %q one fixed number", name)
	}
	return numbers[0], nil
}

// portNumbers maps the port names of a set to their numbers.
func (d *Definition) portNumbers() map[string]int {
	numbers := map[string]int{}
	for _, p := range (spec.Template{Processes: d.set().Spec.Processes}).Ports() {
		numbers[p.Name] = p.Port
	}
	maps.Copy(numbers, d.podPorts)
	return numbers
}
