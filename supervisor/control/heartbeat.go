package control

import (
	"context"
	"fmt"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/wake"
)

// verifyTimeout bounds one round of verification.
const verifyTimeout = time.Second

// roundPause follows each round, so that the heartbeats of a large cluster share few rounds.
const roundPause = 50 * time.Millisecond

// Heartbeat handles an agent's heartbeat and renews the node's lease. Any error means no lease. It succeeds only if:
//   - This node is the leader and has passed its term's barrier.
//   - A quorum has verified that after the heartbeat arrived.
//   - This process was not paused recently.
//   - The sender is not Lost and is not being marked Lost.
//   - The sender's disk does not hang, unless the cluster cannot work without it.
func (c *Control) Heartbeat(ctx context.Context, h api.Heartbeat) (api.HeartbeatAnswer, error) {
	var none api.HeartbeatAnswer
	t := c.current()
	if t == nil {
		return none, notLeading(notLeader)
	}
	if err := c.known(h); err != nil {
		return none, err
	}
	c.opts.Store.HearClock(h.ID, h.Clock)
	if c.rejectsDisk(t, h) {
		return none, c.noLease(h.Node, "the disk that holds its data directory is not responding")
	}

	// The heartbeat is recorded before the lease is granted, so the leader never counts from too early a time.
	t.mu.Lock()
	refusal := t.leases.hear(h, time.Now())
	t.states.hear(h.Node, h.Digests, time.Now())
	t.mu.Unlock()
	if refusal != "" {
		return none, c.noLease(h.Node, refusal)
	}
	if n := c.opts.Store.View().Node(h.Node); n != nil && n.State != spec.NodeReady {
		wake.Up(t.heard) // wake judge, which proposes that the node is ready
	}

	// A deposed leader must grant nothing, because its successor does not wait for that lease to end.
	ctx, cancel := context.WithTimeout(ctx, 2*verifyTimeout)
	defer cancel()
	if err := t.rounds.verify(ctx); err != nil {
		return none, notLeading(fmt.Sprintf("this node could not verify its leadership (%v)", err))
	}
	if !c.pauses.steady(c.opts.Staleness) {
		return none, notLeading("supd on this node recently stalled, so this node may no longer be the leader")
	}
	if !c.stillLeads(t.number) {
		return none, notLeading(errDeposed.Error())
	}

	v := c.opts.Store.View()
	if n := v.Node(h.Node); n == nil || n.State == spec.NodeLost {
		return none, c.noLease(h.Node, "the node is marked Lost. It will get a lease as soon as it is marked Ready again")
	}

	t.mu.Lock()
	seed := !h.Seed && t.leases.node(c.opts.Node).seed && v.MayHoldSecret(h.ID) && v.Cluster.Rotation == nil
	check := t.states.checks[h.Node]
	length := t.leases.grant(h.Node, v, time.Now())
	t.mu.Unlock()

	return api.HeartbeatAnswer{
		Leader:      c.opts.Node,
		Term:        t.number,
		Index:       v.Index,
		Lease:       length,
		Seed:        seed,
		State:       check,
		Unreachable: t.asked.unreachable(time.Now()),
		Doubts:      c.Doubts(),
		Moves:       c.Moves(),
		Now:         c.opts.Store.Now(),
	}, nil
}

// known returns an error unless a heartbeat matches the node and the run recorded in the log.
func (c *Control) known(h api.Heartbeat) error {
	v := c.opts.Store.View()
	if err := v.CheckEvicted(h.ID); err != nil {
		return err
	}

	n, f := v.Node(h.Node), v.Cluster.Forgot(h.ID)
	switch {
	case f != nil:
		return &spec.Error{
			Code: spec.CodeRefused, Reason: state.NodeForgotten,
			Message: fmt.Sprintf("node %s (ID %s) was forgotten at %s: %s", h.Node, h.ID, f.At.Format(time.RFC3339), f.Next()),
		}
	case n == nil:
		return &spec.Error{Code: spec.CodeNotFound, Reason: spec.ReasonNodeUnknown, Message: fmt.Sprintf("node %s has not registered", h.Node)}
	case n.ID != h.ID:
		message := fmt.Sprintf("the node name %s belongs to node ID %s, not %s", h.Node, n.ID, h.ID)
		return &spec.Error{Code: spec.CodeRefused, Reason: spec.ReasonNameTaken, Message: message}
	case n.Run != h.Run:
		message := fmt.Sprintf("node %s has not registered since supd last started", h.Node)
		return &spec.Error{Code: spec.CodeConflict, Reason: "RunUnknown", Message: message}
	}
	return nil
}

