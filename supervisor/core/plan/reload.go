package plan

import (
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// inPlaceRevision returns the revision with which a due member is updated without a restart, or "" if it needs one.
func (p *planner) inPlaceRevision(w *setPlan, m *state.Member) string {
	isRolling := w.set.Spec.UpdateStrategy.Type != spec.OnDelete
	switch {
	case w.set.Follows(m) && (isRolling || !m.ReloadDue()):
		if desired := w.set.DesiredRevision(m.Ordinal); p.canFollow(w, m, desired) {
			return desired
		}
	case m.ReloadDue() && !p.dueForRevisionOrRestart(w, m):
		return m.Revision
	}
	return ""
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
	for _, m := range w.wanted {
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
	if failure := m.ReloadFailure(); failure != "" {
		return failure
	}

	trialEnds := reload.PassedAt.Add(w.set.Spec.ProvenAfter())
	inTrial := m.Trying || m.UnreadySince.Before(trialEnds)
	if !reload.WasReady || !inTrial {
		return ""
	}

	// A crash makes the member unready for a moment, so UnreadySince dates it.
	if m.Seen.Restarts > reload.Restarts {
		return "a process exited after the reload"
	}
	// A process may report that it is not ready while it reloads. A replica whose primary has failed has ready processes.
	hasUnreadyProcess := slices.ContainsFunc(m.Seen.Processes, func(ps spec.ProcessStatus) bool { return !ps.Ready })
	if !m.Ready() && hasUnreadyProcess && p.reached(m.UnreadySince.Add(brokenAfter)) {
		_, _, message := p.view.Healthy(m)
		return "the member became unready (" + message + ")"
	}
	return ""
}

func describeFailedReload(s *state.Set) string {
	return fmt.Sprintf("the reload of %s failed: %s", spec.MemberName(s.Meta.Name, s.FailedReload.Ordinal), s.FailedReload.Cause)
}

func (p *planner) waitFailedReload(w *setPlan) {
	advice := "Correct the definition, or undo the rollout (supctl rollout undo " + w.named() + ")"
	if w.set.Revision == w.set.Current {
		advice = "Correct the secret or the program"
	}
	p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonReloadFailed, "the change is halted, because %s. %s. To try again, run: supctl reload %s",
		describeFailedReload(w.set), advice, w.named())
}
