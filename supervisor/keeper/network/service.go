package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"supd/supervisor/sys/xslices"
)

// Forwarding is what one host does for the cluster's services, and for the clients of its members. The zero value does nothing.
type Forwarding struct {
	// Cluster is the cluster's ID, by which hosts tell a former holder from another cluster.
	Cluster string `json:"cluster,omitempty"`
	// Source is the host's address in the cluster. It is zero if all nodes share this host.
	Source netip.Addr `json:"source,omitzero"`
	// Nodes and the members in Pool may connect to every service.
	Nodes []netip.Addr `json:"nodes,omitempty"`
	Pool  netip.Prefix `json:"pool,omitzero"`
	// Local means that the pool exists only on this host, so addresses are not announced.
	Local    bool      `json:"local,omitempty"`
	Services []Service `json:"services,omitempty"`

	Restrictions Restrictions `json:"restrictions,omitzero"`
}

// NeedsRules reports whether the host has a service or a restricted member.
func (f Forwarding) NeedsRules() bool { return len(f.Services)+len(f.Restrictions.Sets) > 0 }

// Service is this host's part of one service.
type Service struct {
	Name string `json:"name"`
	// Address is optional, and Held means that this host has it. Moves changes whenever it gets another holder.
	Address netip.Addr `json:"address,omitzero"`
	Held    bool       `json:"held,omitempty"`
	Moves   uint64     `json:"moves,omitempty"`
	// Passive means that another keeper on this host installs the service's rules.
	Passive bool           `json:"passive,omitempty"`
	Allow   []netip.Prefix `json:"allow,omitempty"`
	Ports   []ServicePort  `json:"ports"`
	// Waits means that a port without a target expects one soon. For up to maxWait, it ignores new connections instead of
	// refusing them, so the clients' kernels try again.
	Waits bool `json:"waits,omitempty"`
}

// ServicePort is a TCP port of a service. Port is on the service's address. NodePort is on the host's own addresses, or 0.
type ServicePort struct {
	Port     uint16    `json:"port,omitempty"`
	NodePort uint16    `json:"nodePort,omitempty"`
	Backends []Backend `json:"backends,omitempty"`
}

// Backend is where connections are forwarded to: a member, or the node port of another node.
type Backend struct {
	At netip.AddrPort `json:"at"`
	// Remote means that the backend is on another host, whose replies must return through this one.
	Remote bool `json:"remote,omitempty"`
	// Draining means that the backend keeps its connections, but gets no new ones.
	Draining bool `json:"draining,omitempty"`
	// Member is set for a member of this keeper. See Forwarder.Retire. Epoch is that of the member that the backend leads to.
	Member string `json:"member,omitempty"`
	Epoch  uint64 `json:"epoch,omitempty"`
}

// Connection is a TCP connection as its client sees it.
type Connection struct {
	Client netip.AddrPort `json:"client"`
	Server netip.AddrPort `json:"server"`
}

// ForwardRequest replaces a host's Forwarding.
type ForwardRequest struct {
	Forwarding
	// Announce makes the host claim its services' addresses on the network once. Only a node with a lease and a current
	// View may set it, so a former holder stays silent.
	Announce bool `json:"announce,omitempty"`
	// Inherited are connections to services' addresses that were lost with a former holder, or in a reboot of the present one.
	// Their clients are reset.
	Inherited []Connection `json:"inherited,omitempty"`
}

// Check refuses addresses that cannot be written into the rules.
func (f Forwarding) Check() error {
	addresses := slices.Clone(f.Nodes)
	if f.Source.IsValid() {
		addresses = append(addresses, f.Source)
	}
	if f.Pool.IsValid() {
		addresses = append(addresses, f.Pool.Addr())
	}

	for _, s := range f.Services {
		if (s.Held || s.Address.IsValid()) && !f.Pool.Contains(s.Address) {
			return fmt.Errorf("the address of service %s is outside the pool", s.Name)
		}
		addresses = append(addresses, xslices.Map(s.Allow, netip.Prefix.Addr)...)
		for _, p := range s.Ports {
			addresses = append(addresses, xslices.Map(p.Backends, func(b Backend) netip.Addr { return b.At.Addr() })...)
		}
	}
	if slices.ContainsFunc(addresses, func(ip netip.Addr) bool { return !ip.Is4() }) {
		return errors.New("services support only IPv4 addresses")
	}
	return f.Restrictions.check()
}

