package state

import (
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// DrainNode cordons a node and stops its members, each within the budget of its set. CordonNode with Cordon false
// undoes both.
type DrainNode struct {
	Name string `json:"name"`
	// Move, if set, moves the members with volumes to other nodes, one at a time. Repeating it retries cancelled moves.
	Move *MoveLimits `json:"move,omitempty"`
}

func (*DrainNode) traits() Traits { return administrative("DrainNode") }

func (c *DrainNode) apply(t *tx) *spec.Error {
	old := t.Node(c.Name)
	if old == nil {
		return notFound("node", "-", c.Name)
	}
	if old.Draining && c.Move == nil {
		return nil
	}

	n := *old
	if !old.Draining {
		n.Cordoned = true
		n.Draining = true
		n.DrainSince = t.now
		n.DrainWho, n.DrainWhy = t.entry.Who, t.entry.Why
	}
	n.Generation++

	if c.Move == nil {
		t.saveNode(&n)
		t.event("", "node/"+c.Name, spec.ReasonDraining,
			"draining node %s. Its members will be stopped as each set's maxUnavailable allows, and no member will start there", c.Name)
		return nil
	}

	if c.Move.MaxDowntime <= 0 || c.Move.BWLimit < 0 {
		return refuse("Invalid", "a drain that moves members requires a positive downtime limit")
	}
	n.DrainMove = DrainMove{Limits: *c.Move, Since: t.now}
	t.saveNode(&n)
	t.event("", "node/"+c.Name, spec.ReasonDraining,
		"draining node %s. Its members will move to other nodes together with their volumes, one member at a time", c.Name)
	return nil
}

// DrainMoves reports whether the node is being drained, and the drain moves members with volumes.
func (n *Node) DrainMoves() bool { return !n.DrainMove.Since.IsZero() }

// DrainStops reports whether a drain stops m and keeps it from starting on its node. A member that the drain will move
// keeps running until its volumes are copied.
func (v *View) DrainStops(m *Member) bool {
	n := v.Node(m.Node)
	return n != nil && n.Draining && (m.Epoch == 0 || !v.drainMoves(n, m))
}

func (v *View) drainMoves(n *Node, m *Member) bool {
	if !n.DrainMoves() {
		return false
	}
	s := v.Set(m.Namespace, m.Set)
	return s != nil && v.HasVolumes(s, m.Ordinal)
}

// DrainLeft returns the members of a node that are not known to be down, or that the drain has yet to move. A drain is
// complete when there are none.
func (v *View) DrainLeft(node string) []*Member {
	n := v.Node(node)
	return xslices.Filter(slices.Collect(v.NodeMembers(node)), func(m *Member) bool { return !m.Down() || (n != nil && v.drainMoves(n, m)) })
}

// Drained reports whether a node is being drained, its keeper has reported each member gone, and nothing is left to move.
func (v *View) Drained(n *Node) bool {
	return n.Draining && len(v.DrainLeft(n.Name)) == 0 && len(v.RetainedLeft(n)) == 0
}

// MayLeave reports whether a member that has run may be placed elsewhere: its node is draining and has reported it
// stopped, and its set has no volumes. Any volume forbids it, because the node may have created a directory and not
// reported it yet.
func (v *View) MayLeave(s *Set, m *Member) bool {
	n := v.Node(m.Node)
	stopped := m.Desired == DesiredStop && m.Down()
	return n != nil && n.Draining && stopped && !v.HasVolumes(s, m.Ordinal)
}

// checkDrain refuses a stop for a drain if the drain was cancelled or the stop has no budget.
func (t *tx) checkDrain(m *Member, budget int) *spec.Error {
	switch {
	case !t.DrainStops(m):
		return stale("node %s is no longer being drained", m.Node)
	case budget == 0:
		return refuse("Invalid", "stopping a member for a drain requires a maxUnavailable budget")
	}
	return nil
}
