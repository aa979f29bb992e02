package agent

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/keeper"
	"supd/supervisor/sys/retry"
)

// inbox is how other goroutines reach the loop. They store an update and wake the loop.
type inbox struct {
	wake chan struct{} // holds at most one poke

	mu sync.Mutex // guards mail
	mail
}

func newInbox() *inbox {
	return &inbox{wake: make(chan struct{}, 1), mail: mail{dirty: map[reconcile.Key]bool{}}}
}

// result is what a background task, such as a step, a hook or a backup, passes to the loop. A task works on a job and
// never touches the runtime. It calls inbox.finished when it ends, and a long task also does so when it has made progress.
type result interface {
	// record applies the result to the member's runtime. Only the loop calls it, and then visits the member.
	record(a *Agent, r *runtime, now time.Time)
}

// memberResult is a result and the member that it is about.
type memberResult struct {
	key    reconcile.Key
	result result
}

// mail holds the updates that arrived since the last call to take.
type mail struct {
	dirty  map[reconcile.Key]bool
	done   []memberResult
	tables []keeper.Table // in the order of their versions
	lost   bool           // the keeper was lost after the last table arrived

	outdated outdatedProcesses // nil if unchanged
}

func (b *inbox) take() mail {
	b.mu.Lock()
	defer b.mu.Unlock()
	m := b.mail
	b.mail = mail{dirty: map[reconcile.Key]bool{}}
	return m
}

func (b *inbox) put(f func()) {
	b.mu.Lock()
	f()
	b.mu.Unlock()
	select {
	case b.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

func (b *inbox) poke(k reconcile.Key) { b.put(func() { b.dirty[k] = true }) }

// finished queues the result of a member's background task.
func (b *inbox) finished(k reconcile.Key, r result) {
	b.put(func() { b.done = append(b.done, memberResult{k, r}) })
}

func (b *inbox) newTable(t keeper.Table) {
	b.put(func() {
		if len(t.Only) == 0 {
			b.tables = nil
		}
		b.tables, b.lost = append(b.tables, t), false
	})
}

// table follows the keeper's table.
type table struct {
	keeper  Keeper
	log     *slog.Logger
	inbox   *inbox
	contact *uplink.KeeperContact
}

// listTimeout limits one long poll. The keeper responds earlier when something changes.
const listTimeout = time.Minute

func (t *table) run(ctx context.Context) error {
	var after uint64
	failures := 0
	for ctx.Err() == nil {
		lctx, cancel := context.WithTimeout(ctx, listTimeout)
		tab, err := t.keeper.Changes(lctx, after)
		cancel()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, context.DeadlineExceeded):
			continue
		case err != nil:
			after = 0 // a new keeper restarts its version counter
			t.contact.MarkLost()
			t.inbox.put(func() { t.inbox.lost = true })
			if failures == 0 {
				t.log.Warn("the keeper is not responding, will retry. Members keep running", "err", err)
			}
			failures++
			if !retry.Pause(ctx, retry.Backoff(failures, 50*time.Millisecond, 2*time.Second)) {
				return nil
			}
			continue
		}

		if failures > 0 {
			t.log.Info("the keeper is responding again")
			failures = 0
		}
		after = tab.Version
		t.inbox.newTable(tab)
	}
	return nil
}
