package network

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"supd/supervisor/sys/xslices"
)

// Restrictions limit the clients of a host's members. The zero value admits all clients.
type Restrictions struct {
	// Cluster has the addresses of nodes and members, which may always connect.
	Cluster []netip.Prefix  `json:"cluster,omitempty"`
	Sets    []RestrictedSet `json:"sets,omitempty"`
}

// RestrictedSet is this host's part of a set with network.allow.
type RestrictedSet struct {
	Name  string         `json:"name"`
	Allow []netip.Prefix `json:"allow,omitempty"`
	// Members have their own addresses, which are restricted at all ports. Their Ports are the declared ones.
	Members []Endpoint `json:"members,omitempty"`
	// HostPorts belong to members that share the host's network. They are restricted at all of the host's addresses.
	HostPorts []Port `json:"hostPorts,omitempty"`
}

func (r Restrictions) check() error {
	ranges := slices.Clone(r.Cluster)
	for _, s := range r.Sets {
		ranges = append(ranges, s.Allow...)
		for _, m := range s.Members {
			ranges = append(ranges, single(m.IP))
		}
	}
	if slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return !p.IsValid() }) {
		return errors.New("the restrictions of members contain an empty address")
	}
	return nil
}

// Describe names the sets in a message about restrictions that are not in force.
func (r Restrictions) Describe() string {
	const mostNames = 3
	names := xslices.Map(r.Sets, func(s RestrictedSet) string { return s.Name })
	if len(names) > mostNames {
		names = append(names[:mostNames], fmt.Sprintf("%d more", len(names)-mostNames))
	}
	return "network.allow of statefulset " + strings.Join(names, ", ")
}

// refuses reports whether the restrictions forbid a TCP connection to a declared port. own are the host's addresses.
func (r Restrictions) refuses(c Connection, own []netip.Addr) bool {
	client, server := c.Client.Addr(), c.Server.Addr()
	if slices.Contains(own, client) || inAny(r.Cluster, client) {
		return false
	}

	port := Port{Number: c.Server.Port()}
	isServer := func(m Endpoint) bool { return m.IP == server && slices.Contains(m.Ports, port) }
	return slices.ContainsFunc(r.Sets, func(s RestrictedSet) bool {
		atHost := slices.Contains(own, server) && slices.Contains(s.HostPorts, port)
		return (atHost || slices.ContainsFunc(s.Members, isServer)) && !inAny(s.Allow, client)
	})
}

func inAny(ranges []netip.Prefix, ip netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(r netip.Prefix) bool { return r.Contains(ip) })
}

func single(ip netip.Addr) netip.Prefix { return netip.PrefixFrom(ip, ip.BitLen()) }
