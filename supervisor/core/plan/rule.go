package plan

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// This file is the rule for stopping and updating members. A bad revision during an outage looks like a good one that lacks its
// quorum, so the rule never guesses why a member is down.
//
//  1. A rollout, undo, restart, drain or move stops a member only while fewer than maxUnavailable others are unavailable or on trial.
//     Each desired member that has never started lowers that number, down to one.
//  2. A broken member need not wait for that. It has failed, keeps crashing, or (except for a drain) has not served since the command.
//  3. Broken or not, at most maxUnavailable members have a new revision that has not passed on them. All others keep theirs through
//     crashes, reboots and restarts.
//  4. Two changes have no limit. Broken members take a revision that was once fully rolled out. All unready members take the
//     current one, or any if the set has never formed.
//  5. Otherwise supd waits, and names the command that forces the change.
//
// A change that is applied while no member serves is a repair. It reaches one member at a time, and continues while no member
// serves and none crashes with it.

// fitsBudget is sentence 1. down holds the ordinals that are unavailable or on trial.
func fitsBudget(m *state.Member, down map[int]bool, budget int) bool {
	others := len(down)
	if down[m.Ordinal] {
		others--
	}
	return others < budget
}

// isBroken is sentence 2. It compares the order of two log entries, and no duration.
func isBroken(m *state.Member, command time.Time) bool {
	return m.Seen.CannotRun() || (!m.Ready() && !m.UnreadySince.After(command))
}

// mayRelocateUnready reports whether a drain or a move stops a member that is not ready.
func (p *planner) mayRelocateUnready(w *setPlan, m *state.Member, kind disruptionKind) bool {
	isRequestedMove := kind == moveMember && !m.Move.ByDrain
	switch {
	case !w.set.Formed: // the set has no availability to protect
		return true
	case m.MayStart(): // the member went down with its host, so the stop takes nothing away
		return true
	case isRequestedMove && isBroken(m, m.Move.Asked.Since): // the move or rebuild may be its repair
		return true
	case m.Seen.CannotRun(): // a drain repairs nothing, and would keep down a member that only needs a moment
		return true
	}
	return fitsBudget(m, p.downInPlan(w), w.allowance())
}

// isFailing reports whether m is unready, or is ready only between two crashes.
func isFailing(m *state.Member) bool { return !m.Ready() || m.Flapping() }

// maySkipTurn reports whether the rule allows the update or the restart for which a member that does not serve is due.
func (p *planner) maySkipTurn(w *setPlan, m *state.Member) bool {
	if !w.set.RestartDue(m) {
		return p.mayUpdateUnready(w, m)
	}
	changesRevision := w.set.NextRevision(m) != m.Revision
	return p.mayRestartUnready(w, m) || (changesRevision && p.mayUpdateUnready(w, m))
}

// mustKeepRevision reports whether m does not serve, but keeps its revision, even through a requested restart.
func (p *planner) mustKeepRevision(w *setPlan, m *state.Member) bool {
	return isFailing(m) && !p.mayUpdateUnready(w, m)
}

// mayRestartUnready reports whether a member that does not serve is restarted without waiting for its turn. A restart keeps the
// revision, but the program or a secret on the host may have changed, so a member that would have recovered might not start again.
func (p *planner) mayRestartUnready(w *setPlan, m *state.Member) bool {
	switch {
	case !w.set.Formed: // the set has no availability to protect
		return true
	case m.RestartAsked.IsZero(): // an earlier version has recorded the request, without its time
		return true
	case isBroken(m, m.RestartAsked): // the restart may be its repair
		return true
	}
	return fitsBudget(m, p.downInPlan(w), w.allowance())
}

// mayUpdateUnready reports whether a member that does not serve gets its desired revision without waiting for its turn.
func (p *planner) mayUpdateUnready(w *setPlan, m *state.Member) bool {
	return p.skipsBudget(w, m) || (fitsBudget(m, p.downInPlan(w), w.allowance()) && p.hasRoomForTrial(w, m))
}

// skipsBudget is sentences 2 to 4, for a member that does not serve.
func (p *planner) skipsBudget(w *setPlan, m *state.Member) bool {
	switch s := w.set; {
	case s.NextRevision(m) == m.Revision: // the member only reloads, or restarts instead
		return true
	case !s.Formed: // no revision is known to be better
		return true
	case s.DesiredRevision(m.Ordinal) == s.Current: // all members worked with this revision until the latest change
		return true
	case p.trialsOf(w).isRepair, isBroken(m, s.UpdatedAt): // the revision may be what the member needs, or may harm one that would have recovered
		return p.hasRoomForTrial(w, m)
	}
	return false
}

