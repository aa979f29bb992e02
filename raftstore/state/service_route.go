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

// SelectionOf returns the selection of a service, which may be nil. governed are the sets that it governs.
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

// HasAssignedRole reports whether the log assigns the selection's role. Other roles come from the members' role probes.
func (s Selection) HasAssignedRole() bool {
	failsOver := slices.ContainsFunc(s.Sets, func(set *Set) bool { return set.Spec.Failover != nil })
	return failsOver && (s.Role == spec.RolePrimary || s.Role == spec.RoleReplica)
}

// PrimarySet returns the set with failover whose primary the selection follows, or nil.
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

// Serving returns the members that clients of a selection should connect to. A primary is returned regardless of the
// state of its node, because the database keeps serving while supd is down.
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

// assignedRole returns the role under which clients may connect to m, or "". A primary is read-only until its promotion has finished.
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

// best chooses among members by their health. It returns none if no member is ready. Members on Lost nodes are the last
// resort. Their readiness is stale, but they still serve if only their supd is down.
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
	return m.Desired == DesiredRun && m.Epoch != 0 && m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberRunning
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

// RouteOf returns the route of an open service.
func (v *View) RouteOf(s *Service) Route {
	selection := v.ForwardedTo(s)
	if set := selection.PrimarySet(); set != nil {
		return v.routeToPrimary(set)
	}

	isLive := func(m *Member) bool { return !m.ended() }
	route := Route{Targets: xslices.Filter(v.Serving(selection), isLive), Kept: xslices.Filter(v.MembersOf(selection), isLive)}
	if selection.Role == spec.RolePrimary && len(route.Targets) > 0 {
		// The database has elected another primary by itself, and a dead host cannot close the former one's connections.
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

func (v *View) routeToPrimary(s *Set) Route {
	route, primary := Route{ToPrimary: true}, v.PrimaryOf(s)
	if primary == nil {
		route.Refusal = fmt.Sprintf("statefulset %s has no primary", s.Meta.Name)
		return route
	}

	route.Kept = []*Member{primary}
	for _, m := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if m.Node != primary.Node && v.responds(m.Node) { // such a node resets what it can no longer forward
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

// isCutOff reports whether a failover is to be expected, because the primary's node is silent and the replicas have lost
// their connections. Silence alone proves nothing, because it may be only supd that is down.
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

func (v *View) responds(node string) bool {
	n := v.Node(node)
	return n != nil && n.State == spec.NodeReady
}

// TargetPort returns the port of m that a service's port leads to, or 0 if m has none. A member that shares its node's
// address is reached only at the ports that it declares. Otherwise a service could expose any program on that host.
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
