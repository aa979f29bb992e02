package plan

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// inPlaceRevision returns the revision with which a due member is updated without a restart, or "" if it needs one.
func (p *planner) inPlaceRevision(w *setPlan, m *state.Member) string {
	isRolling := w.set.Spec.UpdateStrategy.Type != spec.OnDelete
	follows := (w.set.Follows(m) && (isRolling || !m.ReloadDue())) || p.followsUndo(w, m)
	switch {
	case !follows && !m.ReloadDue(), p.cannotReload(w, m): // in this order, because the second hashes two templates
	case follows:
		if desired := w.set.DesiredRevision(m.Ordinal); p.canFollow(w, m, desired) {
			return desired
		}
	case !p.dueForRevisionOrRestart(w, m):
		return m.Revision
	}
	return ""
}

// followsUndo is View.FollowsUndo for the members that a rollout can update now.
func (p *planner) followsUndo(w *setPlan, m *state.Member) bool {
	isRolling := w.set.Spec.UpdateStrategy.Type == spec.RollingUpdate && w.set.FailedReload == nil
	return isRolling && p.view.FollowsUndo(w.set, m) && p.nodeReady(m) && !p.draining(m) && p.canFollow(w, m, w.set.Revision)
}

// undoFirst leaves out the working members that only await a restart, until an undo that needs none has reached the others.
func (p *planner) undoFirst(w *setPlan, due []*state.Member) []*state.Member {
	if !slices.ContainsFunc(due, func(m *state.Member) bool { return p.followsUndo(w, m) }) {
		return due
	}
	return slices.DeleteFunc(due, func(m *state.Member) bool { return w.set.RestartDue(m) && !w.set.Outdated(m) && !isFailing(m) })
}

// startPatience is how long a process without a startup probe may take to become ready before a restart replaces its reload.
const startPatience = 2 * time.Minute

// cannotReload reports whether a member lacks the working processes that a reload needs, so that the rollout replaces it like any
// broken member. One that has worked and is still running gets the reload first.
func (p *planner) cannotReload(w *setPlan, m *state.Member) bool {
	if !isFailing(m) || !p.view.Supports(state.Corrections) {
		return false
	}
	if status := m.Report().Status; status.Findings.Syncing != "" || (m.Seen.Reason == spec.ReasonInit && status.Progress.Done > 0) {
		return false // a restart would make its copy start over
	}
	if inReloadTrial(w.set, m) {
		return m.Seen.Phase == spec.MemberFailed || p.staysBroken(w, m)
	}
	if reload, _ := p.view.ReloadTo(m, w.set.DesiredRevision(m.Ordinal)); reload.IsEmpty() { // new probes need no working process
		return false
	}

	neverWorked := !m.WasAvailable && !p.view.WasRolledOut(w.set, m.Revision) && !p.view.IsRestoring(w.set, m)
	lacksProcess := m.Seen.Phase != spec.MemberRunning || m.FailsProbe()
	return m.Seen.CannotRun() || (neverWorked && lacksProcess)
}

// staysBroken reports whether a member's processes have had their time to load the files of its latest reload, and do not work.
func (p *planner) staysBroken(w *setPlan, m *state.Member) bool {
	isBroken := func(ps spec.ProcessStatus) bool {
		since := m.ProcessSince(ps.Name)
		if ps.Ready || !ps.Started || since.IsZero() { // a startup probe has its own time limit
			return false
		}
		hasFailedFiles := m.Reload.Undone && since.Before(m.Reload.At)
		isStarting := since.After(m.ReadySince) && !hasFailedFiles
		return !isStarting || p.reached(since.Add(startPatience))
	}

	loadedAt := m.Reload.At.Add(w.set.Spec.ProvenAfter())
	if !m.Seen.Dying() {
		loadedAt = spec.Later(loadedAt, m.UnreadySince)
	}
	return (m.Seen.Dying() || slices.ContainsFunc(m.Seen.Processes, isBroken)) && p.reached(loadedAt.Add(brokenAfter))
}

// inReloadTrial reports whether whatever is wrong with m began before it had passed the trial of its latest reload.
func inReloadTrial(s *state.Set, m *state.Member) bool {
	return m.Reload != nil && (m.Unproven() || m.UnreadySince.Before(m.Reload.PassedAt.Add(s.Spec.ProvenAfter())))
}