const notLeader = "this node is not the leader, or is still taking over as leader"

func notLeading(why string) error {
	return &spec.Error{Code: spec.CodeNoLeader, Reason: api.ReasonNoLeader, Message: why}
}

// noLease refuses a lease. The node may be unable to follow the log, so the details name the services that must not lead to its members.
func (c *Control) noLease(node, why string) error {
	return &spec.Error{
		Code: spec.CodeRefused, Reason: spec.ReasonNoLease, Message: "cannot grant a lease to node " + node + ": " + why,
		Details: c.opts.Store.View().WithdrawnFrom(node),
	}
}

// Silent reports whether this leader has had no heartbeat from a node within the last second. On a follower, every node
// is silent.
func (c *Control) Silent(node string) bool {
	t := c.current()
	if t == nil {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leases.silent(node, time.Now())
}

// Answers reports whether a node sent a heartbeat within the last second. It also reports true if that is unknown, because
// this node is not the leader or has been for less than a second.
func (c *Control) Answers(node string) bool {
	t := c.current()
	if t == nil {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.leases.silent(node, time.Now()) || time.Since(t.leases.Began) < time.Second
}

// Unsettled reports whether the recorded state of a node cannot be trusted, because the node is silent or its agent has
// just started.
func (c *Control) Unsettled(node string) bool {
	t := c.current()
	if t == nil {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leases.unsettled(node, time.Now())
}

// Leases returns the latest possible end of each node's lease, or nil while this node does not lead.
func (c *Control) Leases() map[string]time.Time {
	t := c.current()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[string]time.Time{}
	for name := range t.leases.nodes {
		if until, ok := t.leases.until(name); ok {
			out[name] = until
		}
	}
	return out
}

// rounds shares verifications: a caller joins the next round to begin, never one
// that had begun before it asked.
type rounds struct {
	wake chan struct{} // holds one signal: a caller waits

	mu   sync.Mutex // guards next
	next *round
}

type round struct {
	done chan struct{}
	err  error // after done
}

func newRounds() *rounds { return &rounds{wake: make(chan struct{}, 1)} }

// verify waits for a round that begins from now on.
func (r *rounds) verify(ctx context.Context) error {
	r.mu.Lock()
	if r.next == nil {
		r.next = &round{done: make(chan struct{})}
	}
	mine := r.next
	r.mu.Unlock()
	wake.Up(r.wake)
	select {
	case <-mine.done:
		return mine.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run verifies until ctx ends, then fails the callers that still wait.
func (r *rounds) run(ctx context.Context, verify func(context.Context) error) error {
	take := func() *round {
		r.mu.Lock()
		defer r.mu.Unlock()
		now := r.next
		r.next = nil
		return now
	}

	var rested time.Time
	for {
		select {
		case <-r.wake:
			if d := time.Until(rested); d > 0 {
				retry.Pause(ctx, d)
			}
		case <-ctx.Done():
			// A caller that arrives later returns when its own context ends.
			if now := take(); now != nil {
				now.err = ctx.Err()
				close(now.done)
			}
			return nil
		}

		if now := take(); now != nil {
			vctx, cancel := context.WithTimeout(ctx, verifyTimeout)
			now.err = verify(vctx)
			cancel()
			close(now.done)
			rested = time.Now().Add(roundPause)
		}
	}
}
