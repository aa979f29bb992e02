package dns

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// headless is a service and the sets it lists: those that it governs, and the one that its
// selector names.
type headless struct {
	service *state.Service // nil if sets refer to the service but it is not defined
	sets    []*state.Set
	// member is the only member of sets that the service lists, or "".
	member string
}

func (a query) headless(namespace, name string) (headless, bool) {
	if spec.CheckLabel(namespace) != nil || spec.CheckLabel(name) != nil {
		return headless{}, false
	}
	h := headless{service: a.view.Service(namespace, name), sets: a.governs(namespace, name)}
	if h.service == nil {
		return h, len(h.sets) > 0
	}
	set := h.service.Spec.Selector[spec.SelectSet]
	if member := h.service.Spec.Selector[spec.SelectMember]; member != "" && len(h.sets) == 0 {
		h.member = member
		set, _, _ = spec.SplitMember(member)
	}
	if s := a.view.Set(namespace, set); s != nil && !slices.Contains(h.sets, s) {
		h.sets = append(slices.Clip(h.sets), s)
	}
	return h, true
}

// service looks up a service's own name. It returns the addresses and all ports of the serving members. As in
// Kubernetes, the name does not exist while no member serves, although the members' own names below it do.
func (a query) service(namespace, name string) found {
	h, ok := a.headless(namespace, name)
	if !ok {
		return found{}
	}
	members := a.serving(h)
	f := a.addressesOf(members)
	if a.wants(dns.TypeSRV) {
		a.addPorts(&f, h, members, func(spec.Port) bool { return true })
	}
	return f
}

// role answers for a role, such as "leader", below a service. It returns the addresses of the best members with that
// role. The name exists while there is such a member.
func (a query) role(namespace, service, role string) found {
	h, ok := a.headless(namespace, service)
	if !ok {
		return found{}
	}
	if slices.ContainsFunc(h.sets, func(s *state.Set) bool { return s.Spec.Failover != nil }) && (role == spec.RolePrimary || role == spec.RoleReplica) {
		return a.assignedRole(h, role)
	}
	holders := slices.DeleteFunc(a.members(h), func(m *state.Member) bool {
		return m.Seen.Role != role || m.Seen.Epoch != m.Epoch
	})
	return a.addressesOf(a.best(holders))
}

// assignedRole answers for the primary or the replicas of sets with failover, whose roles come from the log. The
// primary's name ignores the state of its node, because the database keeps serving while supd is down.
func (a query) assignedRole(h headless, role string) found {
	for _, s := range h.sets {
		if s.Spec.Failover != nil && a.inDoubt != nil && a.inDoubt(a.view, s) {
			return found{unsure: true}
		}
	}

	holders := slices.DeleteFunc(a.members(h), func(m *state.Member) bool { return a.roleInLog(m) != role })
	if role == spec.RoleReplica {
		holders = a.best(holders)
	}

	f := a.addressesOf(holders)
	f.brief = true
	return f
}

// roleInLog returns the role under which clients may connect to m, or "". A primary is read-only until its promotion has finished.
func (a query) roleInLog(m *state.Member) string {
	s := a.view.Set(m.Namespace, m.Set)
	switch standing := a.view.DutyOf(s, m).Standing; {
	case standing == state.IsPrimary && state.ReplicationOf(s).Primary.Serving:
		return spec.RolePrimary
	case standing == state.IsListed:
		return spec.RoleReplica
	}
	return ""
}

// addressesOf returns the members' addresses without duplicates, because members in Node mode share their host's address.
// The name exists if any member has an address, whatever the type of the query.
func (a query) addressesOf(members []*state.Member) (f found) {
	seen := map[string]bool{}
	for _, m := range members {
		if m.IP != "" && !seen[m.IP] {
			seen[m.IP], f.exists = true, true
			f.answer = a.addresses(f.answer, a.name, m.IP)
		}
	}
	return f
}

