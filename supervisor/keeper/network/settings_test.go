package network

import (
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestNamespacesInheritSocketSettings(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	n.run(n.client, `cd /proc/sys/net; echo 1234 >core/somaxconn; echo 40000 >ipv4/ip_local_reserved_ports; echo 2 >ipv4/tcp_mtu_probing`)
	var member *os.File
	n.must(n.client, func() (err error) {
		member, err = NewNamespace()
		return err
	})
	defer member.Close()
	got := n.run(member, `cd /proc/sys/net; cat core/somaxconn ipv4/ip_local_reserved_ports ipv4/tcp_mtu_probing ipv4/ping_group_range`)
	if want := "1234\n40000\n2\n0\t2147483647\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyLinksWithIPv6AddressesHaveIPv6(t *testing.T) {
	t.Parallel()
	n := newLAN(t)
	h, both, only4 := n.host(1), n.member(130), n.member(131)
	only4.IPv6 = netip.Addr{}
	h.connect(both)
	h.connect(only4)
	if got := n.run(h.ns, "cd /proc/sys/net/ipv6/conf; cat "+both.Name+"/disable_ipv6 "+only4.Name+"/disable_ipv6"); got != "0\n1\n" {
		t.Errorf("disable_ipv6 is %q, want 0 and 1", got)
	}
	if err := dial(n.client, only4.IP); err != nil {
		t.Error(err)
	}
}

// The value is longer than the first buffer.
func TestLargeSettingsAreReadWhole(t *testing.T) {
	t.Parallel()
	const name = "ipv4/ip_local_reserved_ports"
	n := newLAN(t)
	want := strings.TrimSpace(n.run(n.client, "cd /proc/sys/net; seq -s, 40000 2 40400 >"+name+"; cat "+name))
	var got string
	n.must(n.client, func() (err error) { got, err = sysctl(name); return err })
	if got != want || len(got) < 1000 {
		t.Errorf("got %q, want %q", got, want)
	}
}
