package dns

import (
	"net"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestOnlyLocalClientsGetRecursion(t *testing.T) {
	t.Parallel()
	v := &state.View{Cluster: state.Cluster{Pool: spec.AddressPool{IPv4: "10.0.5.0/24"}}}
	for ip, want := range map[string]bool{"127.0.0.9": true, "::1": true, "10.0.5.17": true, "203.0.113.9": false, "2001:db8::9": false} {
		if got := isMemberOrHost(v, &net.UDPAddr{IP: net.ParseIP(ip), Port: 1}); got != want {
			t.Errorf("isMemberOrHost(%s) = %t, want %t", ip, got, want)
		}
	}
}
