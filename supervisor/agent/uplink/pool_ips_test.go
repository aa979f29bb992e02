package uplink

import (
	"net"
	"slices"
	"testing"

	"supd/supervisor/spec"
)

func TestOnlyAddressesBesideThePoolAreRegistered(t *testing.T) {
	t.Parallel()
	var all []net.Addr
	for _, text := range []string{"127.0.0.1/8", "192.0.2.1/24", "10.9.0.1/24", "10.9.0.250/32", "fd09::1/64", "fe80::1/64", "2001:db8::1/64"} {
		ip, network, err := net.ParseCIDR(text)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, &net.IPNet{IP: ip, Mask: network.Mask})
	}

	pool := spec.AddressPool{IPv4: "10.9.0.128/25", IPv6: "fd09::5:0/112"}
	for hostIP, want := range map[string][]string{"192.0.2.1": {"10.9.0.1", "fd09::1"}, "10.9.0.1": {"fd09::1"}} {
		if got := besidePool(all, pool, hostIP); !slices.Equal(got, want) {
			t.Errorf("with host_ip %s: got %v, want %v", hostIP, got, want)
		}
	}
}
