package state

import (
	"time"

	"supd/supervisor/spec"
)

// Evicted reports whether the node was evicted. n may be nil.
func (n *Node) Evicted() bool { return n != nil && !n.EvictedAt.IsZero() }

// CheckEvicted returns the refusal for the node id if it was evicted. The reason is NodeForgotten, at which agents of
// all versions stop their members.
func (v *View) CheckEvicted(id string) *spec.Error {
	n := v.Node(spec.NodeName(id))
	if !n.Evicted() || n.ID != id {
		return nil
	}
	return refuse(NodeForgotten, "node %s (ID %s) was evicted at %s. To see your options, run this on another node: supctl explain node/%s",
		n.Name, id, n.EvictedAt.Format(time.RFC3339), n.Name)
}

// EvictNode bars a node that is no longer trusted. Unlike ForgetNode it does not assert that the members have stopped:
// the node keeps its record and its members, and becomes Lost when its lease expires. All join tokens are revoked,
// because the node may have them.
type EvictNode struct {
	Name string `json:"name"`
	ID   string `json:"id"`
}

func (*EvictNode) traits() Traits { return administrative("EvictNode") }

func (c *EvictNode) apply(t *tx) *spec.Error {
	old := t.Node(c.Name)
	switch {
	case old == nil:
		return notFound("node", "-", c.Name)
	case old.ID != c.ID:
		return stale("node %s now has ID %s, not %s", c.Name, old.ID, c.ID)
	case old.Evicted():
		return nil
	}

	n := *old
	n.EvictedAt = t.now
	n.Generation++
	if n.State == spec.NodeReady {
		n.State, n.Since = spec.NodeSuspect, t.now
	}
	t.saveNode(&n)
	t.Cluster.JoinTokens = nil
	t.warn("", "node/"+n.Name, "Evicted", "node %s (ID %s) was evicted and can no longer connect. All join tokens were revoked", n.Name, n.ID)
	return nil
}

// fitEviction is Fit for an eviction. Nodes register their own levels, so those of the target and of workers do not
// count: an untrusted node could otherwise prevent it.
func (v *View) fitEviction(c *EvictNode) (Command, *spec.Error) {
	for n := range v.Nodes() {
		if n.ID != c.ID && !n.Worker && !n.Evicted() && n.Level.Commands < commandNumber[Kind(c)] {
			return nil, tooOld(n, c, "")
		}
	}
	return c, nil
}

// requireWorkerSupport keeps versions from registering that would give a worker the rights of any node. Those are the
// versions without EvictNode.
func (t *tx) requireWorkerSupport() {
	t.Cluster.Commands = max(t.Cluster.Commands, commandNumber[Kind(&EvictNode{})])
}