// ports looks up a name such as "_client._tcp". The name "_tcp" alone exists but has no records.
func (a query) ports(namespace, service, port, proto string) found {
	h, ok := a.headless(namespace, service)
	if !ok {
		return found{}
	}
	match := func(p spec.Port) bool {
		return protocol(p) == proto && (port == "" || strings.ToLower(p.Name) == port)
	}
	f := found{}
	for _, s := range h.sets {
		for _, p := range a.portsOf(h, s) {
			f.exists = f.exists || match(p)
		}
	}
	if !f.exists || port == "" {
		return f
	}

	var targets found
	a.addPorts(&targets, h, a.serving(h), match)
	if a.wants(dns.TypeSRV) {
		f = targets
	}
	f.exists = len(targets.answer) > 0
	return f
}

// members returns the members that a service selects, ready or not.
func (a query) members(h headless) (all []*state.Member) {
	for _, s := range h.sets {
		all = append(all, a.view.SetMembers(s.Meta.Namespace, s.Meta.Name)...)
	}
	if h.member != "" {
		return slices.DeleteFunc(all, func(m *state.Member) bool { return m.Name() != h.member })
	}
	return all
}

// serving returns the members that a service's name resolves to: the best ones, or all with publishNotReadyAddresses.
func (a query) serving(h headless) []*state.Member {
	if h.service != nil && h.service.Spec.PublishNotReadyAddresses {
		return a.members(h)
	}
	return a.best(a.members(h))
}

// best chooses the members for a shared name. It returns none if no member is ready. Members on Lost nodes are the last
// resort. Their readiness is stale, but they still serve if only their supd is down.
func (a query) best(members []*state.Member) []*state.Member {
	var ready, suspect, running, lost []*state.Member
	for _, m := range members {
		n := a.view.Node(m.Node)
		switch isLost := n == nil || n.State == spec.NodeLost; {
		case !m.Ready():
			if !isLost && runs(m) {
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

// runs reports whether a member was last seen running and has not been asked to stop.
func runs(m *state.Member) bool {
	return m.Desired == state.DesiredRun && m.Epoch != 0 && m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberRunning
}

// addPorts adds an SRV record for each member and port that matches, and the
// addresses of their targets.
func (a query) addPorts(f *found, h headless, members []*state.Member, match func(spec.Port) bool) {
	for _, m := range members {
		s := a.view.Set(m.Namespace, m.Set)
		target := a.fqdn(m)
		any := false
		for _, p := range a.portsOf(h, s) {
			if !match(p) {
				continue
			}
			any = true
			f.answer = append(f.answer, &dns.SRV{
				Hdr: header(a.name, dns.TypeSRV), Weight: 100,
				Port: uint16(a.number(s, m, p)), Target: target,
			})
		}
		if any {
			f.extra = query{view: a.view, qtype: dns.TypeANY}.addresses(f.extra, target, m.IP)
		}
	}
}

// portsOf returns a service's ports for one set. If the service lists none, it returns the ports of the set's processes.
func (a query) portsOf(h headless, s *state.Set) []spec.Port {
	if h.service != nil && len(h.service.Spec.Ports) > 0 {
		return h.service.Spec.Ports
	}
	return a.declared(s)
}

// declared returns the ports of a set's processes, including those that come from Programs.
func (a query) declared(s *state.Set) []spec.Port {
	processes := s.Spec.Processes
	if r := a.view.Revision(s.Meta.Namespace, s.Meta.Name, s.Revision); r != nil {
		processes = r.Template.Processes
	}
	var out []spec.Port
	for _, p := range processes {
		out = append(out, p.Ports...)
	}
	return out
}

// number returns a member's actual port for p. That is the port chosen under p's name, or else under the name of the
// process's port with p's number, or else p's number.
func (a query) number(s *state.Set, m *state.Member, p spec.Port) int {
	if n, ok := m.Ports[p.Name]; ok {
		return n
	}
	for _, d := range a.declared(s) {
		if n, ok := m.Ports[d.Name]; ok && d.Port == p.Port && protocol(d) == protocol(p) {
			return n
		}
	}
	return p.Port
}

func protocol(p spec.Port) string { return strings.ToLower(cmp.Or(p.Protocol, "tcp")) }
