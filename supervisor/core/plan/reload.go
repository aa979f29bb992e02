package plan

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// inPlaceRevision decides whether a rollout can update m without a restart, which would cost downtime. It returns the revision that m
// then gets: the desired one if that differs only in probes and reloaded files, or m's own if only a reload is due. It returns "" if m
// needs a restart, which includes a member that has no working process to reload.
func (p *planner) inPlaceRevision(w *setPlan, m *state.Member) string {
	if w.set.ReloadsDespiteHalt(m) && !p.brokenByReload(w, m) {
		return m.Revision
	}

	isRolling := w.set.Spec.UpdateStrategy.Type != spec.OnDelete
	// With OnDelete, a reload must not bring a new revision with it, because the user decides when a member gets one.
	followsRollout := w.set.Follows(m) && (isRolling || !m.ReloadDue())
	follows := followsRollout || p.followsUndo(w, m)
	switch {
	case !follows && !m.ReloadDue(), p.cannotReload(w, m): // m needs a restart. cannotReload is last, because it hashes two templates.
	case follows:
		if desired := w.set.DesiredRevision(m.Ordinal); p.canFollow(w, m, desired) {
			return desired
		}
	case !p.dueForRevisionOrRestart(w, m):
		return m.Revision
	}
	return ""
}

// followsUndo reports whether a rolling update can return m to a revision that has worked before, now and without a restart. m gets
// such an undo even if it is also due for a restart. That restart may be waiting for an absent host, and m would keep the wrong files
// until then.
func (p *planner) followsUndo(w *setPlan, m *state.Member) bool {
	isRolling := w.set.Spec.UpdateStrategy.Type == spec.RollingUpdate && w.set.FailedReload == nil
	if !isRolling || !p.view.FollowsUndo(w.set, m) {
		return false
	}
	return p.nodeReady(m) && !p.draining(m) && p.canFollow(w, m, w.set.Revision)
}

// undoFirst gives an undo that needs no restart precedence over pending restarts. While some member still needs that undo, it removes
// from due the working members that only await a restart. Such a restart may be waiting for an absent host, and the members after it in
// the rollout would keep the wrong files until then.
func (p *planner) undoFirst(w *setPlan, due []*state.Member) []*state.Member {
	if !slices.ContainsFunc(due, func(m *state.Member) bool { return p.followsUndo(w, m) }) {
		return due
	}
	return slices.DeleteFunc(due, func(m *state.Member) bool { return w.set.RestartDue(m) && !w.set.Outdated(m) && !isFailing(m) })
}

// startPatience is how long a process without a startup probe may take to become ready before a restart replaces its reload.
const startPatience = 2 * time.Minute

