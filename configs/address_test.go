package configs

import (
	"net/netip"
	"slices"
	"testing"
)

func TestMemberIP(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ host, advertise, raft, want string }{
		"single host":           {"", "", "127.0.0.1:7951", "127.0.0.1"},
		"several hosts":         {"", "", "10.0.0.1:7951", "10.0.0.1"},
		"behind NAT":            {"", "192.0.2.7", "10.0.0.1:7951", "192.0.2.7"},
		"wildcard Raft address": {"", "10.0.0.1", "0.0.0.0:7951", "10.0.0.1"},
		"host_ip is set":        {"10.1.0.1", "", "10.0.0.1:7951", "10.1.0.1"},
		"host_ip is loopback":   {"127.0.0.1", "", "10.0.0.1:7951", "127.0.0.1"},
		"IPv6 Raft address":     {"", "", "[fd00::1]:7951", "127.0.0.1"},
	} {
		if got := (Daemon{HostIP: x.host, Advertise: x.advertise, Raft: x.raft}).MemberIP(); got != x.want {
			t.Errorf("%s: got %s, want %s", name, got, x.want)
		}
	}
}

func TestChooseHostAddress(t *testing.T) {
	t.Parallel()
	const head = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
	lo, eth0, eth1 := linkAddr{"lo", netip.MustParseAddr("127.0.0.1")}, linkAddr{"eth0", netip.MustParseAddr("10.0.0.1")}, linkAddr{"eth1", netip.MustParseAddr("192.0.2.1")}
	second, local, six := linkAddr{"eth1", netip.MustParseAddr("192.0.2.2")}, linkAddr{"eth0", netip.MustParseAddr("169.254.7.7")}, linkAddr{"eth1", netip.MustParseAddr("fd00::1")}
	for name, x := range map[string]struct {
		all    []linkAddr
		routes string
		want   string
		others []string
	}{
		"only loopback":                             {[]linkAddr{lo}, "", "invalid IP", nil},
		"one address without a default route":       {[]linkAddr{lo, eth0}, "eth0\t0000000A\t00000000\t0001\t0\t0\t0\t00FFFFFF\t0\t0\t0\n", "10.0.0.1", nil},
		"several addresses without a default route": {[]linkAddr{lo, eth0, eth1}, "", "10.0.0.1", []string{"192.0.2.1"}},
		"the default route with the lowest metric wins": {
			[]linkAddr{lo, local, eth0, six, eth1, second},
			"eth0\t00000000\t010000\t0003\t0\t0\t200\t00000000\t0\t0\t0\neth1\t00000000\t010200C0\t0003\t0\t0\t100\t00000000\t0\t0\t0\n",
			"192.0.2.1",
			[]string{"10.0.0.1", "192.0.2.2"},
		},
	} {
		got, others := choose(x.all, defaultLink(head+x.routes))
		var words []string
		for _, o := range others {
			words = append(words, o.String())
		}
		if got.String() != x.want || !slices.Equal(words, x.others) {
			t.Errorf("%s: got %s and %v, want %s and %v", name, got, words, x.want, x.others)
		}
	}
}

func TestOnThisHost(t *testing.T) {
	t.Parallel()
	for host, want := range map[string]bool{"127.0.0.1": true, "127.9.9.9": true, "::1": true, "localhost": true, "node-1.example.org": false, "192.0.2.77": false} {
		if got, err := OnThisHost(host); err != nil || got != want {
			t.Errorf("OnThisHost(%s) = %t, %v; want %t", host, got, err, want)
		}
	}
}
