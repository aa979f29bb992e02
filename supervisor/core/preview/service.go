package preview

import (
	"cmp"
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Openings names each address and node port that a change of a service opens, and for whom, and those that it closes. If
// the change admits more clients, it opens all of them.
func Openings(before, after *state.View, ns, name string) (notes []string) {
	was, is := before.Service(ns, name), after.Service(ns, name)
	if is == nil {
		return nil
	}
	return describeOpenings(is.NameFrom(ns), was, is)
}

// AllOpenings is Openings for the services of a namespace ("": of all) after an undelete or a restore. It also names those
// that could not be opened again.
func AllOpenings(before, after *state.View, ns string) (notes []string) {
	for is := range after.Services(ns) {
		was := before.Service(is.Meta.Namespace, is.Meta.Name)
		subject := is.NameFrom(cmp.Or(ns, spec.DefaultNS))
		notes = append(notes, describeOpenings(subject, was, is)...)
		if is.FailedToOpen() && (was == nil || !was.FailedToOpen()) {
			notes = append(notes, subject+" stays closed, because its address or a node port is no longer available. "+
				"Apply its definition again to see the cause")
		}
	}
	return notes
}

func describeOpenings(subject string, was, is *state.Service) (notes []string) {
	had, has := entrancesOf(was), entrancesOf(is)
	widened := len(had) > 0 && admitsMore(was.Spec.Clients(), is.Spec.Clients())
	for _, entrance := range has {
		if widened || !slices.Contains(had, entrance) {
			notes = append(notes, fmt.Sprintf("%s opens %s to %s", subject, entrance, describeClients(is.Spec.Clients())))
		}
	}
	for _, entrance := range had {
		if !slices.Contains(has, entrance) {
			notes = append(notes, subject+" closes "+entrance)
		}
	}
	return notes
}

// entrancesOf describes where a service accepts connections. s may be nil.
func entrancesOf(s *state.Service) (entrances []string) {
	if s == nil || s.Open == nil {
		return nil
	}
	for _, p := range s.ForwardedPorts() {
		if s.Open.Address != "" {
			entrances = append(entrances, fmt.Sprintf("%s:%d", s.Open.Address, p.Port))
		}
		if p.NodePort != 0 {
			entrances = append(entrances, fmt.Sprintf("port %d on every node", p.NodePort))
		}
	}
	return entrances
}

// ServiceWarnings warns if a service's ports or its selector lead to no member, or if its clients differ from the
// members'. v must include the sets that are applied with the service.
func ServiceWarnings(v *state.View, ns, name string) (warnings []string) {
	s := v.Service(ns, name)
	if s == nil {
		return nil
	}
	warnings = slices.Concat(ignoredSelectorKeys(v, s), restingWarnings(v, s))

	selection := v.ForwardedTo(s)
	if selection.Role != "" && !v.Supports(state.ServiceForwarding) {
		warnings = append(warnings, fmt.Sprintf("nodes with an earlier version of supd ignore %s, so they resolve the name of service %s "+
			"to members with any role. Upgrade supd on all nodes before clients use it (supctl get nodes)", spec.SelectRole, name))
	}
	if s.Open != nil && len(selection.Sets) == 0 {
		warnings = append(warnings, fmt.Sprintf("service %s selects no existing statefulset, so it refuses all connections. "+
			"Apply the set, or set %s in the selector to its name", name, spec.SelectSet))
	}

	for _, set := range selection.Sets {
		r := v.Revision(ns, set.Meta.Name, set.Revision)
		if r == nil {
			continue
		}
		hasProbe := slices.ContainsFunc(r.Template.Processes, func(p spec.Process) bool { return p.Role != nil })
		if selection.Role != "" && !selection.HasAssignedRole() && !hasProbe {
			warnings = append(warnings, fmt.Sprintf("service %s leads to no member of statefulset %s, because neither failover nor a role probe "+
				"gives its members the role %s. Add one of them to the set, or remove %s from the selector", name, set.Meta.Name, selection.Role, spec.SelectRole))
		}
		if s.Open != nil {
			warnings = slices.Concat(warnings, portWarnings(v, s, set, r.Template), compareClients(s, set))
		}
	}
	return warnings
}

// restingWarnings warns if the clients of another namespace may still connect to a service's address or node ports.
func restingWarnings(v *state.View, s *state.Service) (warnings []string) {
	if s.Open == nil {
		return nil
	}
	check := func(entrance string, rest *state.Resting) {
		if rest != nil && rest.Namespace != s.Meta.Namespace {
			warnings = append(warnings, fmt.Sprintf("a service of another namespace had %s within the last hour, so its clients may now reach service %s",
				entrance, s.Meta.Name))
		}
	}

	check("the address "+s.Open.Address, v.RestingAddress(s.Open.Address, v.Cluster.Now))
	for _, p := range s.ForwardedPorts() {
		check(fmt.Sprintf("the node port %d", p.NodePort), v.RestingNodePort(p.NodePort, v.Cluster.Now))
	}
	return warnings
}

// portWarnings warns of the forwarded ports whose target a set's template does not declare.
func portWarnings(v *state.View, s *state.Service, set *state.Set, t spec.Template) (warnings []string) {
	const chosenLater = -1
	member := &state.Member{Ports: map[string]int{}}
	for _, p := range t.Ports() {
		member.Ports[p.Name] = cmp.Or(p.Port, chosenLater)
	}

	for _, p := range s.ForwardedPorts() {
		reachesAnyPort := set.Spec.Network.Mode != spec.NetworkNode && p.TargetPort != 0 // the members have their own addresses
		if reachesAnyPort || v.TargetPort(member, p) != 0 {
			continue
		}

		target := fmt.Sprintf("with the number %d", cmp.Or(p.TargetPort, p.Port))
		if p.TargetPort == 0 {
			target = "with that name or " + target
		}
		warnings = append(warnings, fmt.Sprintf("port %s of service %s leads to no port of statefulset %s, because the set declares none %s. "+
			"Add the port to a process of the set, or correct the service", p.Name, s.Meta.Name, set.Meta.Name, target))
	}
	return warnings
}
