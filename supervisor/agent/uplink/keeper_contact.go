package uplink

import (
	"context"
	"sync"
	"time"

	"supd/raftstore/state"
)

// KeeperContact tracks how long the state of this node's processes has been unknown. Only the keeper has that state, and
// it may be down, hung, or back with changes that the log does not have yet.
type KeeperContact struct {
	keeper Keeper
	clock  func() time.Duration
	every  time.Duration
	ask    *time.Timer // for the next Hello

	mu sync.Mutex // guards what follows
	// answered is when the last successful request, a Hello or a lease renewal, was sent.
	answered time.Duration
	// lost means that the keeper's table is not being followed, or its changes are not in the log yet. since is the start.
	lost  bool
	since time.Duration
}

// keeperGrace is how long a keeper may be unavailable before that is reported. A restart or in-place upgrade takes less.
const keeperGrace = time.Second

// NewKeeperContact returns a KeeperContact that assumes that the keeper has just answered.
func NewKeeperContact(o Options) *KeeperContact {
	return &KeeperContact{keeper: o.Keeper, clock: o.Clock, every: o.Heartbeat, answered: o.Clock(), ask: time.NewTimer(0)}
}

// Run polls the keeper, because a hung keeper keeps its connections open. It does not poll while renewals succeed.
func (w *KeeperContact) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.ask.C:
		}
		asked := w.clock()
		actx, cancel := context.WithTimeout(ctx, callTimeout)
		_, err := w.keeper.Hello(actx)
		cancel()
		if err == nil {
			w.markAnswered(asked)
		}
		w.ask.Reset(w.every)
	}
}

// noteAnswer notes that the keeper has answered a renewal that was sent at asked. It postpones the next Hello until the
// next renewal is overdue.
func (w *KeeperContact) noteAnswer(asked time.Duration) {
	w.markAnswered(asked)
	w.ask.Reset(w.every + keeperGrace/4)
}

// markAnswered notes that the keeper has answered a request that was sent at asked.
func (w *KeeperContact) markAnswered(asked time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.answered = max(w.answered, asked)
}

// MarkLost records that the keeper's table is no longer being followed.
func (w *KeeperContact) MarkLost() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.lost {
		w.lost, w.since = true, w.clock()
	}
}

// MarkRestored notes that the log is up to date with the keeper again.
func (w *KeeperContact) MarkRestored() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost = false
}

// IsLost reports whether MarkLost was called more recently than MarkRestored.
func (w *KeeperContact) IsLost() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lost
}

// Away returns how long the state of this node's processes has been unknown, or 0 if it is known.
func (w *KeeperContact) Away() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	from := w.clock()
	now := from
	if w.lost {
		from = min(from, w.since)
	}
	if now-w.answered > w.every+keeperGrace {
		from = min(from, w.answered)
	}
	if now-from <= keeperGrace {
		return 0
	}
	return now - from
}

// Observed returns the newest observations, or nil before the View has caught up.
func (r *Reporter) Observed() map[string]state.Observation {
	if !r.lease.hasCaught() {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[string]state.Observation, len(r.members))
	for k, s := range r.members {
		out[k.String()] = s.obs
	}
	return out
}
