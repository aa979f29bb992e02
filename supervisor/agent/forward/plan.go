package forward

import (
	"net/netip"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
)

// maxTargets bounds the rules for one port of a service. Further members get no connections through it.
const maxTargets = 256

// Plan returns what a node does for the services of a View. It is pure.
func Plan(v *state.View, node string) network.Forwarding {
	self := v.Node(node)
	if self == nil || !self.Root {
		return network.Forwarding{}
	}
	own, ok := ipv4(self.HostIP)
	if !ok {
		return network.Forwarding{}
	}

	p := planner{view: v, node: node, shared: own.IsLoopback() || v.Cluster.Plan == spec.PlanLoopback}
	var f network.Forwarding
	for s := range v.OpenServices("") {
		f.Services = append(f.Services, p.service(s))
	}
	if len(f.Services) == 0 {
		return f
	}

	f.Cluster = v.Cluster.ID
	f.Pool, f.Local = v.Cluster.Pool.Range(), v.Cluster.Pool.Local()
	if p.shared {
		return f
	}
	f.Source = own
	for n := range v.Nodes() {
		if ip, ok := ipv4(n.HostIP); ok && !n.Evicted() {
			f.Nodes = append(f.Nodes, ip)
		}
	}
	return f
}

type planner struct {
	view *state.View
	node string
	// shared means that all nodes are on one host, as with supd dev. Only a service's holder installs its rules there.
	shared bool
}

func (p planner) service(s *state.Service) network.Service {
	isHolder := s.Open.Holder == p.node
	out := network.Service{Name: s.Meta.Key(), Allow: s.Spec.Clients(), Passive: p.shared && !isHolder}
	out.Waits = awaitsSuccessor(p.view, p.view.ForwardedTo(s).PrimarySet())
	if address, ok := ipv4(s.Open.Address); ok {
		out.Address, out.Held, out.Moves = address, isHolder, s.Open.Moves
	}

	route := p.view.RouteOf(s)
	targets := route.Targets[:min(len(route.Targets), maxTargets)]
	for _, port := range s.ForwardedPorts() {
		forwarded := network.ServicePort{Port: uint16(port.Port), NodePort: uint16(port.NodePort)}
		for _, m := range route.Kept {
			if b, ok := p.backend(route, m, port); ok {
				b.Draining = !slices.Contains(targets, m)
				forwarded.Backends = append(forwarded.Backends, b)
			}
		}
		forwarded.Backends = append(forwarded.Backends, p.relays(route, port)...)
		out.Ports = append(out.Ports, forwarded)
	}
	return out
}

// relays returns the node ports through which this node keeps its existing connections to the primary, but opens no new ones.
func (p planner) relays(route state.Route, port spec.Port) (backends []network.Backend) {
	if p.shared || port.NodePort == 0 {
		return nil
	}
	for _, n := range route.Relays {
		if ip, ok := ipv4(n.HostIP); ok && n.Name != p.node {
			// A new epoch makes the keeper check the connections, in case the relay's host has rebooted.
			at, primary := netip.AddrPortFrom(ip, uint16(port.NodePort)), route.Kept[0]
			backends = append(backends, network.Backend{At: at, Remote: true, Draining: true, Epoch: primary.Epoch})
		}
	}
	return backends
}

// backend returns the next hop from this node to a port of m. It reports false if there is none.
func (p planner) backend(route state.Route, m *state.Member, port spec.Port) (network.Backend, bool) {
	host, number := m.IP, p.view.TargetPort(m, port)
	b := network.Backend{Remote: m.Node != p.node && !p.shared, Epoch: m.Epoch}
	switch n := p.view.Node(m.Node); {
	case number == 0 || n == nil:
		return b, false
	case m.Node == p.node:
		b.Member = m.Namespace + "/" + m.Name()
	case b.Remote && route.ToPrimary:
		host, number = n.HostIP, port.NodePort
	}

	ip, ok := ipv4(host)
	b.At = netip.AddrPortFrom(ip, uint16(number))
	unreachable := b.Remote && ip.IsLoopback()
	return b, ok && number != 0 && !unreachable
}

// withoutOwnMembers returns a plan in which some services lack this node's members. The keeper then resets their connections, and
// refuses new ones unless the service has other targets.
func withoutOwnMembers(f network.Forwarding, services []string) network.Forwarding {
	return f.Without(func(s network.Service, b network.Backend) bool {
		isOwn := b.Member != ""
		return isOwn && slices.Contains(services, s.Name)
	})
}

func ipv4(text string) (netip.Addr, bool) {
	ip, err := netip.ParseAddr(text)
	return ip, err == nil && ip.Is4()
}

// followed returns, by holder, the addresses that a node may have to take over from other hosts.
func followed(v *state.View, node string, f network.Forwarding) map[string][]netip.Addr {
	byHolder := map[string][]netip.Addr{}
	if !f.Source.IsValid() {
		return byHolder
	}
	for s := range v.OpenServices("") {
		address, ok := ipv4(s.Open.Address)
		if holder := s.Open.Holder; ok && holder != "" && holder != node && v.MayHold(s, node) {
			byHolder[holder] = append(byHolder[holder], address)
		}
	}
	return byHolder
}
