package spec

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// Allowed returns the entries of Allow. That field is a pointer so that programs can still compare a Network with ==.
func (n Network) Allowed() []string {
	if n.Allow == nil {
		return nil
	}
	return *n.Allow
}

// setAllowed gives the network its own list, or none if the list is empty.
func (n *Network) setAllowed(allow []string) {
	n.Allow = nil
	if len(allow) > 0 {
		n.Allow = new(slices.Clone(allow))
	}
}

// Restricts reports whether only some clients may connect to the members.
func (n Network) Restricts() bool { return len(n.Allowed()) > 0 }

// Clients returns the ranges that may connect to restricted members in addition to nodes and members.
func (n Network) Clients() []netip.Prefix { return clientsOf(n.Allowed(), parseClientRange) }

// rangeParser converts one entry of an allow list.
type rangeParser func(text string) (netip.Prefix, error)

func clientsOf(allow []string, parse rangeParser) (ranges []netip.Prefix) {
	for _, text := range allow {
		if r, err := parse(text); err == nil { // the only other valid entry is AllowCluster
			ranges = append(ranges, r)
		}
	}
	return ranges
}

func (v *validator) clientRanges(at string, allow []string, parse rangeParser) {
	if len(allow) > MaxClientRanges {
		v.bad(at, "can have at most %d ranges, got %d", MaxClientRanges, len(allow))
		return
	}
	for i, text := range allow {
		if _, err := parse(text); text != AllowCluster {
			v.err(fmt.Sprintf("%s[%d]", at, i), err)
		}
	}
}

// parseClientRange accepts a range or a single address. It refuses a range with host bits, because a typing mistake in
// the length would admit more clients than intended.
func parseClientRange(text string) (netip.Prefix, error) {
	r, ok := rangeOrAddress(text)
	switch {
	case !ok:
		return r, notARange(text, "an IP range")
	case r != r.Masked():
		return r, fmt.Errorf("%q is not the start of a range. Specify %s for the whole range, or %s for one client", text, r.Masked(), r.Addr())
	}
	return r, nil
}

// parseServiceClients is parseClientRange for services, which support only IPv4.
func parseServiceClients(text string) (netip.Prefix, error) {
	if r, ok := rangeOrAddress(text); !ok || !r.Addr().Is4() {
		return r, notARange(text, "an IPv4 range")
	}
	return parseClientRange(text)
}

func notARange(text, wanted string) error {
	return fmt.Errorf("%q is not %s. Specify a range such as 10.0.0.0/16, a single address, or %q for only nodes and members",
		text, wanted, AllowCluster)
}

func rangeOrAddress(text string) (netip.Prefix, bool) {
	if ip, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(ip, ip.BitLen()), ip.Zone() == ""
	}
	r, err := netip.ParsePrefix(text)
	return r, err == nil
}

// respelledClients returns a copy of an allow list with the canonical spelling of each entry.
func respelledClients(allow []string) []string {
	allow = slices.Clone(allow)
	for i, text := range allow {
		allow[i] = withoutMapping(withoutNetmask(strings.TrimSpace(text)))
		respell(&allow[i], AllowCluster)
	}
	return allow
}

// withoutNetmask turns 10.0.0.0/255.255.255.0 into 10.0.0.0/24.
func withoutNetmask(text string) string {
	address, netmask, _ := strings.Cut(text, "/")
	ip, ipErr := netip.ParseAddr(address)
	mask, maskErr := netip.ParseAddr(netmask)
	ones, bits := net.IPMask(mask.AsSlice()).Size()
	if ipErr != nil || maskErr != nil || bits != ip.BitLen() {
		return text
	}
	return fmt.Sprintf("%s/%d", address, ones)
}

// withoutMapping turns ::ffff:10.0.0.5, as servers log an IPv4 client, into the address that its packets have.
func withoutMapping(text string) string {
	const mappingBits = 96
	r, ok := rangeOrAddress(text)
	if !ok || !r.Addr().Is4In6() || r.Bits() < mappingBits {
		return text
	}
	return netip.PrefixFrom(r.Addr().Unmap(), r.Bits()-mappingBits).String()
}
