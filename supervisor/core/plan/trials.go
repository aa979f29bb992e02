package plan

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// trialCount holds the members that count against the limit on new revisions. A plan counts them once.
type trialCount struct {
	desired     []*state.Member // they have the desired revision or get it from this plan, and it has not passed on them
	stopping    int             // they get that revision at their next start
	crashing    int             // that revision has passed on them, but they now keep crashing
	earlier     int             // they have another new revision that has not passed on them
	leaving     int             // that revision has not passed on them, and they are being stopped for their removal
	removed     int             // the same after their removal, while their program may still list them
	anyOutdated bool            // some member that stays has run, and lacks the desired revision
	isRepair    bool            // the change is a repair, and has not ended
}

func (p *planner) trialsOf(w *setPlan) *trialCount {
	if w.trialCount != nil {
		return w.trialCount
	}

	count := &trialCount{isRepair: p.view.InRepair(w.set)}
	for _, leaver := range w.set.Gone {
		if w.set.LeftOnTrial(leaver) {
			count.removed++
		}
	}

	for _, m := range w.members {
		if m.Epoch == 0 {
			continue
		}
		isUpdated := m.Revision == w.set.Revision
		departure := w.set.Departure(m)
		if departure.IsFinal() { // it cannot take a correction, so an earlier mistake must not hold one back
			if isUpdated && p.isUntried(w, m) && p.view.CountsDuringRemoval(w.set, m) {
				count.leaving++
			}
			continue
		}
		count.anyOutdated = count.anyOutdated || (!isUpdated && departure.Stays())

		switch isUntried := p.isUntried(w, m); {
		case isUpdated && (isUntried || count.isRepair): // a repair takes its time also where its revision has passed before
			count.desired = append(count.desired, m)
		case isUpdated && m.Seen.CannotRun():
			count.crashing++
		case !isUpdated && (m.Why == state.WhyRollout || isForced(m)):
			count.stopping++
		case isUntried:
			count.earlier++
		}
	}
	w.trialCount = count
	return count
}

// isUntried reports whether m has a new revision that has not passed on it.
func (p *planner) isUntried(w *setPlan, m *state.Member) bool {
	if m.Epoch == 0 || m.Revision == w.set.Current {
		return false
	}
	w.trials = true
	if p.view.HasPassed(w.set, m, p.now) || !p.isNew(w.set, m.Revision) {
		return false
	}
	p.awaitTrial(w, m)
	return true
}

// countTrial records that this plan gives m a revision, and reports whether that begins a trial.
func (p *planner) countTrial(w *setPlan, m *state.Member, revision string) bool {
	keepsRevision := m.Epoch != 0 && revision == m.Revision
	if keepsRevision || !p.isNew(w.set, revision) {
		return false
	}
	count := p.trialsOf(w)
	count.desired = append(count.desired, m)
	return true
}

// waitForTrial adds the wait of a new member that mayJoin holds back.
func (p *planner) waitForTrial(w *setPlan, m *state.Member) {
	const message = "will start once the new revision has passed on the members that already have it"
	if desired := p.trialsOf(w).desired; len(desired) > 0 {
		p.waitOn(w.set, m.Name(), desired[0].Name(), spec.ReasonBudget, message+" (%s)", p.why(w, desired[0]))
		return
	}
	p.wait(w.set, m.Name(), spec.ReasonBudget, message)
}
