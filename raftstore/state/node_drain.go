package state

import (
	"maps"
	"slices"
	"strings"
	"time"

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
		n.Cordoned, n.Draining, n.DrainSince = true, true, t.now
		n.DrainWho, n.DrainWhy = t.entry.Who, t.entry.Why
	}
	n.Generation++
	if c.Move == nil {
		t.saveNode(&n)
		t.event("", "node/"+c.Name, spec.ReasonDraining, "draining node %s. Its members will be stopped as each set's maxUnavailable allows, and no member will start there", c.Name)
		return nil
	}
	if c.Move.MaxDowntime <= 0 || c.Move.BWLimit < 0 {
		return refuse("Invalid", "a drain that moves members requires a positive downtime limit")
	}
	n.DrainMove = DrainMove{Limits: *c.Move, Since: t.now}
	t.saveNode(&n)
	t.event("", "node/"+c.Name, spec.ReasonDraining, "draining node %s. Its members will move to other nodes together with their volumes, one member at a time", c.Name)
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
	return n != nil && n.Draining && m.Desired == DesiredStop && m.Down() && !v.HasVolumes(s, m.Ordinal)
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

// maxLabels limits the labels that LabelNode adds to or removes from a node, and those that LabelSet adds to a set.
const maxLabels = 64

// LabelNode sets and removes labels of a node. This overrides the labels that the node registers, also in future.
// Setting a label to the registered value ends the override.
type LabelNode struct {
	Name   string            `json:"name"`
	Set    map[string]string `json:"set,omitempty"`
	Remove []string          `json:"remove,omitempty"`
}

func (*LabelNode) traits() Traits { return administrative("LabelNode") }

func (c *LabelNode) apply(t *tx) *spec.Error {
	old := t.Node(c.Name)
	if old == nil {
		return notFound("node", "-", c.Name)
	}
	n := *old
	if len(n.Given) == 0 && len(n.Masked) == 0 {
		n.Own = n.Labels
	}
	n.Given = maps.Collect(maps.All(n.Given))
	maps.Copy(n.Given, c.Set)
	masked := slices.Clone(n.Masked)
	for _, k := range c.Remove {
		delete(n.Given, k)
		masked = append(masked, k)
	}
	maps.DeleteFunc(n.Given, func(k, v string) bool {
		own, ok := n.Own[k]
		return ok && own == v
	})
	slices.Sort(masked)
	n.Masked = slices.DeleteFunc(slices.Compact(masked), func(k string) bool {
		_, set := c.Set[k]
		_, own := n.Own[k]
		return set || (!own && !slices.Contains(old.Masked, k))
	})
	if len(n.Given)+len(n.Masked) > maxLabels {
		return refuse("TooMany", "node %s would have %d label overrides (labels added or removed with supctl), but the limit is %d", c.Name, len(n.Given)+len(n.Masked), maxLabels)
	}
	n.Labels = n.Own
	n.combineLabels()
	if maps.Equal(n.Labels, old.Labels) && maps.Equal(n.Given, old.Given) && slices.Equal(n.Masked, old.Masked) {
		return nil
	}
	n.Generation++
	t.saveNode(&n)
	t.event("", "node/"+c.Name, "Labelled", "%s", describeLabelChange(c.Set, c.Remove))
	return nil
}

// combineLabels computes Labels from Own, Given and Masked. If Given and Masked are empty, Labels stays as it is.
func (n *Node) combineLabels() {
	if len(n.Given) == 0 && len(n.Masked) == 0 {
		n.Own, n.Given, n.Masked = nil, nil, nil
		return
	}
	labels := maps.Collect(maps.All(n.Own))
	for _, k := range n.Masked {
		delete(labels, k)
	}
	maps.Copy(labels, n.Given)
	n.Labels = labels
}

func describeLabelChange(set map[string]string, remove []string) string {
	words := xslices.Map(slices.Sorted(maps.Keys(set)), func(k string) string { return k + "=" + set[k] })
	for _, k := range slices.Sorted(slices.Values(remove)) {
		words = append(words, k+"-")
	}
	return "labels changed: " + strings.Join(words, " ")
}

// SetFrozen freezes or unfreezes the cluster. A frozen cluster refuses all planned commands except the stops of a
// shutdown, and commands that act immediately (DeleteMember, ReleaseVolume). It accepts other changes, which wait.
type SetFrozen struct {
	Frozen bool `json:"frozen"`
}

func (*SetFrozen) traits() Traits { return administrative("SetFrozen") }

func (c *SetFrozen) apply(t *tx) *spec.Error {
	if (t.Cluster.Frozen != nil) == c.Frozen {
		return nil
	}
	t.Cluster.Frozen = nil
	if c.Frozen {
		t.Cluster.Frozen = &Request{Who: t.entry.Who, Why: t.entry.Why, Since: t.now}
		t.warn("", "cluster/"+t.Cluster.ID, spec.ReasonFrozen, "cluster frozen. Members keep running, but none is started, stopped or assigned to a node until the cluster is unfrozen")
		return nil
	}
	t.event("", "cluster/"+t.Cluster.ID, "Unfrozen", "cluster unfrozen. Pending changes will now proceed")
	return nil
}

// checkFrozen refuses commands that would immediately change members or directories while the cluster is frozen.
func (t *tx) checkFrozen() *spec.Error {
	f := t.Cluster.Frozen
	if f == nil || t.entry.Cmd.traits().WhenFrozen == Accepted {
		return nil
	}
	return refuse(spec.ReasonFrozen, "the cluster is frozen %s. To unfreeze it, run: supctl cluster unfreeze", f.Sentence())
}

// Sentence returns "(since TIME, by USER, reason: TEXT)", to follow a word such as "frozen" or "paused".
func (f *Request) Sentence() string {
	out := "(since " + f.Since.UTC().Format(time.RFC3339)
	if f.Who != "" {
		out += ", by " + f.Who
	}
	if f.Why != "" {
		out += ", reason: " + f.Why
	}
	return out + ")"
}
