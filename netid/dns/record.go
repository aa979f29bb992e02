package dns

import (
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func header(name string, t uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: t, Class: dns.ClassINET, Ttl: TTL}
}

// addresses appends the A and AAAA records for ip that match the query type.
func (a query) addresses(to []dns.RR, name, ip string) []dns.RR {
	if v6 := a.view.Cluster.Pool.IPv6Of(ip); v6 != "" {
		to = a.ownAddress(to, name, v6)
	}
	return a.ownAddress(to, name, ip)
}

// ownAddress appends the record of exactly this address, if the query asks for its family.
func (a query) ownAddress(to []dns.RR, name, ip string) []dns.RR {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return to // a member without an address has no record
	}
	addr = addr.Unmap()
	switch {
	case addr.Is4() && a.wants(dns.TypeA):
		b := addr.As4()
		return append(to, &dns.A{Hdr: header(name, dns.TypeA), A: net.IP(b[:])})
	case addr.Is6() && a.wants(dns.TypeAAAA):
		b := addr.As16()
		return append(to, &dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: net.IP(b[:])})
	}
	return to
}

// nameServers returns records for the addresses on which the nodes serve DNS.
func (a query) nameServers(name string) []dns.RR {
	var hosts []string
	for n := range a.view.Nodes() {
		if n.State == spec.NodeLost {
			continue
		}
		host, _, err := net.SplitHostPort(n.DNS)
		if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
			continue // clients cannot query a wildcard address
		}
		if err == nil && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	var out []dns.RR
	for _, h := range hosts {
		out = a.addresses(out, name, h)
	}
	return out
}

func (a query) soa(name string) dns.RR {
	return &dns.SOA{
		Hdr: header(name, dns.TypeSOA), Ns: "ns.dns." + a.zone + ".", Mbox: "hostmaster." + a.zone + ".",
		Serial: uint32(a.view.Index), Refresh: 7200, Retry: 1800, Expire: 86400, Minttl: TTL,
	}
}

func (a query) fqdn(m *state.Member) string { return dns.Fqdn(a.view.FQDN(m)) }

// reverseAddr reads "1.0.64.127" as 127.64.0.1, and 32 hexadecimal digits as an IPv6 address.
func reverseAddr(host string) (netip.Addr, bool) {
	parts := strings.Split(host, ".")
	slices.Reverse(parts)
	if b, err := hex.DecodeString(strings.Join(parts, "")); err == nil && len(parts) == 32 && len(b) == 16 {
		return netip.AddrFrom16([16]byte(b)), true
	}
	if len(parts) != 4 {
		return netip.Addr{}, false
	}
	ip, err := netip.ParseAddr(strings.Join(parts, "."))
	return ip, err == nil
}

func inPlan(cidr string, ip netip.Addr) bool {
	p, err := netip.ParsePrefix(cidr)
	return err == nil && p.Contains(ip)
}
