package network

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAbsentMemberRefusesConnections(t *testing.T) {
	t.Parallel()
	pool := netip.MustParsePrefix("198.18.0.0/20")
	if err := PossibleIn(pool); err != nil {
		t.Skipf("needs network namespaces: %v", err)
	}
	var host, first, second *os.File
	for _, ns := range []**os.File{&host, &first, &second} {
		var err error
		if *ns, err = NewNamespace(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { (*ns).Close() })
	}
	h := NewHost(slog.Default())
	link := func(ip string) Link {
		return NewLink("test", Address{
			IP: netip.MustParseAddr(ip), Gateway: netip.MustParseAddr("169.254.1.1"), Pool: pool, Local: true,
		})
	}
	dial := func() error {
		return Inside(first, func() error {
			c, err := net.DialTimeout("tcp", "198.18.0.2:6379", 20*time.Second)
			if err != nil {
				return err
			}
			return c.Close()
		})
	}
	refused := func(when string) {
		t.Helper()
		for range 10 { // more than the kernel's burst of ICMP errors
			if err := dial(); !errors.Is(err, unix.ECONNREFUSED) {
				t.Fatalf("%s: got %v, want a refused connection", when, err)
			}
		}
	}
	must := func(ns *os.File, f func() error) {
		t.Helper()
		if err := Inside(ns, f); err != nil {
			t.Fatal(err)
		}
	}
	must(host, func() error { return h.Connect(link("198.18.0.1"), first) })
	refused("before the member has started")

	must(host, func() error { return h.Connect(link("198.18.0.2"), second) })
	var l net.Listener
	must(second, func() (err error) { l, err = net.Listen("tcp", "198.18.0.2:6379"); return err })
	defer l.Close()
	if err := dial(); err != nil {
		t.Errorf("while the member runs: %v", err)
	}

	must(host, func() error { return h.Disconnect(link("198.18.0.2")) })
	refused("after the member has stopped")
}
