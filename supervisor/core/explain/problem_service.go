package explain

import (
	"fmt"
	"net/netip"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Reasons why a service cannot deliver connections.
const (
	reasonNotOpened       = "NotOpened"
	reasonNothingSelected = "NothingSelected"
	reasonNoTargetPort    = "NoTargetPort"
	reasonCannotForward   = "CannotForward"
)

// serviceFault is a cause that keeps a service from working until a user fixes it.
type serviceFault struct {
	reason, severity string
	// title follows the name of the service.
	title, message, next string
	// command is offered in addition to supctl describe service, or is "".
	command string
}

// addServices lists the faults of services. An election or an unready member has its set's entry instead.
func (l *problemList) addServices() {
	for s := range l.View.Services("") {
		ns, name := s.Meta.Namespace, s.Meta.Name
		if !l.scope.has(ns) {
			continue
		}

		for _, fault := range faultsOfService(l.View, s) {
			l.entry(api.Ref{Kind: api.RefService, Namespace: ns, Name: name}, fault.reason, func(p *problem) {
				p.Severity = fault.severity
				p.Title = "service " + name + " " + fault.title
				p.Message = fault.message
				p.Next = fault.next
				p.offer(spec.WithNamespace("supctl describe service "+name, ns), fault.command)
			})
		}
	}
}

// IsMisconfigured reports whether Problems lists a fault of the service.
func IsMisconfigured(v *state.View, s *state.Service) bool { return len(faultsOfService(v, s)) > 0 }

func faultsOfService(v *state.View, s *state.Service) []serviceFault {
	if s.FailedToOpen() {
		return []serviceFault{{
			reason: reasonNotOpened, severity: api.SeverityError, title: "is not open", message: notOpened,
			next: "clients cannot connect through the service until you apply it again, with another address or node port if necessary",
		}}
	}
	if s.Open == nil {
		return nil
	}

	route := v.RouteOf(s)
	return slices.Concat(selectionFaults(v, s, route), portFaults(v, s, route), forwardingFaults(v, s, route))
}

// selectionFaults reports a selector that matches no member, unless the state of the selected sets explains that.
func selectionFaults(v *state.View, s *state.Service, route state.Route) []serviceFault {
	selection := v.ForwardedTo(s)
	fault := serviceFault{
		reason: reasonNothingSelected, severity: api.SeverityWarning, title: "has no target", message: route.Refusal,
		next: "the service refuses all connections until a member matches its selector. Correct the selector, or delete the service",
	}

	mayBeElecting := func(set *state.Set) bool { return selection.HasAssignedRole() && set.Replicas() > 1 }
	explainsIt := func(set *state.Set) bool { return !isComplete(v, set) || mayBeElecting(set) }
	switch {
	case len(selection.Sets) == 0:
		fault.next = "the service refuses all connections until the set exists. Apply the set, correct the selector, or delete the service"
	case len(route.Targets) > 0, route.ToPrimary, slices.ContainsFunc(selection.Sets, explainsIt):
		return nil
	case len(v.MembersOf(selection)) == 0:
		fault.message = "the selected member " + selection.Member + " does not exist"
	}
	return []serviceFault{fault}
}

// isComplete reports whether a set has members, and all that it should have are ready.
func isComplete(v *state.View, set *state.Set) bool {
	members := v.SetMembers(set.Meta.Namespace, set.Meta.Name)
	serving := xslices.Count(members, func(m *state.Member) bool { return MemberServes(v, m) && !m.Down() })
	return serving > 0 && serving == len(members) && serving == set.Replicas()
}

// portFaults reports the first port that no target has. During a rollout, it is enough that one target has it.
func portFaults(v *state.View, s *state.Service, route state.Route) []serviceFault {
	for _, port := range s.ForwardedPorts() {
		hasPort := func(m *state.Member) bool { return v.TargetPort(m, port) != 0 }
		if len(route.Targets) == 0 || slices.ContainsFunc(route.Targets, hasPort) {
			continue
		}

		lacking := fmt.Sprintf("no port with that name or with the number %d", port.Port)
		if port.TargetPort != 0 {
			lacking = fmt.Sprintf("no port with the number %d", port.TargetPort)
		}
		member := route.Targets[0].Name()
		return []serviceFault{{
			reason: reasonNoTargetPort, severity: api.SeverityError, title: "has a port that leads nowhere",
			message: fmt.Sprintf("port %s cannot be forwarded, because member %s declares %s", port.Name, member, lacking),
			next:    "connections to that port are refused. Declare the port in the set, or change the name or targetPort of the service's port",
			command: spec.WithNamespace("supctl describe member "+member, s.Meta.Namespace),
		}}
	}
	return nil
}

// forwardingFaults reports the first node that the service depends on, but that cannot forward or receive its connections.
func forwardingFaults(v *state.View, s *state.Service, route state.Route) []serviceFault {
	severalHosts := hasSeveralHosts(v)
	fault := func(node, message string) []serviceFault {
		return []serviceFault{{
			reason: reasonCannotForward, severity: api.SeverityError, title: "cannot be forwarded on node " + node, message: message,
			next:    "connections that need this node fail. Run supd there as root with an IPv4 host_ip that other hosts can reach, or move the member",
			command: "supctl describe node " + node,
		}}
	}

	// If all nodes share a host, the holder also installs the rules for the node ports.
	var forwarders []string
	if s.Open.Address != "" || !severalHosts {
		forwarders = append(forwarders, s.Open.Holder)
	}
	if route.ToPrimary && len(route.Targets) > 0 {
		forwarders = append(forwarders, route.Targets[0].Node)
	}
	for _, name := range forwarders {
		switch n := v.Node(name); {
		case n == nil:
		case !n.Root:
			return fault(name, "forwarding connections requires root, but supd on node "+name+" runs as another user")
		case whyUnusable(n.HostIP, severalHosts) != "":
			return fault(name, "node "+name+" has the host_ip "+n.HostIP+", "+whyUnusable(n.HostIP, severalHosts))
		}
	}

	if route.ToPrimary { // only the primary's own node connects to the member
		return nil
	}
	for _, m := range route.Targets {
		if why := whyUnusable(m.IP, severalHosts); why != "" {
			return fault(m.Node, "member "+m.Name()+" has the address "+m.IP+", "+why)
		}
	}
	return nil
}

// whyUnusable returns a clause that says why connections cannot be forwarded to an address, or "".
func whyUnusable(address string, severalHosts bool) string {
	switch ip, err := netip.ParseAddr(address); {
	case err != nil || !ip.Is4():
		return "but services support only IPv4"
	case ip.IsLoopback() && severalHosts:
		return "which other hosts cannot reach"
	}
	return ""
}

func hasSeveralHosts(v *state.View) bool {
	machines := map[string]bool{}
	for n := range v.Nodes() {
		machines[n.Machine] = true
	}
	return len(machines) > 1
}
