package uplink

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/wake"
)

// renewal passes the node's lease on to the keeper, which stops fenced processes when renewals stop. It has its own
// goroutine: a slow keeper must not delay heartbeats.
type renewal struct {
	keeper  Keeper
	contact *KeeperContact
	log     *slog.Logger
	changed func()        // see Options.Wake
	wake    chan struct{} // holds at most one notice of a new deadline

	mu               sync.Mutex // guards what follows
	deadline, length time.Duration
	// kept is the deadline until which the keeper starts fenced processes.
	kept time.Duration
	// failed means that the keeper did not accept the latest lease. Starts are then allowed, so that their error shows why.
	failed bool
}

func newRenewal(o Options, contact *KeeperContact) *renewal {
	return &renewal{contact: contact, keeper: o.Keeper, log: o.Logger, changed: o.Wake, wake: make(chan struct{}, 1)}
}

// put sets the lease to pass on. Calls come in the order of the heartbeats, so an earlier deadline means a shorter
// lease, which the keeper must get too.
func (r *renewal) put(deadline, length time.Duration) {
	r.mu.Lock()
	r.deadline, r.length = deadline, length
	r.mu.Unlock()
	wake.Up(r.wake)
}

// good reports whether to attempt a fenced start. The keeper will then either start it or return the reason.
func (r *renewal) good(now time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed || now < r.kept
}

func (r *renewal) run(ctx context.Context) error {
	failures, lastErr := 0, ""
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wake:
		case <-again:
		}

		err := r.renew(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err == nil {
			if failures > 0 {
				r.log.Info("the keeper is accepting lease renewals again")
			}
			failures, lastErr = 0, ""
			again = nil
			continue
		}

		if err.Error() != lastErr {
			lastErr = err.Error()
			r.log.Warn("failed to renew the keeper's lease, will retry. "+
				"Members with onNodeLoss: Fence cannot start, and any that are running will stop when the current lease expires", "err", err)
		}
		failures++
		again = time.After(retry.Backoff(failures, 100*time.Millisecond, 2*time.Second))
	}
}

// renew sends the latest deadline to the keeper.
func (r *renewal) renew(ctx context.Context) error {
	r.mu.Lock()
	deadline, length := r.deadline, r.length
	r.mu.Unlock()

	cctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	asked := r.contact.clock()
	err := r.keeper.Renew(cctx, deadline, length)
	if err == nil {
		r.contact.noteAnswer(asked)
	}

	r.mu.Lock()
	before := r.failed
	if err == nil {
		r.kept = keeper.StopAt(deadline, length)
	}
	r.failed = err != nil
	changed := r.failed != before
	r.mu.Unlock()
	if changed || err == nil {
		r.changed() // the loop may be able to start members now
	}
	return err
}
