package plan

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// stopSet stops the members of a set for an operator: from the highest down, one at a time. All must consent before the
// first goes. After that neither consent nor health counts, because the last members of a quorum have neither.
func (p *planner) stopSet(w *setPlan) {
	asked := w.set.Stopped
	for _, m := range slices.Backward(w.members) {
		switch {
		case m.Desired == state.DesiredRun:
			c := stop(w.set, m, state.WhyRequested, 0)
			c.IfMayStop = !asked.Begun && !asked.Accepts(m) && p.needsConsent(w, m)
			p.propose(c)
			return
		case p.view.Over(w.set, m): // it is down, so the next member may stop
		case p.nodeReady(m):
			p.waitGone(w, m)
			return
		case asked.Accepts(m): // it stops when its node is back, and the others go ahead
			p.waitGone(w, m)
		default:
			p.waitOn(w.set, m.Name(), m.Name(), spec.ReasonStopBlocked, "cannot be confirmed as stopped until node %s responds", m.Node)
			return
		}
	}
}

// stopAwaitsConsent reports whether the stop of a set cannot begin because a member that is not accepted has not
// consented. The set is planned as usual until then: a member may be refusing only because another one needs repair.
func (p *planner) stopAwaitsConsent(w *setPlan) bool {
	if w.set.Stopped.Begun {
		return false
	}
	highestFirst := slices.Clone(w.members)
	slices.Reverse(highestFirst)
	return !p.mayDisruptAll(w, highestFirst, stopWholeSet)
}

// stopMember proposes the next stop of a single member that an operator has requested, and reports whether it did.
func (p *planner) stopMember(w *setPlan) bool {
	for _, m := range slices.Backward(w.members) {
		if m.Stopped == nil || m.Desired != state.DesiredRun {
			continue
		}
		if _, ok := p.mayDisrupt(w, m, stopOneMember); ok {
			c := stop(w.set, m, state.WhyRequested, 0)
			c.IfMayStop = !m.Stopped.Accepts(m) && p.needsConsent(w, m)
			c.StopPending = w.set.Stopped != nil
			p.propose(c)
			return true
		}
	}
	return false
}

// waitStarted adds the wait of a member that an operator has stopped.
func (p *planner) waitStarted(w *setPlan, m *state.Member) {
	p.wait(w.set, m.Name(), spec.ReasonStoppedByUser, "is %s", m.Stopped.Sentence(m.Namespace))
}

// lastIsStopping reports whether a set was started again while its last member is still stopping. The others wait for
// that member, because none would bootstrap while it runs.
func (p *planner) lastIsStopping(w *setPlan) bool {
	stopping := false
	for _, m := range w.members {
		if m.Desired == state.DesiredRun && m.MayRun() {
			return false
		}
		stopping = stopping || (m.Why == state.WhyRequested && !m.Down() && p.nodeReady(m))
	}
	return stopping
}
