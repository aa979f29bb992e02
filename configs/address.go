package configs

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/sys/hostaddr"
)

// MemberIP returns the address of members that do not have their own: host_ip, or else the node's advertised address.
func (d Daemon) MemberIP() string {
	if d.HostIP != "" {
		return d.HostIP
	}
	host, err := d.AdvertiseFor(d.Raft)
	if ip, perr := netip.ParseAddr(host); err == nil && perr == nil && ip.Unmap().Is4() {
		return ip.Unmap().String()
	}
	return loopbackIP
}

// loopbackIP is the address of members on a node that other hosts cannot reach.
const loopbackIP = "127.0.0.1"

// IsLoopback reports whether text is an address that only this host itself can reach.
func IsLoopback(text string) bool {
	ip, err := netip.ParseAddr(text)
	return err == nil && ip.Unmap().IsLoopback()
}

// LoopbackListeners returns those of the settings api, raft and gossip that other hosts cannot reach.
func (d Daemon) LoopbackListeners() (out []Setting) {
	for _, s := range []Setting{{"api", d.API}, {"raft", d.Raft}, {"gossip", d.Gossip}} {
		if advertised, err := d.AdvertiseFor(s.Value); err == nil && IsLoopback(advertised) {
			out = append(out, s)
		}
	}
	return out
}

// OnThisHost reports whether host, an address or a name without a port, refers to this host. It does not resolve
// names: every name except localhost counts as another host.
func OnThisHost(host string) (bool, error) {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return host == "localhost", nil
	}
	own, err := hostAddresses()
	here := func(a linkAddr) bool { return a.ip == ip.Unmap() }
	return ip.Unmap().IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(own, here), err
}

// AddressTowards returns the source address that this host uses to reach another one. It sends no packet.
func AddressTowards(host string) (netip.Addr, error) {
	c, err := net.Dial("udp", net.JoinHostPort(host, "9"))
	if err != nil {
		return netip.Addr{}, fmt.Errorf("this host has no route to %s: %w", host, err)
	}
	ip, err := AddressOf(c.LocalAddr())
	return ip, errors.Join(err, c.Close())
}

// AddressOf returns the IP address of a connection's endpoint.
func AddressOf(end net.Addr) (netip.Addr, error) {
	ip, err := netip.ParseAddrPort(end.String())
	return ip.Addr().Unmap().WithZone(""), err
}

// HostAddress chooses the IPv4 address at which other hosts reach this host: the address of the default route's interface,
// or else the first. It also returns the other candidates. The address is invalid if the host has none.
func HostAddress() (ip netip.Addr, others []netip.Addr, err error) {
	all, err := hostAddresses()
	if err != nil {
		return ip, nil, err
	}
	routes, err := os.ReadFile("/proc/net/route")
	if err != nil {
		return ip, nil, fmt.Errorf("cannot read this host's routing table: %w", err)
	}
	ip, others = choose(all, defaultLink(string(routes)))
	return ip, others, nil
}

// choose prefers the first address of the link that has the default route.
func choose(all []linkAddr, link string) (ip netip.Addr, others []netip.Addr) {
	for _, a := range all {
		switch {
		case !a.ip.Is4() || !a.ip.IsGlobalUnicast():
		case !ip.IsValid():
			ip = a.ip
		default:
			others = append(others, a.ip)
		}
	}
	for i, a := range all {
		if a.link == link && slices.Contains(others, a.ip) && !slices.ContainsFunc(all[:i], func(b linkAddr) bool { return b.link == link && b.ip.Is4() }) {
			others[slices.Index(others, a.ip)], ip = ip, a.ip
		}
	}
	return ip, others
}

// defaultLink is the network interface of the best default route in the kernel's table, or "".
func defaultLink(table string) (link string) {
	best := -1
	for line := range strings.Lines(table) {
		f := strings.Fields(line) // Iface Destination Gateway Flags RefCnt Use Metric Mask
		if len(f) < 8 || f[1] != "00000000" || f[7] != "00000000" {
			continue
		}
		if metric, err := strconv.Atoi(f[6]); err == nil && (best < 0 || metric < best) {
			link, best = f[0], metric
		}
	}
	return link
}

// linkAddr is an address of a network interface.
type linkAddr struct {
	link string
	ip   netip.Addr
}

// hostAddresses returns the addresses of this host's interfaces that are up, except those of services.
func hostAddresses() (out []linkAddr, err error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("cannot list this host's network interfaces: %w", err)
	}

	all, err := hostaddr.List()
	if err != nil {
		return nil, fmt.Errorf("cannot list this host's addresses: %w", err)
	}
	ofService := func(ip netip.Addr) bool {
		return slices.ContainsFunc(all, func(a hostaddr.Address) bool { return a.Prefix.Addr() == ip && a.OfService() })
	}

	for _, l := range links {
		if l.Flags&net.FlagUp == 0 {
			continue
		}
		addrs, err := l.Addrs()
		if err != nil {
			return nil, fmt.Errorf("cannot list the addresses of interface %s: %w", l.Name, err)
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && !ofService(p.Addr().Unmap()) {
				out = append(out, linkAddr{l.Name, p.Addr().Unmap()})
			}
		}
	}
	return out, nil
}
