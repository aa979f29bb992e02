package spec

import (
	"fmt"
	"net/netip"

	"supd/supervisor/sys/xslices"
)

// LocalPools contains the address pools that exist on a single host only. RFC 2544 keeps the range off the Internet.
var LocalPools = netip.MustParsePrefix("198.18.0.0/15")

// AddressPool is the part of the hosts' network that is set aside for members. The zero value is no pool.
type AddressPool struct {
	// IPv4 is a range such as 10.0.5.0/24. Its first and last addresses are never assigned.
	IPv4 string `json:"ipv4,omitempty"`
	// IPv6 is an optional range. A member's IPv6 address has the same host bits as its IPv4 address.
	IPv6 string `json:"ipv6,omitempty"`
}

// Check rejects ranges whose addresses members could not use.
func (p AddressPool) Check() error {
	v4, err := netip.ParsePrefix(p.IPv4)
	switch {
	case err != nil || !v4.Addr().Is4():
		return fmt.Errorf("%q is not a valid IPv4 range (expected CIDR notation such as 10.0.5.0/24)", p.IPv4)
	case v4 != v4.Masked():
		return fmt.Errorf("%s has host bits set (use %s)", v4, v4.Masked())
	case !v4.Addr().IsGlobalUnicast():
		return fmt.Errorf("addresses in %s are not reachable from other hosts", v4)
	case v4.Bits() > 30:
		return fmt.Errorf("%s is too small because its first and last addresses are reserved (use a /30 or larger range)", v4)
	case p.IPv6 == "":
		return nil
	}

	v6, err := netip.ParsePrefix(p.IPv6)
	switch {
	case err != nil || v6.Addr().Unmap().Is4() || !v6.Addr().IsGlobalUnicast():
		return fmt.Errorf("%q is not a valid IPv6 unicast range (expected CIDR notation such as 2001:db8::5:0/112)", p.IPv6)
	case v6 != v6.Masked():
		return fmt.Errorf("%s has host bits set (use %s)", v6, v6.Masked())
	case v6.Bits() > 96+v4.Bits():
		return fmt.Errorf("%s has fewer addresses than %s (use a /%d or larger range)", v6, v4, 96+v4.Bits())
	}
	return nil
}

// Range returns the IPv4 range, which contains nothing if there is no pool.
func (p AddressPool) Range() netip.Prefix { return rangeOf(p.IPv4) }

func rangeOf(text string) netip.Prefix {
	if text == "" {
		return netip.Prefix{}
	}
	r, _ := netip.ParsePrefix(text) // Check has validated it
	return r
}

// Contains reports whether ip is in the IPv4 range.
func (p AddressPool) Contains(ip string) bool {
	addr, err := netip.ParseAddr(ip)
	return err == nil && p.Range().Contains(addr)
}

// Local reports whether the pool exists on a single host only.
func (p AddressPool) Local() bool { return LocalPools.Contains(p.Range().Addr()) }

// Ranges returns the IPv4 range and the IPv6 range, as far as the pool has them.
func (p AddressPool) Ranges() []netip.Prefix {
	return xslices.Filter([]netip.Prefix{rangeOf(p.IPv4), rangeOf(p.IPv6)}, netip.Prefix.IsValid)
}

// IPv6Of returns the IPv6 address of the member that has ip, or "".
func (p AddressPool) IPv6Of(ip string) string {
	if p.IPv6 == "" || !p.Contains(ip) {
		return ""
	}
	return withHostBits(rangeOf(p.IPv6), netip.MustParseAddr(ip)).String()
}

// IPv4Of is the inverse of IPv6Of.
func (p AddressPool) IPv4Of(ip netip.Addr) string {
	if !rangeOf(p.IPv6).Contains(ip) {
		return ""
	}
	if v4 := withHostBits(p.Range(), ip).String(); p.IPv6Of(v4) == ip.String() {
		return v4
	}
	return ""
}

// withHostBits returns the address in r whose host bits, at most 32, are copied from ip.
func withHostBits(r netip.Prefix, ip netip.Addr) netip.Addr {
	out, from := r.Addr().As16(), ip.As16()
	for bit := range min(32, r.Addr().BitLen()-r.Bits()) {
		out[15-bit/8] |= from[15-bit/8] & (1 << (bit % 8))
	}
	return netip.AddrFrom16(out).Unmap()
}

func (p AddressPool) String() string {
	if p.IPv6 == "" {
		return p.IPv4
	}
	return p.IPv4 + " " + p.IPv6
}
