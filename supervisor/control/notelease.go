package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// noteEvery is how often the leader checks the voters' clocks and the longest lease in the log.
const noteEvery = time.Second

// keepNotes keeps the cluster's time and the maximum lease length in the log up to date until the term ends.
func (c *Control) keepNotes(ctx context.Context, t *term) error {
	tick := time.NewTicker(noteEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := c.opts.Store.KeepTime(ctx); err != nil {
			return err
		}
		if err := c.noteLease(ctx, t); err != nil {
			return err
		}
	}
}

// noteLease proposes a new maximum lease length if one is due. It does nothing while any node is too old to support the
// command.
func (c *Control) noteLease(ctx context.Context, t *term) error {
	v := c.opts.Store.View()
	t.mu.Lock()
	length, from := t.leases.Note(v.Cluster.Lease.D())
	t.mu.Unlock()
	if length == 0 {
		return nil
	}
	longerLeaseMayRun := time.Now().Before(from) && hasNodes(v)
	if longerLeaseMayRun || !v.Knows(&state.NoteLease{}) {
		return nil
	}

	cmd := &state.NoteLease{Lease: spec.Duration(length), IfLease: v.Cluster.Lease}
	res, err := c.opts.Store.Propose(ctx, state.Entry{Who: planner, Cmd: cmd})
	if err == nil && res.Err != nil {
		err = res.Err
	}
	if refused, ok := errors.AsType[*spec.Error](err); ok && refused.Reason == spec.ReasonNodeTooOld {
		return nil // an older node has registered meanwhile
	}
	if err != nil {
		return fmt.Errorf("cannot record the maximum lease length of %s: %w", length, err)
	}

	c.log.Info("recorded the maximum lease length", "lease", length, "before", v.Cluster.Lease.D())
	return nil
}

// hasNodes reports whether any node is registered, and so may have a lease.
func hasNodes(v *state.View) bool {
	for range v.Nodes() {
		return true
	}
	return false
}
