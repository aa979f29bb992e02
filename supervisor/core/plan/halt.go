package plan

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// halt handles a step of a rollout that has failed: a reload, a restart, or the promotion of a new primary. Continuing would repeat the
// failure on other members, so halt adds a wait that says how to proceed, and returns only those members of due whose next step is of
// another kind. After a failed promotion, that is none of them.
func (p *planner) halt(w *setPlan, step state.FailedStep, due []*state.Member) []*state.Member {
	advice := "Correct the definition"
	if p.view.CanUndo(w.set) {
		advice += ", or undo the rollout (supctl rollout undo " + w.named() + ")"
	}
	wait := func(work, advice, verb string) {
		p.waitBecause(w.set, w.set.Meta.Name, step.Reason, "the %s is halted, because %s. %s. To try again, run: supctl %s %s",
			work, step.Cause, advice, verb, w.named())
	}

	switch step.Reason {
	case spec.ReasonReloadFailed: // a requested restart continues, with the member's own revision
		if w.set.Revision == w.set.Current || w.set.FailedReload.Scope == state.OwnRevision {
			advice = "Correct the secret or the program"
		}
		wait("change", advice, "reload")
		return xslices.Filter(due, func(m *state.Member) bool {
			return w.set.RestartDue(m) || p.brokenByReload(w, m) || w.set.ReloadsDespiteHalt(m)
		})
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
