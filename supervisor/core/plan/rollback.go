package plan

import (
	"fmt"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// rollBack proposes the last revision that all members ran if a rollout has stalled and the set has autoRollback. It
// reports whether it did. Only an unhealthy member or a failed download, promotion or reload is a reason: a rollout
// that waits for a lost node or an old member would do no better with the old revision.
func (p *planner) rollBack(w *setPlan) bool {
	s := w.set
	if !s.Spec.AutoRollback || !s.Formed || s.Current == s.Revision || p.view.Revision(s.Meta.Namespace, s.Meta.Name, s.Current) == nil {
		return false
	}

	bad, cause := p.broken(w), p.failedDownload(s)
	failed := p.view.FailedSteps(s)
	isHalted := len(failed) > 0 && failed[0].Reason != spec.ReasonRestartFailed // a revision does not cause a requested restart
	if isHalted {
		bad, cause = nil, failed[0].Cause
	}
	if (bad == nil && cause == "") || p.view.ArchivePreventsRollback(s) {
		return false
	}

	if p.view.DropsOwedHook(s, p.view.Revision(s.Meta.Namespace, s.Meta.Name, s.Current).Template) {
		return false // the scale-down would go on without the hook
	}

	at, ever := p.view.Stalls(s, p.now)
	if !ever {
		return false
	}
	if !p.observed.Since.IsZero() && !isHalted {
		at = spec.Later(at, p.observed.Since.Add(s.ProgressDeadline()))
	}
	if p.now.Before(at) {
		p.planAgainAt(at)
		return false
	}

	if bad != nil {
		cause = p.why(w, bad)
	}
	if !isHalted {
		cause = fmt.Sprintf("no progress for %s (%s)", s.ProgressDeadline(), cause)
	}
	p.propose(&state.UndoRollout{
		Namespace: s.Meta.Namespace, Name: s.Meta.Name, Revision: s.Current, Auto: true,
		IfGeneration: s.Meta.Generation, IfSetUID: s.Meta.UID, UID: p.uid(), Message: cause,
	})
	return true
}

// broken returns the lowest member that runs the new revision and is not proven, or has never passed its probes.
func (p *planner) broken(w *setPlan) *state.Member {
	for _, m := range w.members {
		runsNewRevision := m.Epoch != 0 && m.Revision == w.set.Revision && m.Desired == state.DesiredRun
		if !runsNewRevision || m.RanOnLeave() || !p.nodeReady(m) || p.draining(m) {
			continue
		}
		if m.Trying || !p.proven(w, m) {
			return m
		}
	}
	return nil
}