// HeldAddresses returns the addresses that this host holds.
func (f Forwarding) HeldAddresses() (held []netip.Addr) {
	for _, s := range f.Services {
		if s.Held {
			held = append(held, s.Address)
		}
	}
	return held
}

// activeNodePorts returns the node ports whose rules this keeper installs.
func (f Forwarding) activeNodePorts() (ports []uint16) {
	for _, s := range f.Services {
		for _, p := range s.Ports {
			if !s.Passive && p.NodePort != 0 {
				ports = append(ports, p.NodePort)
			}
		}
	}
	return ports
}

// serviceAt returns the service with an address, wherever it is held.
func (f Forwarding) serviceAt(address netip.Addr) (Service, bool) {
	return xslices.Find(f.Services, func(s Service) bool { return s.Address == address })
}

// Without returns a copy that lacks the backends for which gone is true.
func (f Forwarding) Without(gone func(Service, Backend) bool) Forwarding {
	f.Services = slices.Clone(f.Services)
	for i, s := range f.Services {
		ports := slices.Clone(s.Ports)
		for j := range ports {
			ports[j].Backends = slices.DeleteFunc(slices.Clone(ports[j].Backends), func(b Backend) bool { return gone(s, b) })
		}
		f.Services[i].Ports = ports
	}
	return f
}

// entrance returns the service and port through which this host forwards a connection to server. own are the host's addresses.
func (f Forwarding) entrance(server netip.AddrPort, own []netip.Addr) (Service, ServicePort, bool) {
	atNode := slices.Contains(own, server.Addr()) && !f.Pool.Contains(server.Addr())
	for _, s := range f.Services {
		atAddress := s.Address == server.Addr() && (s.Held || s.Passive)
		for _, p := range s.Ports {
			if (atAddress && p.Port == server.Port()) || (atNode && p.NodePort == server.Port()) {
				return s, p, true
			}
		}
	}
	return Service{}, ServicePort{}, false
}

// admits reports whether a client on another host may connect to s.
func (f Forwarding) admits(s Service, client netip.Addr) bool {
	inCluster := slices.Contains(f.Nodes, client) || f.Pool.Contains(client)
	return inCluster || inAny(s.Allow, client)
}

// keeps reports whether a forwarded connection may stay open.
func (f Forwarding) keeps(c trackedConnection, own []netip.Addr) bool {
	s, p, open := f.entrance(c.Server, own)
	if !open || !slices.ContainsFunc(p.Backends, func(b Backend) bool { return b.At == c.backend }) {
		return false
	}
	return slices.Contains(own, c.Client.Addr()) || f.admits(s, c.Client.Addr())
}

// targets returns the backends that get new connections.
func (p ServicePort) targets() []Backend {
	return xslices.Filter(p.Backends, func(b Backend) bool { return !b.Draining })
}

// restartedSince returns the backends on other hosts that lead to another epoch than in an earlier state.
func (f Forwarding) restartedSince(earlier Forwarding) (restarted []netip.AddrPort) {
	epochs := earlier.remoteEpochs()
	for at, epoch := range f.remoteEpochs() {
		if before, known := epochs[at]; known && before != epoch {
			restarted = append(restarted, at)
		}
	}
	return restarted
}

func (f Forwarding) remoteEpochs() map[netip.AddrPort]uint64 {
	epochs := map[netip.AddrPort]uint64{}
	for _, s := range f.Services {
		for _, p := range s.Ports {
			for _, b := range p.Backends {
				if b.Remote {
					epochs[b.At] = b.Epoch
				}
			}
		}
	}
	return epochs
}

// hasBackend reports whether match is true for a backend of any service.
func (f Forwarding) hasBackend(match func(Backend) bool) bool {
	return slices.ContainsFunc(f.Services, func(s Service) bool {
		return slices.ContainsFunc(s.Ports, func(p ServicePort) bool { return slices.ContainsFunc(p.Backends, match) })
	})
}
