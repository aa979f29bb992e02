package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Priorities of a connection, by the callers seen on it. When there are too many connections, the oldest of the lowest
// priority is closed, but never a node's. So anonymous callers only displace each other. A new connection may be a
// node's, so it gets some time to identify itself before it counts.
const (
	priorityUnknown = iota
	priorityUser    // an account, a local user
	priorityNode    // a node, root or the daemon's own user
)

// newConnGrace is how long a connection counts as new. At least minNewConns new ones are always allowed.
const (
	newConnGrace = 5 * time.Second
	minNewConns  = 16
)

// conns counts the connections of one http.Server, in total and per address or local user.
type conns struct {
	all, each int

	mu   sync.Mutex
	open []*trackedConn // oldest first, guarded by mu
}

// trackedConn is a connection that is counted.
type trackedConn struct {
	conn     net.Conn
	in       *conns
	key      string
	since    time.Time
	priority int // guarded by in.mu
}

// isNew reports whether the connection still has time to identify itself.
func (h *trackedConn) isNew(now time.Time) bool {
	return h.priority == priorityUnknown && now.Sub(h.since) < newConnGrace
}

// trackedConnKey holds the connection of a request.
type trackedConnKey struct{}

// Watch keeps the connections of hs within the limits. Call it once for each http.Server, before it serves.
func (s *Server) Watch(hs *http.Server) {
	cs := &conns{all: s.opts.Limits.Connections, each: max(1, s.opts.Limits.Connections/4)}

	inner := hs.ConnContext
	hs.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if inner != nil {
			ctx = inner(ctx, c)
		}
		h := &trackedConn{conn: c, in: cs, key: connKey(ctx, c), since: time.Now()}
		if out := cs.add(h); out != nil {
			s.counts.refusedConns.Add(1)
			out.end()
		}
		time.AfterFunc(newConnGrace, func() { s.trim(cs, h.key) })
		return context.WithValue(ctx, trackedConnKey{}, h)
	}

	hs.ConnState = func(c net.Conn, st http.ConnState) {
		if st == http.StateClosed || st == http.StateHijacked { // a hijacked connection counts as a stream
			cs.remove(c)
		}
	}
}

// trim closes the connections that now exceed a limit.
func (s *Server) trim(cs *conns, key string) {
	for out := cs.excess(key); out != nil; out = cs.excess(key) {
		s.counts.refusedConns.Add(1)
		out.end()
	}
}

// connKey returns the local user or the address that a connection is counted for.
func connKey(ctx context.Context, c net.Conn) string {
	if p, ok := ctx.Value(peerKey{}).(Peer); ok {
		return "unix:" + p.Name
	}
	host, _, err := net.SplitHostPort(c.RemoteAddr().String())
	if err != nil {
		return c.RemoteAddr().String()
	}
	return host
}

// end closes a connection immediately. Closing through TLS would first write to a peer that may not be reading.
func (h *trackedConn) end() {
	c := h.conn
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	_ = c.Close() // the peer is anonymous, or has other connections
}

// add counts a connection, and returns the connection that must be closed to stay within the limits, if any.
func (cs *conns) add(h *trackedConn) *trackedConn {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.open = append(cs.open, h)
	return cs.excessLocked(h.key, time.Now())
}

// excess removes and returns one connection that exceeds the key's limit or the total, or nil.
func (cs *conns) excess(key string) *trackedConn {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.excessLocked(key, time.Now())
}

func (cs *conns) excessLocked(key string, now time.Time) *trackedConn {
	for _, l := range []struct {
		most  int
		among func(*trackedConn) bool
	}{
		{cs.each, func(h *trackedConn) bool { return h.key == key }},
		{cs.all, func(*trackedConn) bool { return true }},
	} {
		var news, others int
		var firstNew, lowest *trackedConn // the oldest of each; lowest is never a node's
		for _, h := range cs.open {
			switch {
			case !l.among(h):
			case h.isNew(now):
				news++
				if firstNew == nil {
					firstNew = h
				}
			default:
				others++
				if h.priority < priorityNode && (lowest == nil || h.priority < lowest.priority) {
					lowest = h
				}
			}
		}

		var out *trackedConn
		switch {
		case news > max(minNewConns, l.most/4):
			out = firstNew
		case others > l.most:
			out = lowest
		}
		if out != nil {
			cs.removeLocked(out.conn)
			return out
		}
	}
	return nil
}

func (cs *conns) remove(c net.Conn) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.removeLocked(c)
}

func (cs *conns) removeLocked(c net.Conn) {
	cs.open = slices.DeleteFunc(cs.open, func(h *trackedConn) bool { return h.conn == c })
}

// raisePriority raises the priority of a request's connection to that of its caller.
func raisePriority(ctx context.Context, c Caller) {
	h, ok := ctx.Value(trackedConnKey{}).(*trackedConn)
	if !ok {
		return
	}
	priority := priorityUnknown
	switch {
	case c.unlimited():
		priority = priorityNode
	case c.Role != "":
		priority = priorityUser
	}
	h.in.mu.Lock()
	defer h.in.mu.Unlock()
	h.priority = max(h.priority, priority)
}
