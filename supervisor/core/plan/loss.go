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
