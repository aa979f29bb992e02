package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"supd/supervisor/sys/hostaddr"
	"supd/supervisor/sys/xslices"
)

// interfaces are the host's network interfaces, classified for one pool.
type interfaces struct {
	uplink *netlink.LinkAttrs // in the pool's network; nil if the pool is local
	subnet netip.Prefix       // of source
	source netip.Addr         // the host's address on the uplink
	others []string           // lead to networks without a route to the pool
	own    []netip.Addr       // the host's addresses, without those of services

	networks []netip.Prefix     // the same addresses, with the lengths of their networks
	hardware []net.HardwareAddr // of the Ethernet interfaces that have them
	bridges  []string           // the bridges among those interfaces
}

// listAddresses returns the addresses of all of the host's interfaces.
func listAddresses(family int) ([]netlink.Addr, error) {
	all, err := dump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, family) })
	return all, because("cannot list the host's addresses", err)
}

// interfacesFor reads the host's current interfaces.
func interfacesFor(a Address) (interfaces, error) {
	var in interfaces
	all, err := hostaddr.List()
	if err != nil {
		return in, because("cannot list the host's addresses", err)
	}

	for _, have := range all {
		if !have.Global || have.OfService() {
			continue
		}
		link, err := netlink.LinkByIndex(have.LinkIndex)
		if err != nil {
			return in, fmt.Errorf("cannot find the interface of %s: %w", have.Prefix.Addr(), err)
		}

		in.own = append(in.own, have.Prefix.Addr())
		in.networks = append(in.networks, have.Prefix)
		if at := link.Attrs(); at.EncapType == "ether" && len(at.HardwareAddr) > 0 {
			in.hardware = append(in.hardware, at.HardwareAddr)
		}
		if link.Type() == "bridge" {
			in.bridges = append(in.bridges, link.Attrs().Name)
		}

		switch at := link.Attrs(); {
		case at.Flags&net.FlagLoopback != 0:
		case !a.Local && in.uplink == nil && at.EncapType == "ether" && have.Prefix.Contains(a.IP):
			in.uplink = at
			in.subnet = have.Prefix
			in.source = have.Prefix.Addr()
		case !slices.Contains(in.others, at.Name):
			in.others = append(in.others, at.Name)
		}
	}

	if a.Local {
		return in, nil
	}
	if in.uplink == nil {
		return in, advise(fmt.Errorf("this host has no Ethernet interface in the network of pool %s: %w", a.Pool, unix.ENETUNREACH), "ip address show")
	}
	in.others = slices.DeleteFunc(in.others, func(name string) bool { return name == in.uplink.Name })
	return in, nil
}

// sourceFor returns the host's address in the network of ip. It returns preferred if that is one, or if the host has none.
func (in interfaces) sourceFor(ip, preferred netip.Addr) netip.Addr {
	near := xslices.Map(xslices.Filter(in.networks, func(n netip.Prefix) bool { return n.Contains(ip) }), netip.Prefix.Addr)
	if len(near) == 0 || slices.Contains(near, preferred) {
		return preferred
	}
	return near[0]
}

// covers reports whether the classification also holds for another address of the pool.
func (in interfaces) covers(ip netip.Addr) bool {
	return !in.subnet.IsValid() || in.subnet.Contains(ip)
}

// names returns the uplink and the others.
func (in interfaces) names() []string {
	if in.uplink == nil {
		return in.others
	}
	return append([]string{in.uplink.Name}, in.others...)
}

// hasCarrier reports whether the uplink exists and has a carrier.
func (in interfaces) hasCarrier() bool {
	return in.uplink != nil && in.uplink.RawFlags&unix.IFF_LOWER_UP != 0
}

// mtu returns the MTU of members' links, or 0 if no uplink prescribes one.
func (in interfaces) mtu() int {
	if in.uplink == nil {
		return 0
	}
	return in.uplink.MTU
}

// forward lets IPv4 packets pass between the interfaces and members.
func (in interfaces) forward(r *repairs) (err error) {
	for _, name := range in.names() {
		err = errors.Join(err, r.sysctl("ipv4/conf/"+name+"/forwarding", "1"))
	}
	if in.uplink != nil {
		err = errors.Join(err, r.sysctl("ipv4/neigh/"+in.uplink.Name+"/proxy_delay", "0"))
	}
	return err
}

// forwardIPv6 does the same for IPv6, if the pool has such addresses.
func (in interfaces) forwardIPv6(a Address, r *repairs) error {
	if !a.IPv6.IsValid() {
		return nil
	}
	// IPv6 forwarding is a single host-wide switch, and enabling it drops the routes learned from router
	// advertisements.
	if on, err := r.dirs.read("ipv6/conf/all/forwarding"); err != nil || on == "0" {
		return advise(errors.Join(err, errors.New("IPv6 forwarding is disabled on this host. Set net.ipv6.conf.all.forwarding=1 in /etc/sysctl.d, "+
			"and accept_ra=2 for interfaces that get their routes from router advertisements")), "sysctl net.ipv6.conf.all.forwarding=1")
	}
	if in.uplink == nil {
		return nil
	}
	return errors.Join(
		r.sysctl("ipv6/conf/all/proxy_ndp", "1"), // for unicast solicitations, which take the forwarding path
		r.sysctl("ipv6/conf/"+in.uplink.Name+"/proxy_ndp", "1"),
		r.sysctl("ipv6/neigh/"+in.uplink.Name+"/proxy_delay", "0"),
	)
}

// forwardsAny reports whether one of the interfaces forwards IPv4.
func (in interfaces) forwardsAny() (bool, error) {
	for _, name := range in.names() {
		if on, err := sysctl("ipv4/conf/" + name + "/forwarding"); err != nil || on != "0" {
			return err == nil, err
		}
	}
	return false, nil
}

// dump repeats a listing that the kernel has interrupted because its table changed.
func dump[T any](list func() ([]T, error)) (all []T, err error) {
	for range 20 {
		if all, err = list(); !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	return all, err
}

func addrOf(ip net.IP) netip.Addr {
	a, _ := netip.AddrFromSlice(ip) // else the zero Addr, which equals no address
	return a.Unmap()
}

// Routed reports whether this host has a route to a part of r.
func Routed(r netip.Prefix) (bool, error) {
	routes, err := dump(func() ([]netlink.Route, error) { return netlink.RouteList(nil, netlink.FAMILY_V4) })
	if err != nil {
		return false, fmt.Errorf("cannot list the host's routes: %w", err)
	}
	return slices.ContainsFunc(routes, func(to netlink.Route) bool { return to.Dst != nil && r.Contains(addrOf(to.Dst.IP)) }), nil
}
