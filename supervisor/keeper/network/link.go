package network

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// memberEnd is the name of a link inside the member.
const memberEnd = "eth0"

// errNoLink means that an end of a link was deleted, renamed or moved.
var errNoLink = errors.New("the network link is missing")

// side is one end of a link. Its value is the second byte of that end's hardware address.
type side byte

const (
	hostSide   side = 0
	memberSide side = 1
)

// mac returns the hardware address of one end. It is fixed, because udev replaces a random one.
func (l Link) mac(s side) net.HardwareAddr {
	return append(net.HardwareAddr{0x02, byte(s)}, l.IP.AsSlice()...)
}

// findLink returns the interface of that name, or nil if there is none.
func findLink(name string) (netlink.Link, error) {
	end, err := netlink.LinkByName(name)
	if _, missing := errors.AsType[netlink.LinkNotFoundError](err); missing {
		return nil, nil
	}
	return end, err
}

// find returns the host's end of the link, or nil if there is none.
func (l Link) find() (netlink.Link, error) { return findLink(l.Name) }

// create connects ns to the host, replacing any remains of an earlier pair. The routes to the member's own addresses are
// added last, because they make the member reachable.
func (l Link) create(ns *os.File, mtu int, r *repairs) error {
	if err := errors.Join(deleteLink(l.Name), Inside(ns, func() error { return deleteLink(memberEnd) })); err != nil {
		return fmt.Errorf("cannot remove stale link %s: %w", l.Name, err)
	}

	attrs := netlink.NewLinkAttrs()
	attrs.Name = l.Name
	attrs.MTU = mtu
	attrs.HardwareAddr = l.mac(hostSide)
	attrs.NumTxQueues, attrs.NumRxQueues = 1, 1
	end := netlink.NewVeth(attrs)
	end.PeerName = memberEnd
	end.PeerHardwareAddr = l.mac(memberSide)
	end.PeerNamespace = netlink.NsFd(ns.Fd())
	if err := netlink.LinkAdd(end); err != nil {
		return fmt.Errorf("cannot create the veth pair %s: %w", l.Name, err)
	}

	// Otherwise Linux adds IPv6 routes for the link, and walks those of all links for each of the member's multicasts.
	if !l.IPv6.IsValid() {
		if err := r.dirs.write("ipv6/conf/"+l.Name+"/disable_ipv6", "1"); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}

	if err := l.configure(end, ns, mtu, r); err != nil {
		return err
	}
	return l.addRoutes(end)
}

func deleteLink(name string) error {
	end, err := findLink(name)
	if end != nil {
		err = netlink.LinkDel(end)
	}
	if errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// configure applies the settings of both ends, and gives the member its addresses. Settings that are already correct
// cause no change and no netlink event.
func (l Link) configure(end netlink.Link, ns *os.File, mtu int, r *repairs) error {
	err := errors.Join(l.configureHostEnd(end, mtu, r), Inside(ns, func() error { return l.configureMemberEnd(mtu, r) }))
	if err != nil {
		return fmt.Errorf("cannot set up the link %s: %w", l.Name, err)
	}
	return nil
}

func (l Link) configureHostEnd(end netlink.Link, mtu int, r *repairs) error {
	// rp_filter drops what the member sends from an address that is not its own. See also sourcesTable.
	err := errors.Join(r.sysctl("ipv4/conf/"+l.Name+"/forwarding", "1"), r.sysctl("ipv4/conf/"+l.Name+"/rp_filter", "1"))
	if ra := r.sysctl("ipv6/conf/"+l.Name+"/accept_ra", "0"); !errors.Is(ra, os.ErrNotExist) { // a member is not a router
		err = errors.Join(err, ra)
	}
	if l.IPv6.IsValid() {
		err = errors.Join(err, r.sysctl("ipv6/conf/"+l.Name+"/disable_ipv6", "0"))
	}
	err = errors.Join(err, bringUp(end, l.mac(hostSide), mtu, r))
	for _, ip := range l.ips() {
		err = errors.Join(err, r.note("gateway address", addAddress(end, l.gateway(ip), unix.RT_SCOPE_LINK)), pin(end, ip, l.mac(memberSide)))
	}
	return err
}

// LoopbackUp enables the loopback interface of this thread's namespace.
func LoopbackUp() error {
	const loopbackIndex = 1
	return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: loopbackIndex}})
}

