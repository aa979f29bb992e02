package state

import (
	"fmt"
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Selection describes the members that a service leads to.
type Selection struct {
	// Sets are those that the service governs, and the one that its selector names.
	Sets []*Set
	// Member is the only member of Sets that is selected, or "".
	Member string
	// Role is the role that a member must have, or "".
	Role string
	// Unready means that members which are not ready are selected too.
	Unready bool
}

// SelectionOf returns which members a service leads to: those of the sets that it governs (the sets that name it as their
// serviceName), and of the set that its selector names. The selector can narrow that to a role or, if the service governs no set, to
// one member. DNS and forwarding both use the result. s may be nil, which selects the governed sets.
func (v *View) SelectionOf(s *Service, governed []*Set) Selection {
	if s == nil {
		return Selection{Sets: governed}
	}
	selector := s.Spec.Selector
	selection := Selection{Sets: governed, Role: selector[spec.SelectRole], Unready: s.Spec.PublishNotReadyAddresses}

	name := selector[spec.SelectSet]
	if member := selector[spec.SelectMember]; member != "" && len(governed) == 0 {
		selection.Member = member
		name, _, _ = spec.SplitMember(member)
	}
	if set := v.Set(s.Meta.Namespace, name); set != nil && !slices.Contains(governed, set) {
		selection.Sets = append(slices.Clip(governed), set)
	}
	return selection
}

// ForwardedTo returns the selection of a service that forwards connections. A selector that names a set or a member is
// exact, so that the connections never reach another set that uses the service as its serviceName.
func (v *View) ForwardedTo(s *Service) Selection {
	if selector := s.Spec.Selector; selector[spec.SelectSet] != "" || selector[spec.SelectMember] != "" {
		return v.SelectionOf(s, nil)
	}
	return v.SelectionOf(s, v.Governs(s.Meta.Namespace, s.Meta.Name))
}

// includes reports whether m belongs to the selection, whatever its role and state.
func (s Selection) includes(m *Member) bool {
	inSet := func(set *Set) bool { return set.Meta.Name == m.Set && set.Meta.Namespace == m.Namespace }
	return slices.ContainsFunc(s.Sets, inSet) && (s.Member == "" || s.Member == m.Name())
}

// HasAssignedRole reports whether the selection asks for the primary or the replicas of a set with failover. supd assigns those roles
// itself, so the log says which member has them. For any other role, supd must rely on what the members' role probes report.
func (s Selection) HasAssignedRole() bool {
	failsOver := slices.ContainsFunc(s.Sets, func(set *Set) bool { return set.Spec.Failover != nil })
	return failsOver && (s.Role == spec.RolePrimary || s.Role == spec.RoleReplica)
}

// PrimarySet returns the set with failover whose primary the service leads to, or nil for any other kind of service. Such a service
// needs special routing, because its address and its connections must follow the primary through a failover.
func (s Selection) PrimarySet() *Set {
	if s.Role != spec.RolePrimary || s.Member != "" {
		return nil
	}
	set, _ := xslices.Find(s.Sets, func(set *Set) bool { return set.Spec.Failover != nil })
	return set
}

// MembersOf returns the members of a selection, whatever their role and state.
func (v *View) MembersOf(s Selection) (all []*Member) {
	for _, set := range s.Sets {
		all = append(all, v.SetMembers(set.Meta.Namespace, set.Meta.Name)...)
	}
	return slices.DeleteFunc(all, func(m *Member) bool { return !s.includes(m) })
}

// Serving returns the members that clients of a service should connect to: those with the selected role and, unless the service also
// publishes unready members, the best health (see best).
//
// The primary of a set with failover is returned regardless of its health and of its node's state. No other member could take its
// clients, and the database keeps serving while only supd is down on its node.
func (v *View) Serving(s Selection) []*Member {
	members, assigned := v.MembersOf(s), s.HasAssignedRole()
	switch {
	case assigned:
		members = xslices.Filter(members, func(m *Member) bool { return v.assignedRole(m) == s.Role })
	case s.Role != "":
		members = xslices.Filter(members, func(m *Member) bool { return m.Seen.Role == s.Role && m.Seen.Epoch == m.Epoch })
	}

	if s.Unready || (assigned && s.Role == spec.RolePrimary) {
		return members
	}
	return v.best(members)
}

// assignedRole returns the role under which clients may connect to a member of a set with failover, or "". A new primary gets no
// clients until its promotion has finished, because it is read-only until then. A replica gets clients only while it is listed,
// because no other member replicates from the primary.
func (v *View) assignedRole(m *Member) string {
	s := v.Set(m.Namespace, m.Set)
	switch standing := v.DutyOf(s, m).Standing; {
	case standing == IsPrimary && ReplicationOf(s).Primary.Serving:
		return spec.RolePrimary
	case standing == IsListed:
		return spec.RoleReplica
	}
	return ""
}

// best chooses the members that should get a service's clients. It returns the first of these groups that is not empty:
//   - Ready members on Ready nodes.
//   - Ready members on Suspect nodes.
//   - Members that are running but not ready, if the only ready members are on Lost nodes.
//   - Ready members on Lost nodes.
//
// The readiness of a member on a Lost node is out of date. That member is still the last resort, because it keeps serving if only
// supd is down on its host. If no member at all is ready, best returns none.
func (v *View) best(members []*Member) []*Member {
	var ready, suspect, running, lost []*Member
	for _, m := range members {
		n := v.Node(m.Node)
		switch isLost := n == nil || n.State == spec.NodeLost; {
		case !m.Ready():
			if !isLost && m.isRunning() {
				running = append(running, m)
			}
		case isLost:
			lost = append(lost, m)
		case n.State == spec.NodeReady:
			ready = append(ready, m)
		default:
			suspect = append(suspect, m)
		}
	}

	switch {
	case len(ready) > 0:
		return ready
	case len(suspect) > 0:
		return suspect
	case len(lost) > 0 && len(running) > 0:
		return running
	}
	return lost
}

// isRunning reports whether a member was last seen running and has not been asked to stop.
func (m *Member) isRunning() bool {
	isReported := m.Epoch != 0 && m.Seen.Epoch == m.Epoch
	return m.Desired == DesiredRun && isReported && m.Seen.Phase == spec.MemberRunning
}

// Route says where the connections of an open service go.
type Route struct {
	// Targets receive new connections. Refusal explains why there are none.
	Targets []*Member
	Refusal string
	// Kept are the members whose existing connections stay open. They include Targets.
	Kept []*Member
	// Relays are nodes whose node ports may still carry connections to the primary. A node whose supd has missed a change
	// of primary forwards through the former primary's node.
	Relays []*Node
	// ToPrimary means that the service follows a primary. Only that member's own node forwards to it, so that a node with
	// an outdated View never reaches a former primary that has become a replica.
	ToPrimary bool
}

// RouteOf decides which members get the new connections of a service that forwards, and which keep their existing ones.
//
// New connections go to the members that Serving chooses. Existing connections stay open until their member has stopped, so a failed
// probe does not disconnect clients. A service that leads to the primary of a set with failover has stricter rules (see
// routeToPrimary).
func (v *View) RouteOf(s *Service) Route {
	selection := v.ForwardedTo(s)
	if set := selection.PrimarySet(); set != nil {
		return v.routeToPrimary(set)
	}

	isLive := func(m *Member) bool { return !m.ended() }
	route := Route{Targets: xslices.Filter(v.Serving(selection), isLive), Kept: xslices.Filter(v.MembersOf(selection), isLive)}
	if selection.Role == spec.RolePrimary && len(route.Targets) > 0 {
		// The application elects its own primary, and has one that serves. A dead host cannot close the connections to the former
		// primary, so they are reset here.
		isSuperseded := func(m *Member) bool { return !v.responds(m.Node) && !slices.Contains(route.Targets, m) }
		route.Kept = slices.DeleteFunc(route.Kept, isSuperseded)
	}

	switch {
	case len(route.Targets) > 0:
	case len(selection.Sets) == 0:
		route.Refusal = "the service selects no existing statefulset"
	case selection.Role != "":
		route.Refusal = "no ready member has the role " + selection.Role
	default:
		route.Refusal = "no member is ready"
	}
	return route
}

// WithdrawnFrom returns the keys of the services that select a member on a node, but keep no connection to any member there.
// That is so for the service of a primary that has been replaced.
func (v *View) WithdrawnFrom(node string) (keys []string) {
	isOnNode := func(m *Member) bool { return m.Node == node }
	for s := range v.OpenServices("") {
		if v.hasSelectedMember(node, v.ForwardedTo(s)) && !slices.ContainsFunc(v.RouteOf(s).Kept, isOnNode) {
			keys = append(keys, s.Meta.Key())
		}
	}
	return keys
}

// routeToPrimary returns the route of a service that leads to the primary of a set with failover. Only the primary keeps its
// connections, so that no client continues with a former primary.
//
// New connections are refused while there is no primary, while the primary is being promoted and is still read-only, and while it is
// cut off. Clients then retry instead of waiting for a member that cannot serve them.
func (v *View) routeToPrimary(s *Set) Route {
	route, primary := Route{ToPrimary: true}, v.PrimaryOf(s)
	if primary == nil {
		route.Refusal = fmt.Sprintf("statefulset %s has no primary", s.Meta.Name)
		return route
	}

	route.Kept = []*Member{primary}
	for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		// Such a node may relay connections to the primary. It must respond, so that it resets those that it can no longer forward.
		if m.Node != primary.Node && v.responds(m.Node) {
			route.Relays = xslices.AppendNew(route.Relays, v.Node(m.Node))
		}
	}

	switch {
	case !ReplicationOf(s).Primary.Serving:
		route.Refusal = fmt.Sprintf("member %s is being promoted", primary.Name())
	case v.isCutOff(s, primary):
		route.Refusal = fmt.Sprintf("neither the cluster nor a replica can reach the primary %s on node %s", primary.Name(), primary.Node)
	default:
		route.Targets = route.Kept
	}
	return route
}

