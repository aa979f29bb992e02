package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Minimum and maximum backoff before a failed hook is retried.
const (
	minHookBackoff = time.Second
	maxHookBackoff = time.Minute
)

// ask asks a member's node to run a hook, unless one is running or this one failed a moment ago. It adds a wait with
// the reason running, or the hook's reason for a failure, in those cases.
func (p *planner) ask(w *setPlan, m *state.Member, c state.AskHook, subject, running string) {
	a := m.Asked
	mine := a != nil && a.Hook == c.Hook && (a.Leaver == nil || a.Leaver.Ordinal == c.Leaver)
	if a != nil && m.Runs(a.Hook) {
		p.waitForHook(w, m, subject, running)
		return
	}

	if mine && a.State == spec.HookFailed && a.Epoch == m.Epoch { // a restart may have corrected the hook
		p.waitBecause(w.set, subject, spec.ReasonOfHook(c.Hook),
			"the %s hook of %s (attempt %d) %s",
			c.Hook, m.Name(), a.Times, state.HookFailure(c.Hook, spec.HintsIn(m.Namespace, a.Message)))
		pause := minHookBackoff
		for i := 1; i < a.Times && pause < maxHookBackoff; i++ {
			pause *= 2
		}
		if at := a.At.Add(min(pause, maxHookBackoff)); p.now.Before(at) {
			p.planAgainAt(at)
			return
		}
	}

	c.Namespace = m.Namespace
	c.Set = m.Set
	c.Ordinal = m.Ordinal
	c.IfEpoch = m.Epoch
	c.IfGeneration = m.Generation
	c.IfSet = w.set.Meta.Generation
	p.propose(&c)
	w.asked = m
}

// waitForHook adds the wait for the hook that m is running. A retry does not hide why the hook has failed.
func (p *planner) waitForHook(w *setPlan, m *state.Member, subject, reason string) {
	a, earlier := m.Asked, ""
	if a.Message != "" {
		earlier = ". Its previous attempt " + state.HookFailure(a.Hook, spec.HintsIn(m.Namespace, a.Message))
	}
	p.wait(w.set, subject, reason, "is waiting for the %s hook of %s to finish on node %s%s", a.Hook, m.Name(), m.Node, earlier)
}

// hookIsOver keeps a member running while its requested hook is within its time limit, because the hook may have moved data for an
// hour. A rollout waits only for the first attempt of onLeave, because it may bring the correction for any other.
func (d *disruption) hookIsOver() *objection {
	p, m := d.planner, d.member
	isRollout := d.kind == restart || d.kind == updateInPlace
	switch {
	case isRollout && (!d.setPlan.set.Departure(m).RunsHook() || m.HookHasFailed(spec.HookOnLeave)):
	case m == d.setPlan.asked, m.Asked != nil && !p.reached(p.view.HookDeadline(m)):
		return object()
	}
	return nil
}

// retriesLeave reports whether m's onLeave hook is to be retried whether or not m is healthy, because it may have ended the program.
// A member that has been restarted since first gets time to become healthy.
func (p *planner) retriesLeave(w *setPlan, m *state.Member) bool {
	switch {
	case w.set.Departure(m) != state.HookFailed || !meantToRun(m) || !p.nodeReady(m):
		return false
	case m.Asked.Epoch == m.Epoch:
		return true
	}
	return p.view.Supports(state.LeaveRecords) && !m.Ready() && (m.Seen.CannotRun() || p.staysAway(m))
}

// holdsUpRemoval reports whether a leaving member is failing, or needs a newer onLeave hook. The member then takes part in a rollout,
// which may correct it. Other leaving members are not restarted only to be removed.
func (p *planner) holdsUpRemoval(w *setPlan, m *state.Member) bool {
	departure := w.set.Departure(m)
	isStuck := isFailing(m) && m != w.going && !departure.RunsHook()
	return !departure.IsFinal() && (isStuck || p.needsNewerHook(w, m))
}

// needsNewerHook reports whether a leaving member lacks the onLeave hook that it owes, or has one that fails.
func (p *planner) needsNewerHook(w *setPlan, m *state.Member) bool {
	if departure := w.set.Departure(m); departure.Stays() || departure.IsFinal() {
		return false
	}
	return p.lacksOnLeave(w, m) || (m.HookHasFailed(spec.HookOnLeave) && p.view.OwesLeave(w.set, m))
}

// lacksOnLeave reports whether the newest definition has an onLeave hook for m, and m's revision has none. Unlike View.OwesLeave, it
// holds beside an older node too.
func (p *planner) lacksOnLeave(w *setPlan, m *state.Member) bool {
	isNew := m.Revision != w.set.Revision && !p.hasHook(m, spec.HookOnLeave) && p.view.DefinesHook(w.set, spec.HookOnLeave)
	return isNew && p.view.NeedsLeaveHooks(w.set, m)
}

func (p *planner) hasHook(m *state.Member, hook string) bool {
	_, ok := p.view.HookOf(m, hook)
	return ok
}

// hasOnLeave delays a removal until the rollout has given the member the hook that it owes.
func (d *disruption) hasOnLeave() *objection {
	if !d.planner.lacksOnLeave(d.setPlan, d.member) {
		return nil
	}
	return object(d.setPlan.partitionHint(d.member))
}

// peerHasAfterLeave delays a removal until a member that stays has the definition's afterLeave hook. After the removal, the restart
// that brings the hook could end the quorum.
func (d *disruption) peerHasAfterLeave() *objection {
	p, w, m := d.planner, d.setPlan, d.member
	if w.set.Departure(m) != state.Surplus || !p.view.DefinesHook(w.set, spec.HookAfterLeave) || !p.view.NeedsLeaveHooks(w.set, m) {
		return nil
	}

	peers := xslices.Filter(w.wanted, func(peer *state.Member) bool { return !acceptedAsLost(w.set, peer) })
	if len(peers) == 0 || slices.ContainsFunc(peers, func(peer *state.Member) bool { return p.hasHook(peer, spec.HookAfterLeave) }) {
		return nil
	}
	next := peers[len(peers)-1]
	return &objection{args: []any{w.partitionHint(next)}, override: w.manualUpdate(next)}
}

