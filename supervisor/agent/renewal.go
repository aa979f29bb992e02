package agent

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// renewal passes the node's lease on to the keeper, which ends fenced processes when renewals stop. It has its own
// goroutine: a slow keeper must not delay heartbeats.
type renewal struct {
	keeper  Keeper
	contact *keeperContact
	log     *slog.Logger
	inbox   *inbox
	wake    chan struct{} // holds one: there is a later deadline

	mu               sync.Mutex // guards what follows
	deadline, length time.Duration
	// kept is until when the keeper starts fenced processes.
	kept time.Duration
	// failed: the keeper did not take the newest lease. Starts are then let through, so that their error shows why.
	failed bool
}

func newRenewal(o Options, box *inbox, contact *keeperContact) *renewal {
	return &renewal{contact: contact, keeper: o.Keeper, log: o.Logger, inbox: box, wake: make(chan struct{}, 1)}
}

// put sets the lease to pass on. Calls come in the order of the heartbeats, so an earlier deadline means a shorter
// lease, which the keeper must get too.
func (r *renewal) put(deadline, length time.Duration) {
	r.mu.Lock()
	r.deadline, r.length = deadline, length
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// good reports whether to try a fenced start: the keeper will do it, or say why not.
func (r *renewal) good(now time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed || now < r.kept
}

func (r *renewal) run(ctx context.Context) error {
	failures, said := 0, ""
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
				r.log.Info("the keeper takes the lease")
			}
			failures, said, again = 0, "", nil
			continue
		}
		if err.Error() != said {
			said = err.Error()
			r.log.Warn("the keeper does not take the lease: what is fenced is not started, and ends with the one it knows", "err", err)
		}
		failures++
		again = time.After(backoff(failures, 100*time.Millisecond, 2*time.Second))
	}
}

// renew tells the keeper the newest deadline.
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
		r.inbox.put(func() {}) // the loop looks whether more may be done now
	}
	return err
}

// fenced reports whether the member ends with the node's lease: the set asks for that, or the epoch was promised or
// reported as fenced. It stays true while the epoch lives; otherwise a report on its way could claim a fence that is
// gone.
func (p Part) fenced() bool {
	m := p.Member
	return p.Set != nil && p.Set.Spec.OnNodeLoss == spec.Fence || p.bound ||
		m != nil && (m.Fence || m.Seen.Epoch == m.Epoch && m.Seen.Fenced)
}

// bound reports whether the keeper has a fenced process of the member's epoch.
func bound(m *state.Member, records []keeper.Status) bool {
	return m != nil && slices.ContainsFunc(records, func(s keeper.Status) bool { return s.Epoch == m.Epoch && s.Fence })
}

// allFenced reports whether all processes of the epoch end with the lease. The keeper's records decide, and later
// processes are started like them. Before the first start the promise counts.
func allFenced(m *state.Member, records []keeper.Status) bool {
	return !slices.ContainsFunc(records, func(s keeper.Status) bool { return !s.Fence }) && (len(records) > 0 || m.Fence)
}
