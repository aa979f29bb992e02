package daemon

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"

	"supd/netid"
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// loopbackLock is this daemon's share of the lock on the cluster's loopback addresses.
type loopbackLock struct {
	log *slog.Logger

	mu      sync.Mutex // guards what follows
	hold    *netid.Hold
	holdErr string // the last error logged
}

// acquire takes the share, unless it is held. If another cluster has the addresses, acquire logs that once; the caller
// tries again with the next View.
func (l *loopbackLock) acquire(ctx context.Context, c state.Cluster) {
	if c.Plan != spec.PlanLoopback {
		return
	}
	prefix, err := netip.ParsePrefix(c.PlanCIDR)
	if err != nil {
		l.log.Error("cannot parse the cluster's address plan", "plan", c.PlanCIDR, "err", err)
		return
	}

	l.mu.Lock()
	held := l.hold != nil && l.hold.Prefix == prefix
	l.mu.Unlock()
	if held {
		return
	}

	hold, err := netid.HoldLoopback(ctx, prefix, netid.LoopbackOptions{ClusterID: c.ID})
	if err != nil {
		l.mu.Lock()
		logged := l.holdErr == err.Error()
		l.holdErr = err.Error()
		l.mu.Unlock()
		if !logged {
			l.log.Error("cannot reserve the cluster's loopback addresses", "plan", c.PlanCIDR, "err", err)
		}
		return
	}
	l.replace(hold)
}

// replace releases the current share and keeps h, which may be nil.
func (l *loopbackLock) replace(h *netid.Hold) {
	l.mu.Lock()
	old := l.hold
	l.hold = h
	l.mu.Unlock()
	if old != nil {
		if err := old.Close(); err != nil {
			l.log.Warn("failed to release the cluster's loopback addresses", "err", err)
		}
	}
}
