package spec

import (
	"net/netip"
	"strings"
	"testing"
)

func TestAddressPoolCheck(t *testing.T) {
	t.Parallel()
	for pool, want := range map[AddressPool]string{
		{"10.0.5.0", ""}:                 "not a valid IPv4 range",
		{"fd00::/64", ""}:                "not a valid IPv4 range",
		{"10.0.5.7/24", ""}:              "use 10.0.5.0/24",
		{"127.0.5.0/24", ""}:             "not reachable",
		{"0.0.0.0/0", ""}:                "not reachable",
		{"10.0.5.0/31", ""}:              "use a /30",
		{"10.0.5.0/24", "10.0.6.0/24"}:   "not a valid IPv6 unicast range",
		{"10.0.5.0/24", "fe80::/64"}:     "not a valid IPv6 unicast range",
		{"10.0.5.0/24", "fd00::1/64"}:    "use fd00::/64",
		{"10.0.5.0/24", "fd00::100/121"}: "use a /120",
	} {
		if err := pool.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", pool, err, want)
		}
	}
}

func TestIPv6AddressIsDerivedFromIPv4(t *testing.T) {
	t.Parallel()
	for v6, want := range map[string]string{"fd00::/64": "fd00::a00:511", "fd00::5:0/112": "fd00::5:511", "fd00::100/120": "fd00::111"} {
		pool := AddressPool{"10.0.5.0/24", v6}
		if got := pool.IPv6Of("10.0.5.17"); got != want || pool.Check() != nil {
			t.Errorf("%s: got %s and error %v, want %s", pool, got, pool.Check(), want)
		}
		if got := pool.IPv4Of(netip.MustParseAddr(want)); got != "10.0.5.17" {
			t.Errorf("%s: %s maps back to %q, want 10.0.5.17", pool, want, got)
		}
		if got := pool.IPv4Of(netip.MustParseAddr("fd00::5:611")) + pool.IPv6Of("10.0.6.17"); got != "" {
			t.Errorf("%s: an address outside the pool maps to %s, want no address", pool, got)
		}
	}
}
