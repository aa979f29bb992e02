package plan

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// An unavailable member uses up the budget. That must not hold back the steps that could repair it, or that cannot wait for the
// repair of a host: an undo without a restart, the reload of a database's configuration, and a switchover whose successor could commit.

// excusedAfter is how long a member may take to return before an undo looks for the cause in its peers.
const excusedAfter = time.Minute

// excuses reports whether the disruption may ignore that m is unavailable. It never ignores a member that the change may have broken.
func (d *disruption) excuses(m *state.Member) bool {
	p, s := d.planner, d.setPlan.set
	if m == d.member {
		return false
	}
	if p.view.Serves(m) { // a failed disk makes even such a member unavailable, which no undo should wait for
		return m.Seen.Reason == spec.ReasonDiskError && d.kind == updateInPlace && d.isUndo()
	}

	isUndo := d.isUndo()
	changedAt := s.UpdatedAt
	if !s.Outdated(d.member) { // a user has requested the reload
		changedAt = s.ResumedAt
	}
	isUnrelated := !p.nodeReady(m) || m.Stopped != nil || !m.UnreadySince.After(changedAt)

	switch d.kind {
	case switchover:
		return len(p.assess(s).Streaming) > 1 || s.Spec.Failover.AllowsAsync(s.Replicas())
	case updateInPlace:
		reload, _ := p.view.ReloadTo(d.member, p.inPlaceRevision(d.setPlan, d.member))
		onlyConfigures := reload.Configure && len(reload.Processes) == 0
		onlyLacksPeer := m.Seen.Reason == spec.ReasonNotStreaming
		return (isUndo && (onlyLacksPeer || d.mayNeedUndoOfPeers(m))) || ((isUndo || onlyConfigures) && (isUnrelated || s.Outdated(m)))
	default:
		return false
	}
}

// mayNeedUndoOfPeers reports whether m stays down with a revision that another member serves with. The wrong files of the
// remaining members may then be the cause.
func (d *disruption) mayNeedUndoOfPeers(m *state.Member) bool {
	p, w := d.planner, d.setPlan
	provesRevision := func(other *state.Member) bool { return !w.set.Outdated(other) && p.available(w, other) }
	return w.set.Revision == w.set.Current && slices.ContainsFunc(w.wanted, provesRevision) && p.staysAway(m)
}

// isUndo reports whether the member returns to a revision that has worked.
func (d *disruption) isUndo() bool {
	s := d.setPlan.set
	return s.Outdated(d.member) && d.planner.view.WasRolledOut(s, s.Revision)
}

// undoesLockout reports whether an undo restarts a primary that cannot commit, although all its replicas have had the undo. Its
// revision may be what keeps them out, so no successor would ever appear.
func (d *disruption) undoesLockout() bool {
	p, s := d.planner, d.setPlan.set
	if d.kind != restart || !s.IsPrimary(d.member) || !d.isUndo() || p.assess(s).Writes.Cause != state.CauseReplicas {
		return false
	}
	mayStillConnect := func(m *state.Member) bool {
		return m != d.member && (!p.nodeReady(m) || s.Outdated(m) || p.view.Serves(m) || !p.staysAway(m))
	}
	return !slices.ContainsFunc(d.setPlan.members, mayStillConnect)
}

// staysAway reports whether an unavailable member has had its time to stop, start or become reachable.
func (p *planner) staysAway(m *state.Member) bool {
	if n := p.view.Node(m.Node); !p.nodeReady(m) {
		return n == nil || p.reached(n.Since.Add(excusedAfter))
	}

	isKeptDown := m.Stopped != nil || p.draining(m)
	isInTransition := m.Stopping() || m.Seen.Epoch != m.Epoch || m.Seen.Phase == spec.MemberStarting
	if isInTransition && !isKeptDown {
		return false
	}
	return p.reached(spec.Later(m.UnreadySince, m.RunningSince()).Add(excusedAfter))
}

// excusedMembers returns the ordinals that are down, and that the disruption may ignore.
func (d *disruption) excusedMembers() (excused []int) {
	w := d.setPlan
	for ordinal := range w.down {
		m := memberAt(w.members, ordinal)
		leaver, hasLeft := w.set.LeaverAt(ordinal)
		if (m != nil && m.Epoch != 0 && d.excuses(m)) || (hasLeft && d.excusesLeaver(leaver)) {
			excused = append(excused, ordinal)
		}
	}
	slices.Sort(excused)
	return excused
}

// excusesLeaver treats a removed member like one whose node is gone. It also lets through the update that may correct the afterLeave
// hook, but only if onLeave has told the program. Otherwise that stop could end the quorum, which the hook needs.
func (d *disruption) excusesLeaver(leaver state.Leaver) bool {
	mayCorrectHook := d.setPlan.hookNeedsUpdate && leaver.RanOnLeave && d.advancesRollout()
	return mayCorrectHook || d.excuses(&state.Member{Ordinal: leaver.Ordinal})
}

// advancesRollout reports whether the disruption is an update, or a drain that must end before the rollout can reach any member.
func (d *disruption) advancesRollout() bool {
	p, w := d.planner, d.setPlan
	if d.kind == drainNode {
		isInReach := func(m *state.Member) bool { return meantToRun(m) && w.set.Outdated(m) && !p.draining(m) }
		return w.set.Outdated(d.member) && !slices.ContainsFunc(w.wanted, isInReach)
	}
	return (d.kind == restart || d.kind == updateInPlace) && w.set.Outdated(d.member)
}