// isCutOff reports whether the primary's host seems to be down, so that a failover is to be expected, and services should stop
// sending clients there.
//
// It is not enough that the primary's node does not respond, because the database keeps serving if only supd is down. The set must
// also be Protected, no replica may be streaming, and at least one replica must have confirmed that with a current report.
func (v *View) isCutOff(s *Set, primary *Member) bool {
	r := ReplicationOf(s)
	if v.responds(primary.Node) || r.Protection != Protected {
		return false
	}

	replicas := v.replicasOf(s)
	hasNoticed := func(m *Member) bool {
		report := m.Report()
		observed := report.HasStatus && !report.Status.Unobserved()
		return v.responds(m.Node) && observed && report.Done == r.order(spec.CommandFollow)
	}
	return !slices.ContainsFunc(replicas, r.Streams) && slices.ContainsFunc(replicas, hasNoticed)
}

// responds reports whether the log shows a node as Ready. A node that does not respond may still be running its members, if only its
// supd is down.
func (v *View) responds(node string) bool {
	n := v.Node(node)
	return n != nil && n.State == spec.NodeReady
}

// TargetPort returns the port of m that a service's port leads to, or 0 if m has none. Without a targetPort, that is the member's
// port of the same name, or else the port with the service's own number.
//
// A member that shares its node's address is reached only at the ports that it declares. Otherwise, a service could expose any
// program on that host.
func (v *View) TargetPort(m *Member, p spec.Port) int {
	if number, named := m.Ports[p.Name]; named && p.TargetPort == 0 {
		return number
	}

	number := p.TargetPort
	if number == 0 {
		number = p.Port
	}
	for _, declared := range m.Ports {
		if declared == number {
			return number
		}
	}
	if v.inPlan(m.IP) {
		return number
	}
	return 0
}
