package daemon

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"supd/raftstore/state"
)

// primaryInDoubt reports whether this node must not answer for the roles of a set with failover.
func (d *Daemon) primaryInDoubt(v *state.View, s *state.Set) bool {
	return d.cluster.Known(v, d.store.Now()).PrimaryInDoubt(v, s, func(name string) bool {
		n := v.Node(name)
		if n == nil {
			return false
		}
		if peer, ok := d.gossip.Node(n.ID); n.ID == d.id.ID || (ok && peer.Alive) {
			return true
		}
		return d.dns.hosts.responds(n.API, time.Now())
	})
}

const (
	// hostCheckTimeout is how long a DNS query waits for a host that may be unreachable.
	hostCheckTimeout = 500 * time.Millisecond
	// hostCheckAge is how long the result of a check is reused.
	hostCheckAge = 2 * time.Second
)

// hostChecks distinguishes an unreachable host from one on which only supd is down. The zero value is ready for use.
type hostChecks struct {
	mu     sync.Mutex           // guards latest
	latest map[string]hostCheck // by API address
}

type hostCheck struct {
	began  time.Time
	result func() bool
}

// responds reports whether the host of an API address accepts, refuses or resets a connection. Concurrent callers share one attempt.
func (h *hostChecks) responds(address string, now time.Time) bool {
	h.mu.Lock()
	check := h.latest[address]
	if now.Sub(check.began) >= hostCheckAge {
		check = hostCheck{began: now, result: sync.OnceValue(func() bool { return answersConnection(address) })}
		if h.latest == nil {
			h.latest = map[string]hostCheck{}
		}
		h.latest[address] = check
	}
	h.mu.Unlock()

	return check.result()
}

func answersConnection(address string) bool {
	conn, err := net.DialTimeout("tcp", address, hostCheckTimeout)
	if err != nil {
		return isRejection(err)
	}
	conn.Close()
	return true
}

// isRejection reports whether a dial has failed with an answer from the host. A daemon that exits resets the connections that it has
// not accepted yet.
func isRejection(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
}
