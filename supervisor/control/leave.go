package control

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/lease"
	"supd/supervisor/spec"
)

// leaveGrace is how long a running node stays in the Raft membership after it has left, so that it receives the entry
// that removes it.
const leaveGrace = 3 * time.Second

// MayLeave returns an error if a node cannot be removed from the cluster now. It works on the leader only.
func (c *Control) MayLeave(node string) error {
	t := c.current()
	v := c.opts.Store.View()
	n := v.Node(node)
	if t == nil || n == nil {
		return notLeading(notLeader)
	}
	servers := c.standings(t, v, c.opts.Store.Servers(), time.Now())
	if why := mayLeave(servers, n.ID); why != "" {
		return t.refuseForQuorum(fmt.Sprintf("node %s cannot leave: %s", node, why))
	}
	return nil
}

// MayEvict returns an error if the cluster could not continue without the node id. It works on the leader only.
func (c *Control) MayEvict(id string) error {
	t := c.current()
	if t == nil {
		return notLeading(notLeader)
	}
	why := mayEvict(c.standings(t, c.opts.Store.View(), c.opts.Store.Servers(), time.Now()), id)
	if why == "" {
		return nil
	}
	return t.refuseForQuorum(fmt.Sprintf("cannot evict node %s: %s", spec.NodeName(id), why))
}

// refuseForQuorum returns a refusal, or an error that clients retry if the voters have not had time to reach this leader.
func (t *term) refuseForQuorum(message string) error {
	t.mu.Lock()
	began := t.leases.Began
	t.mu.Unlock()
	if time.Since(began) < lease.SuspectAfter {
		return notLeading("the leader was just elected and has not heard from all voters yet. Try again")
	}
	return &spec.Error{Code: spec.CodeRefused, Reason: "QuorumLost", Message: message}
}

// mayEvict returns why the cluster cannot lose a server immediately, or "".
func mayEvict(servers []Standing, id string) string {
	voters := newElectorate(servers).voters
	switch len(without(voters, id)) {
	case len(voters):
		return ""
	case 0:
		return "it is the only voter. Add nodes until the cluster has three voters (supctl cluster join-token)"
	}
	return mayLeave(servers, id)
}

// mayLeave returns why the cluster cannot continue without a server, or "".
func mayLeave(servers []Standing, id string) string {
	var rest []Standing
	var silent []string
	others := 0
	for _, s := range servers {
		if s.ID == id {
			continue
		}
		if !s.Gone && !s.Worker {
			others++
		}
		if s.Voter {
			rest = append(rest, s)
			if !s.Alive {
				silent = append(silent, s.ID)
			}
		}
	}

	switch {
	case others == 0:
		return "it is the last node that can vote, so removing it would destroy the cluster"
	case len(rest) > 0 && spare(rest) < 0:
		return fmt.Sprintf("the cluster would lose quorum, with %d of %d remaining voters unreachable (%s). Restore the unreachable voters first",
			len(silent), len(rest), strings.Join(silent, ", "))
	}
	return ""
}

// Yield transfers leadership to another node and returns when this node is no longer the leader. If this node is the
// only voter, it promotes the other node first.
func (c *Control) Yield(ctx context.Context) error {
	t := c.current()
	if t == nil {
		return notLeading(notLeader)
	}

	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	e := newElectorate(c.standings(t, c.opts.Store.View(), c.opts.Store.Servers(), time.Now()))
	if len(e.voters) == 1 {
		if len(e.fit) == 0 {
			return t.refuseForQuorum("cannot transfer leadership: no other node is ready to become a voter. For details, run: supctl cluster status")
		}
		if err := c.change(ctx, promote(e.best())); err != nil {
			return err
		}
	}

	for {
		changed := c.opts.Store.LeaderChanged()
		if !c.stillLeads(t.number) {
			return nil
		}
		if err := c.opts.Store.Transfer(ctx); err != nil && ctx.Err() == nil {
			c.log.Warn("failed to transfer leadership, will retry", "err", err)
		}
		select {
		case <-changed:
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(errors.New("timed out transferring leadership"), ctx.Err())
		}
	}
}

// gone reports whether a server is to be removed, because its node was evicted or forgotten, or has left.
func gone(v *state.View, id string, alive bool, now time.Time) bool {
	f := v.Cluster.Forgot(id)
	return v.CheckEvicted(id) != nil || (f != nil && (!alive || now.Sub(f.At) > leaveGrace))
}
