package gossip_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"supd/netid/gossip"
	"supd/supervisor/test/waittest"
)

func key(b byte) []byte { return bytes.Repeat([]byte{b}, 32) }

// TestNodesWithOtherKeysAreIgnored checks that nodes without a common key never discover each other.
func TestNodesWithOtherKeysAreIgnored(t *testing.T) {
	t.Parallel()
	a := start(t, gossip.Options{Meta: meta("a.1")})
	other := startWith(t, gossip.Options{Meta: meta("x.9"), Join: []string{a.Addr()}}, key(9))
	b := start(t, gossip.Options{Meta: meta("b.2"), Join: []string{a.Addr(), other.Addr()}})
	together(t, a, b, other)
	eventuallyNodes(t, a, "a discovers b", alive("b.2"))
	eventually(t, "both sides have dropped messages", func() bool { return a.Dropped() > 1 && other.Dropped() > 0 })
	for _, n := range append(a.Nodes(), b.Nodes()...) {
		if n.ID == "x.9" {
			t.Errorf("the node %+v was accepted despite its different key", n)
		}
	}
}

func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(waittest.Patience)
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// TestRotation rotates the key on three nodes, one node at a time. Each node first accepts the new key, then encrypts with
// it, and finally removes the old one. The nodes must stay in contact, and the old key must stop working.
func TestRotation(t *testing.T) {
	t.Parallel()
	a, b, c := three(t)
	nodes := []*node{a, b, c}
	for _, ring := range [][][]byte{{testKey, key(2)}, {key(2), testKey}, {key(2)}} {
		for _, n := range nodes {
			if err := n.SetKeys(ring...); err != nil {
				t.Fatal(err)
			}
		}
	}
	next := meta("a.1")
	next.ClusterID = "rotated"
	if err := a.UpdateMeta(next); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		eventuallyNodes(t, n, "all nodes communicate with the new key", func(known map[string]gossip.Node) bool {
			return known["a.1"].ClusterID == "rotated" && known["b.2"].Alive && known["c.3"].Alive
		})
	}
	before := a.Dropped()
	sendPacket(t, a.Addr(), sealedPacket(t, testKey, []byte{0}))
	eventually(t, "a packet with the old key is dropped", func() bool { return a.Dropped() > before })
}

func TestNothingIsSentWithoutAKey(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	g, err := gossip.New(gossip.Options{Bind: "127.0.0.1:0", Meta: meta("a.1"), Join: []string{l.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range [][][]byte{{}, {nil}, {make([]byte, 16)}, {testKey, {1}}} {
		if err := g.SetKeys(bad...); err == nil {
			t.Errorf("SetKeys accepted an invalid list of %d keys, want an error", len(bad))
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- g.Run(ctx) }()
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if err := l.(*net.TCPListener).SetDeadline(time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Accept(); err == nil {
		t.Error("the node connected to its join address without a key")
	}
	if _, err := net.Dial("tcp", g.Addr()); err == nil {
		t.Error("the node still listens after Run has returned")
	}
}

// TestNothingIsSentInPlainText inspects the raw bytes of a stream and of several packets.
func TestNothingIsSentInPlainText(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	udp, err := net.ListenPacket("udp", l.Addr().String())
	if err != nil {
		t.Skipf("the port is taken for UDP: %v", err)
	}
	defer udp.Close()
	a := start(t, gossip.Options{Meta: meta("a.1"), Join: []string{l.Addr().String()}})
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(waittest.Patience)); err != nil {
		t.Fatal(err)
	}
	head := make([]byte, 64)
	if _, err := io.ReadFull(c, head); err != nil {
		t.Fatal(err)
	}
	if head[0] != 10 || bytes.Contains(head, []byte("Nodes")) {
		t.Errorf("a stream begins with %q, want encrypted data", head)
	}
	// Announce a peer, because packets are sent only to known nodes.
	at := udp.LocalAddr().(*net.UDPAddr)
	known := nodeState([]byte{1, 5, 5, 1, 1, 1}, `{"n":"e"}`)
	sendPacket(t, a.Addr(), sealedPacket(t, testKey, message(t, 4, map[string]any{
		"Node": "e.1", "Addr": []byte{127, 0, 0, 1}, "Port": at.Port, "Incarnation": 1, "Meta": known["Meta"], "Vsn": known["Vsn"],
	})))
	if err := udp.SetReadDeadline(time.Now().Add(waittest.Patience)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 65536)
	for range 3 {
		n, _, err := udp.ReadFrom(buf)
		if err != nil {
			t.Fatal(err)
		}
		if buf[0] != 1 || bytes.Contains(buf[:n], []byte("e.1")) || bytes.Contains(buf[:n], []byte("a.1")) {
			t.Errorf("got the packet %q, want encrypted data", buf[:n])
		}
	}
}
