// Package dns answers DNS queries from a View: members, services, their ports, reverse lookups and the zone itself. It
// forwards other names to the host's DNS servers. Every node answers from its own View, with or without a quorum.
//
// Run starts these goroutines, and all have exited when it returns:
//
//	serve     one per socket. It owns the socket until that fails or is stopped
//	handlers  one per query and one per TCP connection, started by the library. Each reads one View and keeps no state
package dns

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"supd/raftstore/state"
)

// Views provides the newest View, or nil while there is none.
type Views interface{ View() *state.View }

// Options configure a Server.
type Options struct {
	// Listen lists the host:port addresses to serve over UDP and TCP. Port 0 selects the same free port for both.
	Listen []string
	// Inherited are sockets of another Server. New uses those that match Listen, and closes all the descriptors.
	Inherited Descriptors
	Views     Views
	// Behind reports whether the View is expected to be older than other nodes'. A query for a cluster name then waits
	// up to Patience for the View to catch up, and otherwise gets SERVFAIL. Nil means never.
	Behind   func() bool
	Patience time.Duration
	// PrimaryInDoubt reports whether the primary that v names for a set with failover may be dead or replaced. The names
	// of the set's roles then get SERVFAIL, so that clients query another node. Nil means never.
	PrimaryInDoubt func(v *state.View, s *state.Set) bool
	// Upstreams returns the servers (host:port) for names outside the cluster, in the order to try. It is called for
	// each such query. This server's own addresses are skipped. Nil means none.
	Upstreams func() []string
	Logger    *slog.Logger
}

// Server is this node's DNS server.
type Server struct {
	views    Views
	behind   func() bool
	inDoubt  inDoubt
	patience time.Duration
	waiting  chan struct{} // one element for each question that waits for the View
	log      *slog.Logger
	forward  *forwarder
	newest   atomic.Pointer[index]
	host     hostAddresses
	rebound  chan struct{} // signal: a socket was bound or closed

	mu        sync.Mutex // guards the listeners' sockets and errors, which only New, Run and Close change
	listeners []*listener
}

// maxUDP is the largest response sent over UDP, regardless of the client's buffer size. It avoids fragmentation
// (RFC 9715). Larger responses require TCP.
const maxUDP = 1232

// The delay between attempts to bind an address grows from firstRetry to lastRetry.
const (
	firstRetry = 20 * time.Millisecond
	lastRetry  = 2 * time.Second
)

// New binds the addresses. One that cannot be bound is listed by Failures, and Run retries it. Nothing is answered
// before Run. Call Close if Run is never called.
func New(o Options) (*Server, error) {
	defer o.Inherited.Close()
	if len(o.Listen) == 0 || o.Views == nil {
		return nil, errors.New("cannot create a DNS server: a listen address and a View are required")
	}

	s := &Server{
		views: o.Views, behind: o.Behind, inDoubt: o.PrimaryInDoubt, patience: o.Patience, log: o.Logger,
		waiting: make(chan struct{}, maxWaiting), rebound: make(chan struct{}, 1),
	}
	if s.behind == nil {
		s.behind = func() bool { return false }
	}
	s.log = cmp.Or(s.log, slog.New(slog.DiscardHandler))
	s.forward = newForwarder(o.Upstreams, s.answersAt)

	for _, addr := range o.Listen {
		l, err := newListener(addr)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		s.listeners = append(s.listeners, l)
	}
	s.inherit(o.Inherited)
	s.bind()
	return s, nil
}

// Close releases the addresses if Run was never called.
func (s *Server) Close() error {
	var errs []error
	for _, l := range s.listeners {
		if l.socket != nil {
			errs = append(errs, l.socket.close())
		}
	}
	return errors.Join(errs...)
}

// Run serves until ctx ends, and rebinds any address that fails. It returns after all its goroutines have exited.
func (s *Server) Run(ctx context.Context) error {
	s.log.Info("DNS server started", "addresses", s.Addrs(), "upstreams", s.forward.servers())
	ended := make(chan struct{}, 1)
	for pause := firstRetry; ; {
		for _, l := range s.listeners {
			if l.socket != nil && l.socket.done == nil {
				l.socket.serve(ctx, s, ended)
			}
		}

		var retry <-chan time.Time
		if len(s.Failures()) > 0 {
			retry, pause = time.After(pause), min(2*pause, lastRetry)
		} else {
			pause = firstRetry
		}

		select {
		case <-ctx.Done():
			return s.Close()
		case <-ended:
			if ctx.Err() == nil {
				s.dropFailed()
			}
		case <-retry:
			s.rebindWildcard(ctx)
			s.bind()
		}
	}
}