// partitionHint returns a sentence for the wait of a member that the partition keeps from the newest revision, or "".
func (w *setPlan) partitionHint(m *state.Member) string {
	if w.set.DesiredRevision(m.Ordinal) == w.set.Revision {
		return ""
	}
	return fmt.Sprintf(". The partition keeps that revision from %s. To continue, lower the partition to %d", m.Name(), m.Ordinal)
}

// manualUpdate returns the command that updates a member that stays, if the strategy leaves that to the user, or "".
func (w *setPlan) manualUpdate(m *state.Member) string {
	if w.set.Spec.UpdateStrategy.Type != spec.OnDelete {
		return ""
	}
	return spec.WithNamespace("supctl delete member "+m.Name(), m.Namespace)
}

// askLeave requests m's onLeave hook, and reports whether the removal must wait for it.
func (p *planner) askLeave(w *setPlan, m *state.Member, unplaced bool) bool {
	if !p.view.OwesLeave(w.set, m) {
		return false
	}
	w.going = m
	p.ask(w, m, state.AskHook{Hook: spec.HookOnLeave, Unplaced: unplaced, Again: p.retriesLeave(w, m)}, m.Name(), spec.ReasonOnLeaveRunning)
	return true
}

// afterLeave asks a member to run the afterLeave hook for a removed one.
func (p *planner) afterLeave(w *setPlan) {
	due := p.view.AwaitingAfterLeave(w.set)
	if len(due) == 0 {
		return
	}

	by := p.afterLeaveRunner(w)
	isStuck := by == nil || by.HookHasFailed(spec.HookAfterLeave)
	isUpdated := func(m *state.Member) bool { return m.Epoch != 0 && m.Revision == w.set.Revision }
	w.hookNeedsUpdate = isStuck && !slices.ContainsFunc(w.wanted, isUpdated)

	subject := spec.MemberName(w.set.Meta.Name, due[0].Ordinal)
	hasHook := func(m *state.Member) bool { return p.hasHook(m, spec.HookAfterLeave) }
	switch {
	case by != nil:
		p.ask(w, by, state.AskHook{Hook: spec.HookAfterLeave, Leaver: due[0].Ordinal}, subject, spec.ReasonAfterLeaveRunning)
	case slices.ContainsFunc(w.members, hasHook):
		p.wait(w.set, subject, spec.ReasonAfterLeaveWaits, "was removed, but its afterLeave hook cannot run until another member is healthy")
	default:
		p.wait(w.set, subject, spec.ReasonAfterLeaveWaits,
			"was removed, but no member has the afterLeave hook yet. A restart that brings the hook could end the program's quorum")
	}

	if w.hookNeedsUpdate && due[0].RanOnLeave && len(w.wanted) > 0 {
		if command := w.manualUpdate(w.wanted[len(w.wanted)-1]); command != "" {
			p.wait(w.set, subject, spec.ReasonLeaveHookMissing, "was removed, but no member has the newest revision's afterLeave hook")
			p.offerCommand(command)
		}
	}
}

// afterLeaveRunner returns the member that is running the afterLeave hook, or else the lowest healthy one, or nil. Once the hook has
// failed there, a member with the desired revision is preferred, because that revision may correct the hook.
func (p *planner) afterLeaveRunner(w *setPlan) *state.Member {
	var lowest, updated *state.Member
	for _, m := range w.members {
		if m.Runs(spec.HookAfterLeave) && m.Desired == state.DesiredRun && p.nodeReady(m) {
			return m
		}

		isHealthy, _, _ := p.view.Healthy(m)
		if !isHealthy || !p.hasHook(m, spec.HookAfterLeave) || m.RanOnLeave() {
			continue
		}
		lowest = cmp.Or(lowest, m)
		if m.Revision == w.set.Revision {
			updated = cmp.Or(updated, m)
		}
	}

	if updated != nil && lowest.HookHasFailed(spec.HookAfterLeave) {
		return updated
	}
	return lowest
}

// afterLeavePending reports whether the afterLeave hook for an earlier member with this ordinal is still due.
func (p *planner) afterLeavePending(s *state.Set, ordinal int) bool {
	leaver, ok := s.LeaverAt(ordinal)
	return ok && !p.view.NeedsConfirmation(s, leaver)
}

// whyStillCounted returns a clause that says why a removed member uses up the budget.
func (p *planner) whyStillCounted(w *setPlan, leaver state.Leaver) string {
	if !p.view.NeedsConfirmation(w.set, leaver) {
		return "the member was removed, but its afterLeave hook has not succeeded yet"
	}
	return "the member was removed during its trial, without a leave hook. Undo the revision, or remove the member from the program's list and run: supctl confirm-members " + w.named()
}

// form asks the lowest member of a new set to run onFormed once all members have started. It reports whether the hook
// has yet to succeed.
func (p *planner) form(w *setPlan) bool {
	first := w.wanted[0]
	if !p.hasHook(first, spec.HookOnFormed) || w.set.HookFormed {
		return false
	}
	if slices.ContainsFunc(w.wanted, func(m *state.Member) bool { return m.Epoch == 0 || !p.started(m) }) {
		return true
	}
	p.ask(w, first, state.AskHook{Hook: spec.HookOnFormed}, w.set.Meta.Name, spec.ReasonOnFormedRunning)
	return true
}