// configureMemberEnd runs inside the member's namespace.
func (l Link) configureMemberEnd(mtu int, r *repairs) error {
	end, err := findLink(memberEnd)
	if err != nil {
		return err
	}
	if end == nil {
		return errNoLink
	}
	err = errors.Join(LoopbackUp(), bringUp(end, l.mac(memberSide), mtu, r))
	for _, ip := range l.ips() {
		err = errors.Join(err, r.note("member's address", addAddress(end, ip, unix.RT_SCOPE_UNIVERSE)),
			pin(end, l.gateway(ip), l.mac(hostSide)), routeByDefault(end, l.gateway(ip), r))
	}
	return err
}

// bringUp gives an end its hardware address and, unless that is 0, its MTU, and sets it up.
func bringUp(end netlink.Link, mac net.HardwareAddr, mtu int, r *repairs) (err error) {
	at := end.Attrs()
	if at.MasterIndex != 0 {
		err = r.note("bridge or bond of "+at.Name, netlink.LinkSetNoMaster(end))
	}
	if !bytes.Equal(at.HardwareAddr, mac) {
		err = errors.Join(err, r.note("hardware address of "+at.Name, netlink.LinkSetHardwareAddr(end, mac)))
	}
	if mtu != 0 && at.MTU != mtu {
		err = errors.Join(err, r.note("MTU of "+at.Name, netlink.LinkSetMTU(end, mtu)))
	}
	if at.Flags&net.FlagUp == 0 {
		err = errors.Join(err, r.note("state of "+at.Name, netlink.LinkSetUp(end)))
	}
	return err
}

// pin adds a permanent neighbor entry, so that the link does not depend on ARP. Hardening profiles set arp_ignore=2,
// with which neither end answers the other.
func pin(end netlink.Link, ip netip.Addr, mac net.HardwareAddr) error {
	return netlink.NeighSet(&netlink.Neigh{LinkIndex: end.Attrs().Index, IP: ip.AsSlice(), HardwareAddr: mac, State: netlink.NUD_PERMANENT})
}

// routeByDefault gives the member its default route.
func routeByDefault(end netlink.Link, gateway netip.Addr, r *repairs) error {
	route := &netlink.Route{LinkIndex: end.Attrs().Index, Gw: gateway.AsSlice()}
	routes, err := dump(func() ([]netlink.Route, error) { return netlink.RouteList(end, familyOf(gateway)) })
	isDefault := func(have netlink.Route) bool { return addrOf(have.Gw) == gateway && have.Dst.IP.IsUnspecified() }
	if err != nil || slices.ContainsFunc(routes, isDefault) {
		return err
	}
	if gateway.Is4() {
		route.Flags = int(netlink.FLAG_ONLINK)
	}
	return r.note("member's default route", netlink.RouteReplace(route))
}

func familyOf(ip netip.Addr) int {
	if ip.Is4() {
		return netlink.FAMILY_V4
	}
	return netlink.FAMILY_V6
}

// addAddress adds an address that is usable immediately.
func addAddress(to netlink.Link, ip netip.Addr, scope int) error {
	a := &netlink.Addr{IPNet: only(ip), Scope: scope}
	if ip.Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	return netlink.AddrAdd(to, a)
}

// Remove removes the addresses of links from this host, even if their processes are still running. The host first stops
// answering for all of them, because Linux takes tens of milliseconds to delete each link. Zero links and missing links
// are skipped.
func Remove(links ...Link) error {
	var errs []error
	var ends []netlink.Link // deleted by index, so that a link that is recreated meanwhile survives
	for _, l := range links {
		if l.IsZero() {
			continue
		}
		end, err := l.find()
		errs = append(errs, err, l.ips().withdraw())
		if end != nil {
			ends = append(ends, end)
		}
	}
	for _, end := range ends {
		if err := netlink.LinkDel(end); err != nil && !errors.Is(err, unix.ENODEV) { // ENODEV: it has gone with its namespace
			errs = append(errs, fmt.Errorf("cannot remove the link %s: %w", end.Attrs().Name, err))
		}
	}
	return errors.Join(errs...)
}
