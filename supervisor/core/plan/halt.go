package plan

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// halt explains a failed step of a rollout, and returns the due members whose next step would not repeat it.
func (p *planner) halt(w *setPlan, step state.FailedStep, due []*state.Member) []*state.Member {
	advice := "Correct the definition, or undo the rollout (supctl rollout undo " + w.named() + ")"
	wait := func(work, advice, verb string) {
		p.waitBecause(w.set, w.set.Meta.Name, step.Reason, "the %s is halted, because %s. %s. To try again, run: supctl %s %s",
			work, step.Cause, advice, verb, w.named())
	}

	switch step.Reason {
	case spec.ReasonReloadFailed: // a requested restart continues, with the member's own revision
		if w.set.Revision == w.set.Current {
			advice = "Correct the secret or the program"
		}
		wait("change", advice, "reload")
		return xslices.Filter(due, func(m *state.Member) bool { return w.set.RestartDue(m) || p.brokenByReload(w, m) })
	case spec.ReasonRestartFailed:
		wait("restart", "Correct the definition", "restart")
		return slices.DeleteFunc(due, w.set.RestartDue)
	}

	if len(due) == 0 || w.set.Paused != nil { // no promotion is about to be repeated
		return due
	}
	if w.set.Halted().Removal == nil { // otherwise remove has added the wait
		wait("rollout", advice, "switchover")
	}
	return nil
}

// outlastedNewRevision reports whether m still worked while another member was trying the new revision, which has not passed there.
// That revision is then no repair for m, whose host may only have rebooted. Deleting or stopping m overrides this.
func (p *planner) outlastedNewRevision(w *setPlan, m *state.Member) bool {
	const spread = time.Minute // a member that fails sooner after its peer, and for longer, may only need that peer's revision

	s := w.set
	isOrdered := slices.Contains([]state.StopReason{state.WhyRollout, state.WhyDeleted, state.WhyRequested}, m.Why)
	isRolling := s.Formed && s.Revision != s.Current && s.Spec.UpdateStrategy.Type != spec.Recreate
	hasWorked := m.Ready() || m.UnreadySince.After(s.UpdatedAt)
	if isOrdered || !isRolling || m.Revision == s.Revision || !hasWorked {
		return false
	}

	return slices.ContainsFunc(w.wanted, func(other *state.Member) bool {
		unreadyAlone := m.UnreadySince.Sub(spec.Later(other.UnreadySince, s.UpdatedAt))
		switch {
		case other.Epoch == 0 || other.Revision != s.Revision || p.proven(w, other):
			return false
		case other.Seen.CannotRun() || m.MayStart() || m.Ready() || !p.reached(m.UnreadySince.Add(spread)):
			return true
		case m.Seen.CannotRun(): // the new revision runs, and may only lack its peers
			return unreadyAlone > brokenAfter
		}
		return !m.WasAvailable || unreadyAlone > spread
	})
}

// failsOnBetterRevision reports whether m does not serve, but keeps its revision, even through a requested restart.
func (p *planner) failsOnBetterRevision(w *setPlan, m *state.Member) bool {
	return (!m.Ready() || m.Flapping()) && p.outlastedNewRevision(w, m)
}
