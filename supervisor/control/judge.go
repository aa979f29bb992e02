package control

import (
	"context"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/lease"
	"supd/supervisor/spec"
)

// judge proposes node state changes as heartbeats arrive or time out.
func (c *Control) judge(ctx context.Context, t *term) error {
	for {
		viewChanged, responded := c.opts.Store.Changed(), c.raftResponses()
		// A node stops getting leases under the same lock that decides it is Lost, so no heartbeat can slip in between.
		t.mu.Lock()
		verdicts, next := t.leases.judge(c.opts.Store.View(), time.Now(), responded)
		for _, d := range verdicts {
			if d.State == spec.NodeLost {
				t.leases.node(d.Node).losing = true
			}
		}
		t.mu.Unlock()

		for _, d := range verdicts {
			if err := c.proposeVerdict(ctx, t, d); err != nil {
				return err
			}
		}

		wait := time.NewTimer(time.Hour)
		if !next.IsZero() {
			wait.Reset(time.Until(next))
		}
		if len(verdicts) > 0 {
			wait.Reset(50 * time.Millisecond) // re-evaluate any change that was rejected
		}
		select {
		case <-viewChanged:
		case <-t.heard:
		case <-wait.C:
		case <-ctx.Done():
			wait.Stop()
			return ctx.Err()
		}
		wait.Stop()
	}
}

// proposeVerdict proposes one change. After Lost is proposed for a node, its heartbeats are rejected until the outcome
// of that entry is known.
func (c *Control) proposeVerdict(ctx context.Context, t *term, d verdict) error {
	cmd := &state.SetNode{Name: d.Node, State: d.State, Reason: d.Reason, IfGeneration: d.Generation}
	res, err := c.opts.Store.Propose(ctx, state.Entry{Who: planner, Cmd: cmd})

	if err != nil && outcomeUnknown(err) {
		// After a barrier in this term the entry is applied, or never will be.
		if berr := c.opts.Store.Barrier(ctx); berr != nil {
			return berr
		}
	}

	t.mu.Lock()
	t.leases.node(d.Node).losing = false
	t.mu.Unlock()

	switch {
	case err != nil:
		return err
	case res.Err != nil:
		c.log.Debug("node state change rejected", "peer", d.Node, "state", d.State, "err", res.Err)
	case d.State == spec.NodeReady:
		c.log.Info("node is ready", "peer", d.Node, "reason", d.Reason)
	default:
		c.log.Warn("node is not ready", "peer", d.Node, "state", d.State, "reason", d.Reason)
	}
	return nil
}

// raftResponses returns a function that reports when the node with an ID last responded to Raft. This node, and any that
// is not a Raft server, counts as responding until it would become Suspect anyway. So do all nodes after this process was
// paused, because it sent them nothing meanwhile.
func (c *Control) raftResponses() func(id string) time.Time {
	last, unknown := map[string]time.Time{}, time.Now().Add(lease.SuspectAfter)
	steady := c.pauses.steady(lease.SuspectAfter)
	for _, s := range c.opts.Store.Servers() {
		if steady && s.ID != c.opts.ID {
			last[s.ID] = c.opts.Store.LastResponse(ServerID(s.ID, s.Store))
		}
	}
	return func(id string) time.Time {
		if at, isServer := last[id]; isServer {
			return at
		}
		return unknown
	}
}