// brokenByReload reports whether m needs a restart even if it has the desired revision.
func (p *planner) brokenByReload(w *setPlan, m *state.Member) bool {
	return inReloadTrial(w.set, m) && p.cannotReload(w, m)
}

// undoIsProven holds back the next reload of a member that is returning to its previous files, so that a failure has only one cause.
// A replica that only lacks its primary cannot pass that trial.
func (d *disruption) undoIsProven() *objection {
	m := d.member
	isReturning := m.Reload != nil && m.Reload.Undone && m.Unproven() && (m.Ready() || m.FailsProbe())
	if isReturning && d.planner.view.Supports(state.Corrections) && !d.planner.reached(m.Reload.At.Add(d.setPlan.set.Trial(m)+startPatience)) {
		return object()
	}
	return nil
}

// startIsOver keeps untried files from a member that is starting with good ones. It gets them in its turn, when a failure can be undone.
func (d *disruption) startIsOver() *objection {
	p, s, m := d.planner, d.setPlan.set, d.member
	isStarting := !m.Ready() && (!m.WasAvailable || slices.ContainsFunc(m.Seen.Processes, func(ps spec.ProcessStatus) bool {
		return m.ProcessSince(ps.Name).After(m.ReadySince)
	}))
	if !isStarting || !p.view.WasRolledOut(s, m.Revision) || p.view.WasRolledOut(s, s.Revision) {
		return nil
	}

	reload, _ := p.view.ReloadTo(m, s.Revision)
	if len(reload.Processes) == 0 || p.reached(spec.Later(m.UnreadySince, m.RunningSince()).Add(startPatience)) {
		return nil
	}
	return object()
}

// canFollow reports whether the files that differ between two revisions can be reloaded. Their names do not show that,
// because the onReload hook may have been removed.
func (p *planner) canFollow(w *setPlan, m *state.Member, revision string) bool {
	pair := [2]string{m.Revision, revision}
	can, known := w.canFollow[pair]
	if !known {
		_, can = p.view.ReloadTo(m, revision)
		if w.canFollow == nil {
			w.canFollow = map[[2]string]bool{}
		}
		w.canFollow[pair] = can
	}
	return can
}

// undoFailedReloads returns the members whose reload has failed to their previous files. It reports whether there is one.
func (p *planner) undoFailedReloads(w *setPlan) (found bool) {
	for _, m := range w.members {
		if cause := p.whyReloadFailed(w, m); cause != "" {
			p.propose(&state.UndoReload{
				Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Cause: cause, IfEpoch: m.Epoch, IfGeneration: m.Generation,
			})
			found = true
		}
	}
	return found
}

// whyReloadFailed returns a clause, or "" if m has no reload that has failed. A reload is to blame for what happens to a
// member that was ready, until that member has passed the trial of a rollout.
func (p *planner) whyReloadFailed(w *setPlan, m *state.Member) string {
	reload := m.Reload
	if reload == nil || reload.Undone || !meantToRun(m) || !p.nodeReady(m) {
		return ""
	}

	// A broken member does not return to files that were no better. It is restarted instead.
	isRepair := !reload.WasReady || (m.Revision != reload.From && m.Revision == w.set.Current && w.set.Formed)
	if failure := m.ReloadFailure(); failure != "" && !(isRepair && m.FailsProbe()) {
		return failure
	}
	if isRepair || !inReloadTrial(w.set, m) {
		return ""
	}
	if p.view.WasRolledOut(w.set, m.Revision) && m.Revision != reload.From && !p.cannotReload(w, m) {
		return "" // these files have worked before, so the member gets time to recover with them
	}

	// A crash makes the member unready for a moment, so UnreadySince dates it.
	if m.Seen.Restarts > reload.Restarts {
		return "a process exited after the reload"
	}
	// A process may report that it is not ready while it reloads. A replica whose primary has failed has ready processes.
	if p.cannotReload(w, m) || (!m.Ready() && m.FailsProbe() && p.reached(m.UnreadySince.Add(brokenAfter))) {
		_, _, message := p.view.Healthy(m)
		return "the member became unready (" + message + ")"
	}
	return ""
}