// cannotReload reports whether m is too broken for a reload, so that the rollout must restart it instead. A reload works through a hook
// or a signal, which cannot reach a process that has failed, keeps crashing or has never come up. A member that has worked before and
// is still running gets the reload first. It is restarted only if it stays broken afterward.
func (p *planner) cannotReload(w *setPlan, m *state.Member) bool {
	if !isFailing(m) || !p.view.Supports(state.Corrections) {
		return false
	}
	if status := m.Report().Status; status.Findings.Syncing != "" || (m.Seen.Reason == spec.ReasonInit && status.Progress.Done > 0) {
		return false // m is unready because it is still copying its data, and a restart would begin that copy again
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

// staysBroken reports whether m still does not work although it has had time to load the files of its latest reload, so that only a
// restart can help. m must keep crashing or have a process that is not ready, and both the minReady period after the reload and
// brokenAfter must have passed. A process that has just been restarted gets startPatience to come up, so that a slow start is not
// mistaken for a failure.
func (p *planner) staysBroken(w *setPlan, m *state.Member) bool {
	isBroken := func(ps spec.ProcessStatus) bool {
		since := m.ProcessSince(ps.Name)
		if ps.Ready || !ps.Started || since.IsZero() { // a startup probe has its own time limit
			return false
		}

		// A process that began before the reload was undone has started with the bad files, so waiting for it would not help.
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

// inReloadTrial reports whether m's latest reload can be blamed if m is failing. That is so if m has not passed its probes since the
// reload, or became unready before it had completed the trial that followed. A later failure is treated as unrelated to the reload.
func inReloadTrial(s *state.Set, m *state.Member) bool {
	return m.Reload != nil && (m.Unproven() || m.UnreadySince.Before(m.Reload.PassedAt.Add(s.Spec.ProvenAfter())))
}

// brokenByReload reports whether m has not recovered from its latest reload, and is too broken for another one. m then needs a restart
// even if it already has the desired revision, because nothing else would bring it back.
func (p *planner) brokenByReload(w *setPlan, m *state.Member) bool {
	return inReloadTrial(w.set, m) && p.cannotReload(w, m)
}

// undoIsProven applies to a member whose failed reload has been undone. It delays the next reload until the member has passed its
// probes with its previous files, so that a further failure has only one possible cause. The wait has a time limit. It does not apply
// to a replica that is unready only because its primary is missing, since that replica cannot pass the trial.
func (d *disruption) undoIsProven() *objection {
	m := d.member
	isUndoOnTrial := m.Reload != nil && m.Reload.Undone && m.Unproven()
	if !isUndoOnTrial || !d.planner.view.Supports(state.Corrections) {
		return nil
	}

	onlyLacksPrimary := !m.Ready() && !m.FailsProbe()
	deadline := m.Reload.At.Add(d.setPlan.set.Trial(m) + startPatience)
	if !onlyLacksPrimary && !d.planner.reached(deadline) {
		return object()
	}
	return nil
}

// startIsOver delays the reload of untested files on a member that is still starting with a revision that has worked. The member is not
// ready, so the rollout would otherwise update it out of turn, and a failed reload is undone only on a member that was ready before.
// The member therefore gets the files once it has started, or after startPatience.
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

// canFollow reports whether m can change from its revision to another one without a restart. The names of two revisions show whether
// they differ only in probes and reloaded files, but not whether the onReload hook that loads those files has been removed. So
// canFollow compares the templates. That is costly, and the result is kept for the rest of the plan.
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

// undoFailedReloads proposes that each member whose reload has failed return to its previous files, and reports whether there was such
// a member. The member can then become healthy again, and every later start gets files that have worked.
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

// whyReloadFailed returns a clause that says why m's latest reload must be undone, or "" if it need not be. A reload has failed if m's
// node reports that. It is also blamed if m was ready before, and then crashes or stays unready during the trial that follows.
//
// An undo helps only if the previous files were better. So a reload that was meant to repair m, or that returns m to the current
// revision, is not undone just because m stays unhealthy.
func (p *planner) whyReloadFailed(w *setPlan, m *state.Member) string {
	reload := m.Reload
	canBeUndone := reload != nil && !reload.Undone
	if !canBeUndone || !meantToRun(m) || !p.nodeReady(m) {
		return ""
	}

	// A broken member does not return to files that were no better. It is restarted instead.
	returnsToCurrent := m.Revision != reload.From && m.Revision == w.set.Current && w.set.Formed
	isRepair := !reload.WasReady || returnsToCurrent
	if failure := m.ReloadFailure(); failure != "" && !(isRepair && m.FailsProbe()) {
		return failure
	}
	if isRepair || !inReloadTrial(w.set, m) {
		return ""
	}
	if p.view.WasRolledOut(w.set, m.Revision) && m.Revision != reload.From && !p.cannotReload(w, m) {
		return "" // these files have worked before, so the member gets time to recover with them
	}

	// A crash makes the member unready for a moment, so inReloadTrial has already ruled out one that came after the trial.
	if m.Seen.Restarts > reload.Restarts {
		return "a process exited after the reload"
	}

	// A process may report that it is not ready while it reloads, so it gets brokenAfter. A replica that is unready only because its
	// primary has failed still passes its probes, and the reload is not to blame for that.
	failsOwnProbe := !m.Ready() && m.FailsProbe()
	if p.cannotReload(w, m) || (failsOwnProbe && p.reached(m.UnreadySince.Add(brokenAfter))) {
		_, _, message := p.view.Healthy(m)
		return "the member became unready (" + message + ")"
	}
	return ""
}
