package daemon_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"

	"supd/configs"
	"supd/raftstore"
	"supd/supervisor/daemon"
)

// A host stops its members after its daemon, and they query DNS until the last one has exited.
func TestNamesAreAnsweredForAStoppedDaemon(t *testing.T) {
	c := conf(t, "node-1", 1)
	n := start(t, c)
	eventually(t, "the node is ready", func(ctx context.Context) error { return allReady(ctx, n, 1) })
	if err := daemon.ServeDNS(t.Context(), c, slog.New(slog.DiscardHandler), nil); !errors.Is(err, raftstore.ErrInUse) {
		t.Errorf("while the daemon runs, ServeDNS returned %v, want ErrInUse", err)
	}
	n.end()

	ctx, cancel := context.WithCancel(t.Context())
	ready, done := make(chan []string, 1), make(chan error, 1)
	go func() {
		done <- daemon.ServeDNS(ctx, c, slog.New(slog.DiscardHandler), func(addresses []string) { ready <- addresses })
	}()
	select {
	case addresses := <-ready:
		if addresses[0] != c.DNS {
			t.Errorf("ServeDNS listens on %q, want the daemon's address %s", addresses, c.DNS)
		}
	case err := <-done:
		t.Fatalf("ServeDNS returned %v before it was ready", err)
	}
	if err := lookUpNameServer(t.Context(), c); err != nil {
		t.Error(err)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// The stand-in answers while the daemon is stopped, and the next daemon starts although the stand-in has its addresses.
func TestTheStandInAnswersBetweenTwoDaemons(t *testing.T) {
	c := conf(t, "node-1", 1)
	s, err := daemon.NewStandIn(c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	for run := range 2 {
		n := start(t, c)
		eventually(t, "the node is ready", func(ctx context.Context) error { return allReady(ctx, n, 1) })
		eventually(t, "the daemon has all its listeners", func(ctx context.Context) error { return troubleIs(ctx, n, "") })
		// A daemon that has not caught up with the log does not answer, and gives the stand-in nothing to answer from.
		eventually(t, "the daemon answers", func(ctx context.Context) error { return lookUpNameServer(ctx, c) })
		n.end()
		eventually(t, fmt.Sprint("names are answered after run ", run), func(ctx context.Context) error { return lookUpNameServer(ctx, c) })
	}
}

func TestATakenDNSPortIsTroubleUntilItIsFree(t *testing.T) {
	c := conf(t, "node-1", 1)
	other, err := net.ListenPacket("udp", c.DNS)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	n := start(t, c)
	eventually(t, "the node reports the port", func(ctx context.Context) error {
		return troubleIs(ctx, n, "DNS is unavailable at "+c.DNS+": another program is using the port")
	})
	other.Close()
	eventually(t, "the trouble ends", func(ctx context.Context) error { return troubleIs(ctx, n, "") })
	eventually(t, "names are answered", func(ctx context.Context) error { return lookUpNameServer(ctx, c) })
}

// troubleIs checks that the trouble of a cluster's only node contains want, or says nothing of DNS if want is "".
func troubleIs(ctx context.Context, n *node, want string) error {
	st, err := n.api.Cluster(ctx)
	if err != nil {
		return err
	}
	if len(st.Nodes) != 1 || st.Nodes[0].Status.Trouble == nil {
		return errors.New("the node has not reported yet")
	}
	if got := *st.Nodes[0].Status.Trouble; !strings.Contains(got, want) || (want == "" && strings.Contains(got, "DNS")) {
		return fmt.Errorf("the trouble is %q, want %q", got, want)
	}
	return nil
}

func lookUpNameServer(ctx context.Context, c configs.Daemon) error {
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, c.DNS)
	}}
	_, err := r.LookupHost(ctx, "ns.dns."+c.Zone+".")
	return err
}
