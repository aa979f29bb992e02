package plan

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// takeOver assigns a member that has run to a node again, in these cases:
//   - Its node is Lost or forgotten.
//   - One of its volumes was abandoned.
//   - The definition no longer allows its node, and it has no data there.
//
// The member's current epoch must be over, which means that it certainly does not run and never will. Otherwise two copies of the
// member could run at the same time. repair adds the waits of members for which that is not certain.
func (p *planner) takeOver(w *setPlan) {
	sofar := placed{}
	for _, m := range w.members {
		if m.Epoch == 0 || m.Desired == state.DesiredGone || !p.view.Over(w.set, m) {
			continue
		}

		// With its node and its volumes intact, a member moves only for its placement. On a draining node, the drain moves it.
		misplaced := !p.view.NeedsReassignment(w.set, m)
		if misplaced {
			mayLeave := !p.draining(m) && p.view.MayLeaveMisplaced(w.set, m) && p.view.Supports(state.MisplacedTakeOver)
			if !mayLeave {
				continue
			}
		}

		w.move(m.Ordinal)
		slot, ok := p.slot(w, m.Ordinal, sofar, "")
		if !ok {
			continue // slot has added its wait
		}
		if p.view.HasVolumes(w.set, m.Ordinal) && p.awaitsSilentNode(w, slot, sofar) {
			continue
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

// relocatesAtStart reports whether m's next start needs another node, because the definition no longer allows its own. That applies
// only to a member without volumes. One with volumes always starts where its data is.
func (p *planner) relocatesAtStart(w *setPlan, m *state.Member) bool {
	return p.view.Misplaced(w.set, m) != "" && !p.view.HasVolumes(w.set, m.Ordinal) && p.view.Supports(state.MisplacedTakeOver)
}

// whyNoPlace predicts whether m could start again if it were stopped now. If the definition no longer allows m's node and no other node
// can take it, the result says why. Otherwise it is "". The members that match goesFirst need new nodes too, and are assigned first, so
// that two members do not count on the same free node.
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

// canBePlaced keeps a serving member running if the definition no longer allows its node, and no other node could take it. The member
// would stay down after its stop. An undo would not bring it back either, because an undo keeps the set's placement rules.
func (d *disruption) canBePlaced() *objection {
	p, w := d.planner, d.setPlan
	stopsToo := func(other *state.Member) bool { return d.kind == recreateSet || p.downInPlan(w)[other.Ordinal] }
	if why := p.whyNoPlace(w, d.member, stopsToo); why != "" {
		return object(d.member.Node, why)
	}
	return nil
}

// waitNode adds the wait of a member whose node does not respond. The member may still be running there, so it cannot simply be started
// elsewhere. The message says whether that will change: only a member without volumes whose node has promised to fence it fails over,
// once the node's lease has expired.
func (p *planner) waitNode(w *setPlan, m *state.Member) {
	n := p.view.Node(m.Node)
	suspect := n != nil && n.State == spec.NodeSuspect
	fence := w.set.Spec.OnNodeLoss == spec.Fence || (m.Fenced() && p.view.Supports(state.LastingFences))
	canFailOver := fence && m.Fenced() && !p.view.HasVolumes(w.set, m.Ordinal)
	switch {
	case suspect && canFailOver:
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
