package plan

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// takeOver reassigns each member that has run, whose epoch is over, and for which one of these holds:
//   - Its node is Lost or forgotten.
//   - One of its volumes was abandoned.
//   - The definition no longer allows its node, and it has no data there.
//
// repair adds the waits of members whose epoch is not over.
func (p *planner) takeOver(w *setPlan) {
	sofar := placed{}
	for _, m := range w.members {
		if m.Epoch == 0 || m.Desired == state.DesiredGone || !p.view.Over(w.set, m) {
			continue
		}

		misplaced := !p.view.NeedsReassignment(w.set, m)
		if misplaced && (p.draining(m) || !p.view.MayLeaveMisplaced(w.set, m) || !p.view.Supports(state.MisplacedTakeOver)) {
			continue
		}

		w.move(m.Ordinal)
		slot, ok := p.slot(w, m.Ordinal, sofar, "")
		if !ok {
			continue // slot has added its wait
		}
		sofar[slot.Node]++

		c := &state.TakeOver{Namespace: m.Namespace, Set: m.Set, IfEpoch: m.Epoch, IfGeneration: m.Generation, Slot: slot, Misplaced: misplaced}
		c.StillFenced = p.view.NeedsStillFenced(w.set, m)
		if n := p.view.Node(m.Node); n != nil {
			c.IfNode = n.Generation
		}
		p.propose(c)
	}
}

// relocatesAtStart reports whether m's next start needs another node, because the definition no longer allows its own.
func (p *planner) relocatesAtStart(w *setPlan, m *state.Member) bool {
	return p.view.Misplaced(w.set, m) != "" && !p.view.HasVolumes(w.set, m.Ordinal) && p.view.Supports(state.MisplacedTakeOver)
}

// whyNoPlace returns why takeOver would find no node for m after its stop, or "". The members that match goesFirst are placed before it.
func (p *planner) whyNoPlace(w *setPlan, m *state.Member, goesFirst func(*state.Member) bool) string {
	if !p.relocatesAtStart(w, m) {
		return ""
	}

	sofar := placed{}
	for _, other := range w.wanted {
		if other == m || !goesFirst(other) || !p.relocatesAtStart(w, other) {
			continue
		}
		if n, _, _ := p.node(w, other.Ordinal, sofar, ""); n != nil {
			sofar[n.Name]++
		}
	}
	_, _, why := p.node(w, m.Ordinal, sofar, "")
	return why
}

// canBePlaced keeps a serving member running if it could not start again. An undo would not help, because it keeps the placement.
func (d *disruption) canBePlaced() *objection {
	p, w := d.planner, d.setPlan
	stopsToo := func(other *state.Member) bool { return d.kind == recreateSet || p.downInPlan(w)[other.Ordinal] }
	if why := p.whyNoPlace(w, d.member, stopsToo); why != "" {
		return object(d.member.Node, why)
	}
	return nil
}

// waitNode adds the wait of a member that may be running on a node that does not answer.
func (p *planner) waitNode(w *setPlan, m *state.Member) {
	n := p.view.Node(m.Node)
	suspect := n != nil && n.State == spec.NodeSuspect
	fence := w.set.Spec.OnNodeLoss == spec.Fence || (m.Fenced() && p.view.Supports(state.LastingFences))
	switch {
	case suspect && fence && !p.view.HasVolumes(w.set, m.Ordinal) && m.Fenced():
		p.waitBecause(w.set, m.Name(), spec.ReasonNodeSuspect,
			"its node %s is not responding. The member will fail over once the node's lease has expired and the node is declared Lost",
			m.Node)
	case fence && p.view.HasVolumes(w.set, m.Ordinal):
		p.waitBecause(w.set, m.Name(), spec.ReasonVolumeNodeLost,
			"its data is on node %s, which is not responding. The member may still be running there, "+
				"so it cannot be started on another node",
			m.Node)
	case fence:
		p.waitBecause(w.set, m.Name(), spec.ReasonNotFenced,
			"its node %s is not responding and never confirmed that it would stop the member when the node's lease expires. "+
				"The member therefore cannot be started on another node",
			m.Node)
	default:
		p.waitBecause(w.set, m.Name(), spec.ReasonNodeLost,
			"its node %s is not responding. The member may still be running there, so it cannot be started on another node", m.Node)
	}
}
