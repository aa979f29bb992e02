package dns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"supd/netid"
	"supd/supervisor/sys/wake"
	"supd/supervisor/sys/xslices"
)

// listener is an address at which the Server should answer. It has a socket, or an error, or neither if the socket of
// a wildcard address receives its questions.
type listener struct {
	addr   netip.AddrPort
	socket *socket
	err    error
}

// newListener binds addr only if its port is 0, because the port must be known from the start.
func newListener(addr string) (*listener, error) {
	udp, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %q for DNS: %w", addr, err)
	}
	at := udp.AddrPort()
	l := &listener{addr: netip.AddrPortFrom(cmp.Or(at.Addr().Unmap(), netip.IPv4Unspecified()), at.Port())}
	if at.Port() == 0 {
		if l.socket, err = listen(l.addr); err != nil {
			return nil, fmt.Errorf("cannot listen for DNS: %w", err)
		}
		l.addr = netip.AddrPortFrom(l.addr.Addr(), l.socket.addr().Port())
	}
	return l, nil
}

func (l *listener) wildcard() bool { return l.addr.Addr().IsUnspecified() }

// covers reports whether a socket at l's address receives traffic for the local address at. Go binds a wildcard
// for both IPv4 and IPv6.
func (l *listener) covers(at netip.AddrPort) bool {
	return l.addr == at || (l.wildcard() && l.addr.Port() == at.Port())
}

// Addr returns the first address, with its actual port.
func (s *Server) Addr() string { return s.listeners[0].addr.String() }

// Addrs returns all addresses, bound or not, in the order of Options.Listen.
func (s *Server) Addrs() []string {
	return xslices.Map(s.listeners, func(l *listener) string { return l.addr.String() })
}

// Failure is an address on which the Server cannot listen.
type Failure struct {
	Addr netip.AddrPort
	Err  error
}

// Failures lists the addresses that Run is retrying.
func (s *Server) Failures() (out []Failure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		if l.err != nil {
			out = append(out, Failure{l.addr, l.err})
		}
	}
	return out
}

// Descriptors returns copies of the bound sockets' descriptors, for Options.Inherited. The caller owns them.
func (s *Server) Descriptors() (d Descriptors, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		if l.socket == nil {
			continue
		}
		if d, err = l.socket.descriptors(d); err != nil {
			d.Close()
			return nil, fmt.Errorf("cannot share the DNS socket at %s: %w", l.addr, err)
		}
	}
	return d, nil
}

// Rebound signals to its one reader that the sockets have changed. Earlier Descriptors must then be closed, because
// they prevent their addresses from being bound again.
func (s *Server) Rebound() <-chan struct{} { return s.rebound }

// answersAt reports whether a question to server (host:port) would reach this Server.
func (s *Server) answersAt(server string) bool {
	at, err := netip.ParseAddrPort(server)
	if err != nil {
		return false
	}
	s.mu.Lock()
	l := s.boundFor(at)
	s.mu.Unlock()
	return l != nil && (!l.wildcard() || s.host.has(at.Addr()))
}

// boundFor returns the listener whose socket covers at, or nil. Callers other than New and Run must hold s.mu.
func (s *Server) boundFor(at netip.AddrPort) *listener {
	l, _ := xslices.Find(s.listeners, func(l *listener) bool { return l.socket != nil && l.covers(at) })
	return l
}

// set records a listener's state, and closes its previous socket.
func (s *Server) set(l *listener, k *socket, err error) {
	s.mu.Lock()
	old, oldErr := l.socket, l.err
	l.socket, l.err = k, err
	s.mu.Unlock()
	if old != nil {
		s.closeSocket(old)
	}
	if old != k {
		wake.Up(s.rebound)
	}
	switch {
	case err != nil && oldErr == nil:
		s.log.Warn("failed to listen for DNS, will retry", "address", l.addr, "err", err)
	case err == nil && oldErr != nil:
		s.log.Info("listening for DNS again", "address", l.addr)
	}
}

func (s *Server) closeSocket(k *socket) {
	if err := k.close(); err != nil {
		s.log.Warn("failed to close DNS socket cleanly", "err", err)
	}
}

// inherit gives each listener the socket for its address, if d has one.
func (s *Server) inherit(d Descriptors) {
	for ; len(d) >= 2; d = d[2:] {
		k, err := socketOf(d[0], d[1])
		if err != nil {
			s.log.Warn("cannot use an inherited DNS socket", "err", err)
			continue
		}
		i := slices.IndexFunc(s.listeners, func(l *listener) bool {
			return l.covers(k.addr()) && l.wildcard() == k.addr().Addr().IsUnspecified()
		})
		if i < 0 {
			s.closeSocket(k)
			continue
		}
		s.set(s.listeners[i], k, nil)
	}
}

// bind tries each address that no socket covers.
func (s *Server) bind() {
	for _, l := range s.listeners {
		switch {
		case l.socket != nil:
		case s.boundFor(l.addr) != nil:
			s.set(l, nil, nil)
		default:
			k, err := listen(l.addr)
			s.set(l, k, err)
		}
	}
}

// dropFailed closes the sockets that can no longer be read, so that they are bound again.
func (s *Server) dropFailed() {
	for _, l := range s.listeners {
		if l.socket != nil && l.socket.ended() {
			s.set(l, nil, cmp.Or(l.socket.err, net.ErrClosed))
		}
	}
}

// releaseWait bounds the wait for another process to close its Descriptors.
const releaseWait = time.Second

// rebindWildcard binds a wildcard address that only this Server's other sockets block. Those were bound while
// another program blocked the wildcard.
func (s *Server) rebindWildcard(ctx context.Context) {
	for _, w := range s.listeners {
		if !w.wildcard() || w.socket != nil || !s.aloneOnPort(w.addr.Port()) {
			continue
		}
		for _, l := range s.listeners {
			if l.socket != nil && w.covers(l.addr) {
				s.set(l, nil, nil)
			}
		}
		k, err := listen(w.addr)
		for end := time.Now().Add(releaseWait); errors.Is(err, syscall.EADDRINUSE) && ctx.Err() == nil && time.Now().Before(end); {
			time.Sleep(firstRetry)
			k, err = listen(w.addr)
		}
		s.set(w, k, err)
	}
}

// aloneOnPort reports whether this Server is the only program with sockets on a port.
func (s *Server) aloneOnPort(port uint16) bool {
	ips, err := netid.PortListeners(port)
	if err != nil {
		s.log.Debug("cannot list the host's sockets", "err", err)
	}
	return len(ips) > 0 && !slices.ContainsFunc(ips, func(ip netip.Addr) bool { return s.boundFor(netip.AddrPortFrom(ip, port)) == nil })
}
