package dns

import (
	"cmp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// listing is a service and the members that it lists.
type listing struct {
	service *state.Service // nil if sets refer to the service but it is not defined
	state.Selection
}

func (a query) listing(namespace, name string) (listing, bool) {
	if spec.CheckLabel(namespace) != nil || spec.CheckLabel(name) != nil {
		return listing{}, false
	}
	service := a.view.Service(namespace, name)
	l := listing{service, a.view.SelectionOf(service, a.governs(namespace, name))}
	return l, service != nil || len(l.Sets) > 0
}

// address returns the service's own address, or "".
func (l listing) address() string {
	if l.service == nil || l.service.Open == nil {
		return ""
	}
	return l.service.Open.Address
}

// service looks up a service's own name. It returns the service's address, or else those of the serving members, and all
// ports.
//
// While no member serves, as during a restart, a set's name gets "try again". A client may take "no such name" as final, and a
// mail relay would then bounce the messages that it has accepted. Kubernetes specifies that answer for a headless Service,
// so a name that a Service defines keeps it.
func (a query) service(namespace, name string) found {
	l, ok := a.listing(namespace, name)
	if !ok {
		return found{}
	}

	var f found
	if l.address() != "" {
		f = found{exists: true, answer: a.ownAddress(nil, a.name, l.address())}
	} else {
		f = a.serving(l.Selection)
	}
	if isSetsOwnName := l.service == nil || l.service.Auto; isSetsOwnName && !f.exists {
		return found{unsure: true}
	}
	if a.wants(dns.TypeSRV) && !f.unsure {
		a.addPorts(&f, l, func(spec.Port) bool { return true })
	}
	return f
}

// role answers for a role, such as "leader", below a service. The name exists while a member serves in that role.
func (a query) role(namespace, service, role string) found {
	l, ok := a.listing(namespace, service)
	if !ok {
		return found{}
	}
	l.Role, l.Unready = role, false
	return a.serving(l.Selection)
}

// serving answers with the addresses of a selection's serving members.
func (a query) serving(selection state.Selection) found {
	assigned := selection.HasAssignedRole()
	inDoubt := func(s *state.Set) bool { return s.Spec.Failover != nil && a.inDoubt(a.view, s) }
	if assigned && a.inDoubt != nil && slices.ContainsFunc(selection.Sets, inDoubt) {
		return found{unsure: true}
	}

	f := a.addressesOf(a.view.Serving(selection))
	f.brief = assigned
	return f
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
	l, ok := a.listing(namespace, service)
	if !ok {
		return found{}
	}
	match := func(p spec.Port) bool {
		return protocol(p) == proto && (port == "" || strings.ToLower(p.Name) == port)
	}
	f := found{}
	for _, s := range l.Sets {
		for _, p := range a.portsOf(l, s) {
			f.exists = f.exists || match(p)
		}
	}
	if !f.exists || port == "" {
		return f
	}

	var targets found
	a.addPorts(&targets, l, match)
	if a.wants(dns.TypeSRV) {
		f = targets
	}
	f.exists = len(targets.answer) > 0
	return f
}

// addPorts adds an SRV record for each serving member and port that matches, and the addresses of their targets. A service
// with an address is the only target of the ports that it forwards.
func (a query) addPorts(f *found, l listing, match func(spec.Port) bool) {
	hasAddress := l.address() != ""
	if hasAddress {
		a.addForwardedPorts(f, l.service, match)
	}

	for _, m := range a.view.Serving(l.Selection) {
		s := a.view.Set(m.Namespace, m.Set)
		target := a.fqdn(m)
		any := false
		for _, p := range a.portsOf(l, s) {
			if !match(p) || (hasAddress && p.IsTCP()) {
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

func (a query) addForwardedPorts(f *found, s *state.Service, match func(spec.Port) bool) {
	target := dns.Fqdn(spec.ServiceFQDN(s.Meta.Name, s.Meta.Namespace, a.view.Cluster.Zone))
	ports := xslices.Filter(s.ForwardedPorts(), match)
	for _, p := range ports {
		f.answer = append(f.answer, &dns.SRV{Hdr: header(a.name, dns.TypeSRV), Weight: 100, Port: uint16(p.Port), Target: target})
	}
	if len(ports) > 0 {
		f.extra = query{view: a.view, qtype: dns.TypeANY}.ownAddress(f.extra, target, s.Open.Address)
	}
}

// portsOf returns a service's ports for one set. If the service lists none, it returns the ports of the set's processes.
func (a query) portsOf(l listing, s *state.Set) []spec.Port {
	if l.service != nil && len(l.service.Spec.Ports) > 0 {
		return l.service.Spec.Ports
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

// number returns a member's actual port for p. That is p's target port, or the port chosen under p's name, or else under
// the name of the process's port with p's number, or else p's number.
func (a query) number(s *state.Set, m *state.Member, p spec.Port) int {
	if p.TargetPort != 0 {
		return p.TargetPort
	}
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
