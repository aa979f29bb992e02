package network

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
)

// The service of these tests has this address with port 5432, and node port 30432. Its servers listen on port 6000.
var (
	serviceIP   = netip.MustParseAddr("10.9.0.250")
	serviceAddr = netip.AddrPortFrom(serviceIP, 5432)
)

const (
	testNodePort = 30432
	serverPort   = 6000
)

func lanIP(number int) netip.Addr { return netip.AddrFrom4([4]byte{10, 9, 0, byte(number)}) }

// forwardingHost is a machine with a Forwarder, and that Forwarder's owner.
type forwardingHost struct {
	*testHost
	number    int
	forwarder *Forwarder
	stop      func()

	savedMu sync.Mutex // guards saved
	saved   ForwarderState
}

func (n *lan) forwardingHost(number int) *forwardingHost {
	n.t.Helper()
	if _, err := exec.LookPath("nft"); err != nil {
		n.t.Skip("needs the program nft")
	}
	h := &forwardingHost{testHost: n.host(number), number: number}
	h.startForwarder(nil)
	return h
}

// startForwarder runs a new Forwarder, which continues from a saved state unless that is nil.
func (h *forwardingHost) startForwarder(saved *ForwarderState) {
	f := NewForwarder("test", h, h.Host, h.log)
	f.grace = 0
	if saved != nil {
		f.Restore(*saved)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := Inside(h.ns, func() error { f.Run(ctx); return nil }); err != nil {
			h.t.Error(err)
		}
	})
	h.forwarder, h.stop = f, func() { cancel(); wg.Wait() }
	h.t.Cleanup(h.stop)
}

func (h *forwardingHost) Save(state ForwarderState) error {
	h.savedMu.Lock()
	defer h.savedMu.Unlock()
	h.saved = state
	return nil
}

func (h *forwardingHost) nodePort() netip.AddrPort {
	return netip.AddrPortFrom(lanIP(h.number), testNodePort)
}

// ownServer returns the backend for a server that listens on the host's own address.
func (h *forwardingHost) ownServer() Backend {
	h.serve(h.ns, fmt.Sprint("h", h.number))
	return Backend{At: netip.AddrPortFrom(lanIP(h.number), serverPort), Member: "default/db-0", Epoch: 1}
}

// asHop returns the backend by which other hosts forward to this one.
func (h *forwardingHost) asHop() Backend { return Backend{At: h.nodePort(), Remote: true} }

// request returns the forwarding of the test's service on this host. The client at 10.9.0.9 is allowed.
func (h *forwardingHost) request(held bool, backends ...Backend) ForwardRequest {
	return ForwardRequest{Announce: true, Forwarding: Forwarding{
		Source: lanIP(h.number), Nodes: []netip.Addr{lanIP(1), lanIP(2), lanIP(3)}, Pool: netip.MustParsePrefix("10.9.0.128/25"),
		Services: []Service{{
			Name: "default/db", Address: serviceIP, Held: held, Allow: []netip.Prefix{netip.MustParsePrefix("10.9.0.9/32")},
			Ports: []ServicePort{{Port: serviceAddr.Port(), NodePort: testNodePort, Backends: backends}},
		}},
	}}
}

func (h *forwardingHost) set(request ForwardRequest) {
	h.t.Helper()
	h.must(h.ns, func() error { return h.forwarder.Set(request) })
}

// forward applies a request, and fails the test unless all of it could be installed.
func (h *forwardingHost) forward(request ForwardRequest) {
	h.t.Helper()
	h.set(request)
	h.forwarder.mu.Lock()
	defer h.forwarder.mu.Unlock()
	if err := errors.Join(append(h.forwarder.failures, h.forwarder.announceErr)...); err != nil {
		h.t.Fatal(err)
	}
}

func (h *forwardingHost) unplug() { h.run(h.hub, fmt.Sprintf("ip link set v%d nomaster", h.number)) }

func (h *forwardingHost) plug() { h.run(h.hub, fmt.Sprintf("ip link set v%d master br0", h.number)) }

// testServer answers each line with its name and the client's address.
type testServer struct {
	mu   sync.Mutex // guards open
	open int
}

func (s *testServer) count(change int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open += change
	return s.open
}

func (n *lan) serve(ns *os.File, name string) *testServer {
	n.t.Helper()
	var l net.Listener
	config := net.ListenConfig{KeepAlive: -1}
	n.must(ns, func() (err error) {
		l, err = config.Listen(n.t.Context(), "tcp", fmt.Sprint(":", serverPort))
		return err
	})

	s := &testServer{}
	var wg sync.WaitGroup
	n.t.Cleanup(func() { l.Close(); wg.Wait() })
	wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			s.count(1)
			context.AfterFunc(n.t.Context(), func() { c.Close() })
			wg.Go(func() {
				defer s.count(-1)
				for lines := bufio.NewScanner(c); lines.Scan(); {
					fmt.Fprintln(c, name, addrOf(c.RemoteAddr().(*net.TCPAddr).IP))
				}
			})
		}
	})
	return s
}

// session is a client's connection. It sends no keepalives, so it never notices a dead server by itself.
type session struct {
	net.Conn
	lines *bufio.Reader
}

func (n *lan) tryOpen(from *os.File, to netip.AddrPort, patience time.Duration) (s session, err error) {
	dialer := net.Dialer{KeepAlive: -1, Timeout: patience}
	if err := Inside(from, func() (err error) { s.Conn, err = dialer.Dial("tcp", to.String()); return err }); err != nil {
		return s, err
	}
	n.t.Cleanup(func() { s.Close() })
	s.lines = bufio.NewReader(s)
	return s, s.SetDeadline(time.Now().Add(waittest.Patience))
}

// open connects, and checks the server's answer.
func (n *lan) open(from *os.File, to netip.AddrPort, want string) session {
	n.t.Helper()
	s, err := n.tryOpen(from, to, waittest.Patience)
	if err != nil {
		n.t.Fatal(err)
	}
	n.expect(s, want)
	return s
}

func (s session) ask() (string, error) {
	if _, err := io.WriteString(s, "\n"); err != nil {
		return "", err
	}
	line, err := s.lines.ReadString('\n')
	return strings.TrimSpace(line), err
}

func (n *lan) expect(s session, want string) {
	n.t.Helper()
	if got, err := s.ask(); got != want || err != nil {
		n.t.Fatalf("the server at %s answered %q (error %v), want %q", s.RemoteAddr(), got, err, want)
	}
}

// expectReset waits for the reset of a connection without sending anything.
func (n *lan) expectReset(s session) {
	n.t.Helper()
	if _, err := s.lines.ReadByte(); !errors.Is(err, unix.ECONNRESET) {
		n.t.Fatalf("reading from %s returned the error %v, want a reset", s.RemoteAddr(), err)
	}
}

func (n *lan) expectRefusal(from *os.File, to netip.AddrPort) {
	n.t.Helper()
	if _, err := n.tryOpen(from, to, waittest.Patience); !errors.Is(err, unix.ECONNREFUSED) {
		n.t.Fatalf("connecting to %s returned the error %v, want a refusal", to, err)
	}
}

// answerer returns the hardware address that answers the client's ARP request for the service's address, or "".
func (n *lan) answerer() string {
	n.t.Helper()
	var found conflicts
	n.must(n.client, func() error {
		link, err := linkFor(serviceIP, false)
		if err == nil {
			found, err = ask([]netip.Addr{serviceIP}, nil, link, probeRounds)
		}
		return err
	})
	return found[serviceIP].String()
}