// startsUpdated reports whether a member that has run starts with its desired revision, instead of keeping its own.
func (p *planner) startsUpdated(w *setPlan, m *state.Member) bool {
	switch {
	case isForced(m):
		return true
	case m.Why != state.WhyRollout: // the member is down for another reason, such as a reboot
		return p.mayUpdateUnready(w, m)
	case !p.view.Supports(state.TrialRecords): // a peer that needs m would seem not to have passed, and m would restart forever
		return true
	}
	return p.hasRoomForTrial(w, m) // its stop had the budget, but perhaps for another revision
}

// isForced reports whether a user has ordered m's next start, which overrides the rule.
func isForced(m *state.Member) bool { return m.Why == state.WhyDeleted || startedByUser(m) }

// isNew reports whether sentence 3 limits a revision.
func (p *planner) isNew(s *state.Set, revision string) bool {
	return s.Formed && revision != s.Current && !p.view.WasRolledOut(s, revision)
}

// hasRoomForTrial is sentence 3.
func (p *planner) hasRoomForTrial(w *setPlan, m *state.Member) bool {
	if !p.isNew(w.set, w.set.DesiredRevision(m.Ordinal)) {
		return true
	}

	trials := p.trialsOf(w)
	count := len(trials.desired) + trials.leaving
	if m.Why != state.WhyRollout { // members that were stopped for the revision must not block each other's starts
		count += trials.stopping + trials.crashing
	}
	if trials.isRepair && count > 0 {
		return count == len(trials.desired) && p.repairContinues(w, trials.desired)
	}

	if !trials.isRepair { // leave hooks cannot succeed before the repair
		count += trials.removed
	}
	if !p.isUntried(w, m) { // a member that has an earlier mistake gets the correction first
		count += trials.earlier
	}
	if m.Epoch == 0 { // the program does not rely on the member yet
		return count < MaxUnavailable(w.set)
	}
	return count < w.allowance()
}

// repairPace is the least time for which a member tries a repair before the next member gets it.
const repairPace = 30 * time.Second

// repairContinues reports whether the members that have a repair may only be waiting for their peers.
func (p *planner) repairContinues(w *setPlan, updated []*state.Member) bool {
	pace := max(repairPace, w.set.Spec.ProvenAfter())
	due := spec.Later(w.set.UpdatedAt, w.set.ResumedAt).Add(time.Duration(len(updated)) * pace) // a change of probes starts no process
	for _, m := range updated {
		isRunning := meantToRun(m) && m.Revision == w.set.Revision && m.Seen.Epoch == m.Epoch && p.nodeReady(m)
		if !isRunning || hasCrashed(m) {
			return false
		}
		due = spec.Later(due, m.RunningSince().Add(pace))
		if m.Reload != nil {
			due = spec.Later(due, m.Reload.At.Add(pace))
		}
	}
	return p.reached(due) && !slices.ContainsFunc(w.members, p.view.Serves)
}

// hasCrashed reports whether m has failed or crashed since its latest start or reload.
func hasCrashed(m *state.Member) bool {
	earlier := 0
	if m.Reload != nil {
		earlier = m.Reload.Restarts
	}
	return m.Seen.CannotRun() || m.Seen.Restarts > earlier
}

// mayJoin is sentence 3 for a member that has never run, and so has no revision to keep.
func (p *planner) mayJoin(w *setPlan, m *state.Member) bool {
	switch {
	case !p.isNew(w.set, w.set.NextRevision(m)), w.set.Spec.UpdateStrategy.Type == spec.Recreate:
		return true
	case !p.trialsOf(w).anyOutdated: // no member has another revision, as in a set that was scaled to zero
		return true
	}
	return p.hasRoomForTrial(w, m)
}

// forcedMembers is sentence 5. It returns the members to delete so that a waiting rollout continues. Members that serve are named
// one at a time, because deleting them together could end a quorum.
func (p *planner) forcedMembers(w *setPlan) (forced []*state.Member) {
	var firstServing []*state.Member
	for _, m := range w.rollout {
		switch {
		case !p.nodeReady(m) || p.draining(m): // it would not start again
		case !p.view.Serves(m):
			forced = append(forced, m)
		case firstServing == nil:
			firstServing = []*state.Member{m}
		}
	}
	if len(forced) == 0 {
		return firstServing
	}
	return forced
}
