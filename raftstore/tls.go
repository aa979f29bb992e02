package raftstore

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"
)

// TLS secures connections between servers. Both sides present a certificate.
type TLS struct {
	// Server is for accepted connections. It must refuse peers that are not nodes of the cluster.
	Server *tls.Config
	// Client is for connections to the server with this ID. It must refuse all others.
	Client func(id string) *tls.Config
	// Recheck is called for each request on an open connection, and an error closes it. It must be fast, and may be nil.
	Recheck func(tls.ConnectionState) error
}

func (t TLS) missing() bool { return t.Server == nil || t.Client == nil }

// Limits for peers that are not authenticated yet.
const (
	// handshakeTimeout covers both the handshake and the greeting. The dialing side times out after rpcTimeout.
	handshakeTimeout = 2 * rpcTimeout
	// maxUnauthenticated is how many connections from one address may be waiting to send a greeting. Any more are closed.
	maxUnauthenticated = 64
	// maxAddresses bounds how many addresses are tracked.
	maxAddresses = 1024
	// rejectionLogInterval is the minimum interval between logged rejections for one address.
	rejectionLogInterval = time.Minute
)

// secure performs the TLS handshake on raw with the server that has this ID, within ctx.
func (s *Store) secure(ctx context.Context, raw net.Conn, id string) (*secured, error) {
	c := &secured{Conn: tls.Client(raw, withIntroduction(s.opts.TLS.Client(id))), raw: raw, recheck: s.recheck}
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// withIntroduction returns a copy of c that offers protocolIntroduced.
func withIntroduction(c *tls.Config) *tls.Config {
	c = c.Clone()
	c.NextProtos = []string{protocolIntroduced}
	return c
}

// recheck returns an error if an open connection must be closed, because the peer is no longer trusted or this store is
// an older copy.
func (s *Store) recheck(cs tls.ConnectionState) error {
	switch {
	case isClosed(s.refused):
		return ErrCopied
	case s.opts.TLS.Recheck == nil:
		return nil
	}
	return s.opts.TLS.Recheck(cs)
}

// secured is a TLS connection whose Close closes the TCP connection directly, so that a peer that does not read cannot
// block it. No closing alert is needed, because Raft's messages carry their length.
type secured struct {
	*tls.Conn
	raw     net.Conn
	recheck func(tls.ConnectionState) error
}

// checkPeer returns an error if the peer is no longer trusted. The handshake must be complete.
func (s *secured) checkPeer() error { return s.recheck(s.ConnectionState()) }

// introduced reports whether both sides exchange introductions. The handshake must be complete.
func (s *secured) introduced() bool {
	return s.ConnectionState().NegotiatedProtocol == protocolIntroduced
}

// Write sends b if the peer is still trusted.
func (s *secured) Write(b []byte) (int, error) {
	if err := s.checkPeer(); err != nil {
		return 0, err
	}
	return s.Conn.Write(b)
}

// Close closes the connection immediately.
func (s *secured) Close() error { return s.raw.Close() }

// handshakeLimiter counts, by address, the accepted connections that are not authenticated yet.
type handshakeLimiter struct {
	log *slog.Logger

	mu              sync.Mutex // guards the fields below
	unauthenticated map[string]int
	logged          map[string]time.Time
}

func newHandshakeLimiter(log *slog.Logger) *handshakeLimiter {
	return &handshakeLimiter{log: log, unauthenticated: map[string]int{}, logged: map[string]time.Time{}}
}

// enter counts a connection until leave is called. ok is false if a limit has been reached.
func (d *handshakeLimiter) enter(addr net.Addr) (leave func(), ok bool) {
	host := hostOf(addr)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unauthenticated[host] >= maxUnauthenticated || (len(d.unauthenticated) >= maxAddresses && d.unauthenticated[host] == 0) {
		return nil, false
	}
	d.unauthenticated[host]++
	return sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.unauthenticated[host]--
		if d.unauthenticated[host] == 0 {
			delete(d.unauthenticated, host)
		}
	}), true
}

// refused logs a refused connection, at most once per rejectionLogInterval for each address.
func (d *handshakeLimiter) refused(addr net.Addr, why error) {
	host, now := hostOf(addr), time.Now()
	d.mu.Lock()
	last, known := d.logged[host]
	shouldLog := !known || now.Sub(last) >= rejectionLogInterval
	if shouldLog {
		if len(d.logged) >= maxAddresses {
			clear(d.logged)
		}
		d.logged[host] = now
	}
	d.mu.Unlock()
	if shouldLog {
		d.log.Warn("rejected Raft connection. Further rejections from this address are not logged for one minute", "address", addr.String(), "err", why)
	}
}

func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
