package plan

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// draining reports whether a drain stops m and keeps it from starting on its node. That excludes a member that the drain
// will move with its volumes.
func (p *planner) draining(m *state.Member) bool { return p.view.DrainStops(m) }

// drain stops the members on draining nodes, highest first, within the budget that all voluntary downtime shares.
// A stopped member without volumes is assigned to another node. The others stay assigned to theirs.
func (p *planner) drain(w *setPlan) {
	for _, m := range slices.Backward(w.members) {
		if !p.draining(m) || m == w.going || p.recreates(w, m) {
			continue
		}
		switch {
		case m.Desired == state.DesiredStop && m.Down():
			p.moveOffDrained(w, m)
		case m.Desired == state.DesiredRun:
			if exemption, ok := p.mayDisrupt(w, m, drainNode); ok {
				p.propose(p.voluntaryStop(w, m, state.WhyDrain, exemption))
			}
		}
	}
}

// recreates reports whether the Recreate strategy stops m together with all others of its revision.
func (p *planner) recreates(w *setPlan, m *state.Member) bool {
	if w.set.Spec.UpdateStrategy.Type != spec.Recreate || w.set.Paused != nil {
		return false
	}
	return w.set.Wants(m.Ordinal) && meantToRun(m) && w.set.Behind(m)
}

// moveOffDrained places a stopped member without volumes on another node. A member with volumes waits for its node.
func (p *planner) moveOffDrained(w *setPlan, m *state.Member) {
	if m.Move != nil {
		return // endCopies has added its wait
	}
	if !p.view.MayLeave(w.set, m) {
		p.wait(w.set, m.Name(), spec.ReasonDrained,
			"is stopped because node %s is drained and its volumes are there. "+
				"Move it together with its volumes (supctl node drain %[1]s --move), "+
				"or start it again on that node: supctl node uncordon %[1]s", m.Node)
		return
	}
	if slot, ok := p.slot(w, m.Ordinal, nil, m.Node); ok {
		p.propose(&state.Place{Namespace: m.Namespace, Set: m.Set, IfGeneration: m.Generation, Slot: slot})
	}
}
