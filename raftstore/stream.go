package raftstore

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// tcpUserTimeout is TCP_USER_TIMEOUT of tcp(7), which package syscall lacks. It limits how long sent data may remain
// unacknowledged, so that an old response is dropped with its connection instead of arriving late. See Staleness.
const tcpUserTimeout = 0x12

// TCP carries Raft traffic over TCP. The Store adds TLS.
type TCP struct {
	net.Listener
	advertise net.Addr
}

var _ raft.StreamLayer = (*TCP)(nil)

// Listen listens on addr, which is IP:port. advertise is the IP address that other nodes connect to, or "" for the
// bound address.
func Listen(addr, advertise string) (*TCP, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for Raft connections: %w", err)
	}
	at, ok := l.Addr().(*net.TCPAddr)
	if !ok {
		return nil, errors.Join(fmt.Errorf("cannot listen on %s: not a TCP address", addr), l.Close())
	}

	if advertise != "" {
		ip := net.ParseIP(advertise)
		if ip == nil {
			return nil, errors.Join(fmt.Errorf("cannot advertise %q: not a valid IP address", advertise), l.Close())
		}
		at = &net.TCPAddr{IP: ip, Port: at.Port}
	}
	if at.IP.IsUnspecified() {
		wildcard := fmt.Errorf("cannot listen on the wildcard address %s without an advertise address. "+
			"Set advertise to an address that other nodes can reach", addr)
		return nil, errors.Join(wildcard, l.Close())
	}
	return &TCP{l, at}, nil
}

// Addr returns the advertised address.
func (t *TCP) Addr() net.Addr { return t.advertise }

// Accept returns the next connection.
func (t *TCP) Accept() (net.Conn, error) {
	c, err := t.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tuned(c)
}

// Dial connects to another node.
func (t *TCP) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	c, err := net.DialTimeout("tcp", string(addr), timeout)
	if err != nil {
		return nil, err
	}
	return tuned(c)
}

func tuned(c net.Conn) (net.Conn, error) {
	tc, ok := c.(*net.TCPConn)
	if !ok {
		return c, nil
	}
	raw, err := tc.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	var serr error
	err = raw.Control(func(fd uintptr) {
		serr = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(rpcTimeout.Milliseconds()))
	})
	if err = errors.Join(err, serr); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot set TCP_USER_TIMEOUT: %w", err), c.Close())
	}
	return c, nil
}

// tracked records a stream's open connections, so that they can be closed at shutdown.
type tracked struct {
	raft.StreamLayer

	mu   sync.Mutex // guards the fields below
	open map[net.Conn]bool

	hungUp func()        // called when an accepted connection ends
	gone   chan struct{} // closed when, after end, the last one is closed
}

// Accept returns the next connection.
func (t *tracked) Accept() (net.Conn, error) {
	c, err := t.StreamLayer.Accept()
	return t.track(c, err, t.hungUp)
}

// Dial connects to another node.
func (t *tracked) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	c, err := t.StreamLayer.Dial(addr, timeout)
	return t.track(c, err, func() {})
}

func (t *tracked) track(c net.Conn, err error, ended func()) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.gone != nil {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	t.open[c] = true
	return &trackedConn{c, t, ended}, nil
}

// end closes all connections and waits until their users have closed them too.
func (t *tracked) end(timeout time.Duration) {
	t.mu.Lock()
	t.gone = make(chan struct{})
	for c := range t.open {
		_ = c.Close() // its user closes it again, and sees any error
	}
	if len(t.open) == 0 {
		close(t.gone)
	}
	t.mu.Unlock()
	select {
	case <-t.gone:
	case <-time.After(timeout):
	}
}

// trackedConn removes itself from tracked when it is closed.
type trackedConn struct {
	net.Conn
	tracked *tracked
	ended   func()
}

func (c *trackedConn) Close() error {
	c.tracked.mu.Lock()
	if c.tracked.open[c.Conn] {
		delete(c.tracked.open, c.Conn)
		if len(c.tracked.open) == 0 && c.tracked.gone != nil {
			close(c.tracked.gone)
		}
	}
	c.tracked.mu.Unlock()
	defer c.ended()
	return c.Conn.Close()
}
