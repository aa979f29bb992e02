package plan_test

import (
	"fmt"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// property is a promise that the search checks.
type property string

const (
	propertyStartOrder  property = "members start in order"
	propertyStopOrder   property = "members stop in order"
	propertyRunsOnce    property = "no member runs twice"
	propertyIdentity    property = "a member keeps its address and its volume"
	propertyScaleDown   property = "no member is removed while one is unhealthy"
	propertyRetention   property = "only released directories are deleted"
	propertyBudget      property = "only broken members are stopped beyond the budget"
	propertyTrial       property = "a new revision is tried within the budget"
	propertyConsent     property = "no member is stopped while its mayStop probe fails"
	propertyHolds       property = "a pause and a partition hold back a rollout"
	propertyUndo        property = "an undo chooses a revision that has worked"
	propertyDrains      property = "waiting drains finish one after another"
	propertyLeaveHook   property = "no member is removed without the definition's onLeave hook"
	propertyUndisturbed property = "nothing disturbs a running onLeave hook"
	propertyReport      property = "an unfinished leave is reported"
	propertyRecreate    property = "Recreate runs one revision at a time"
	propertyRecovery    property = "the set recovers once the faults end"
)

type violation struct {
	property property
	message  string
}

func (w *world) fail(p property, format string, args ...any) {
	if w.violation == nil {
		w.violation = &violation{p, fmt.Sprintf(format, args...)}
	}
}

// history is the checker's own record of the past, so that it does not depend on the marks that the rule reads.
type history struct {
	applied     string              // the desired revision
	hasServed   [mostMembers]bool   // since it was applied
	isRepair    bool                // no member has served on a reachable node since then
	passed      [mostMembers]string // the latest revision that has passed on each member
	tried       []string            // the revisions that have passed on any
	restartedAt time.Time           // when a user last asked for a restart
	untried     [mostMembers]string // the revision that is on trial on each member, or was at its removal
	accepted    [mostMembers]bool   // a user has named the member in --accept-unhealthy

	address    [mostMembers]string
	data       [mostMembers]string // the UID of the directory that has each member's latest writes
	fullCopy   [mostMembers]string // that of a copy with the same contents
	unreleased []string            // the directories that a member has used, and that no user has released
}

// remember updates the history after an entry or a step of time.
func (w *world) remember() {
	s := w.web()
	if s == nil {
		w.history = history{data: w.data, fullCopy: w.fullCopy, unreleased: w.unreleased}
		return
	}
	if s.Revision != w.applied {
		w.applied, w.hasServed, w.isRepair = s.Revision, [mostMembers]bool{}, true
	}

	for _, m := range w.members() {
		w.hasServed[m.Ordinal] = w.hasServed[m.Ordinal] || m.Ready()
		w.isRepair = w.isRepair && !w.serves(m)
		if m.Epoch == 0 {
			w.passed[m.Ordinal] = ""
		} else if w.passed[m.Ordinal] != m.Revision && w.v.Proven(s, m, w.now) {
			w.passed[m.Ordinal] = m.Revision
			w.tried = append(slices.Clip(w.tried), m.Revision)
		}

		if m.Epoch != 0 { // a reservation does not replace the removed member yet
			w.rememberStanding(m)
		}
	}
}

func (w *world) rememberStanding(m *state.Member) {
	w.accepted[m.Ordinal] = w.accepted[m.Ordinal] && slices.Contains(w.web().AcceptLost, m.Name())
	w.untried[m.Ordinal] = ""
	if w.isUntried(m) {
		w.untried[m.Ordinal] = m.Revision
	}
}

func (w *world) serves(m *state.Member) bool {
	return m.Ready() && w.v.Node(m.Node).State == spec.NodeReady
}

func (w *world) isNew(revision string) bool {
	return w.web().Formed && !w.v.WasRolledOut(w.web(), revision)
}

func (w *world) isUntried(m *state.Member) bool {
	return m.Epoch != 0 && w.passed[m.Ordinal] != m.Revision && w.isNew(m.Revision)
}

// repairMayContinue reports whether every member that has the repair has run with it for minutes, and none crashes.
func (w *world) repairMayContinue() bool {
	return w.isRepair && !slices.ContainsFunc(w.members(), func(m *state.Member) bool {
		return m.Epoch != 0 && m.Revision == w.applied && (m.Seen.Epoch != m.Epoch || m.Seen.CannotRun() || !w.isOld(m.Seen.StartedAt))
	})
}

// others returns the names of the members other than m that match.
func (w *world) others(m *state.Member, matches func(*state.Member) bool) (names []string) {
	for _, other := range w.members() {
		if other != m && other.Set == m.Set && matches(other) {
			names = append(names, other.Name())
		}
	}
	return names
}

// counted returns the names of the others that match, among the started members of the set and the program's voters. A voter that
// supd has removed is passed as nil.
func (w *world) counted(m *state.Member, matches func(ordinal int, other *state.Member) bool) (names []string) {
	for ordinal := range mostMembers {
		other := w.member(ordinal)
		if other != nil && other.Epoch == 0 {
			other = nil
		}
		isInSet := other != nil && w.setOf(ordinal).Wants(ordinal)
		isPeer := ordinal != m.Ordinal && w.setAt(ordinal) == m.Set
		if isPeer && (isInSet || w.isVoter(ordinal)) && matches(ordinal, other) {
			names = append(names, w.nameOf(ordinal))
		}
	}
	return names
}

// checkStep judges an accepted command by the state before it. Apply itself must keep members from running twice, and protect those
// that serve. The order of members and their trials are the planner's part, and so are judged in the View that it has read.
func (w *world) checkStep(c state.Command, isFresh bool) {
	switch c := c.(type) {
	case *state.StartMember:
		m := w.member(c.Ordinal)
		if p := w.processes[c.Ordinal]; p.epoch != 0 {
			w.fail(propertyRunsOnce, "%s is started on %s while it runs on %s", m.Name(), m.Node, p.node)
		}
		if isFresh {
			w.checkStartOrder(m)
			w.checkNewMember(m)
		}
		w.checkRecreate(m, c.Revision)
		w.checkHolds(m, c.Revision)
		w.checkTrial(m, c.Revision)
	case *state.FollowRevision:
		m := w.member(c.Ordinal)
		if isUndo := m.Revision != c.Revision && !w.isNew(c.Revision); !isUndo { // an undo by reload stops nothing, and waits for no absent member
			w.checkBudget(m, state.WhyRollout, isFresh)
		}
		w.checkTrial(m, c.Revision)
	case *state.AskHook:
		if m := w.member(c.Ordinal); isFresh && c.Hook == spec.HookOnLeave {
			w.checkStopOrder(m, state.WhyScaleDown)
			w.checkSingleLeave(m)
		}
	case *state.UndoRollout:
		w.checkUndoTarget(c.Revision)
	case *state.StopMember:
		m := w.member(c.Ordinal)
		if isFresh {
			w.checkStopOrder(m, c.Why)
		}
		if c.Why == state.WhyRollout {
			w.checkHeldStop(m)
		}
		if c.Why != state.WhySetDeleted {
			w.checkConsent(m)
		}
		switch c.Why {
		case state.WhyScaleDown:
			w.checkScaleDown(m)
			w.checkLeaveHook(m)
		case state.WhyRequested, state.WhySetDeleted:
		default:
			w.checkInterruption(m, c.Why)
			w.checkBudget(m, c.Why, isFresh)
		}
	}
}

func (w *world) checkStartOrder(m *state.Member) {
	if m.Epoch != 0 || w.wasDeleted[m.Ordinal] || w.web().Spec.PodManagementPolicy == spec.Parallel {
		return
	}
	for ordinal := range m.Ordinal {
		if lower := w.member(ordinal); lower == nil || !w.v.Available(w.web(), lower, w.now) {
			w.fail(propertyStartOrder, "%s starts for the first time before %s is available", m.Name(), w.nameOf(ordinal))
		}
	}
}

func (w *world) checkStopOrder(m *state.Member, why state.StopReason) {
	s := w.web()
	isOrderedDeletion := why == state.WhySetDeleted && s.Spec.PodManagementPolicy != spec.Parallel
	goesFirst := func(higher *state.Member) bool {
		switch {
		case higher.Ordinal < m.Ordinal, why == state.WhyScaleDown && s.Wants(higher.Ordinal):
			return false
		case why == state.WhyScaleDown, isOrderedDeletion, why == state.WhyRequested && s.Stopped != nil:
			return w.processes[higher.Ordinal].epoch != 0
		}
		isDue := s.Wants(higher.Ordinal) && s.NeedsRestart(higher) && !w.v.DrainStops(higher)
		return (why == state.WhyRollout || why == state.WhyRestart) && isDue && w.serves(m) && w.serves(higher)
	}
	if skipped := w.others(m, goesFirst); len(skipped) > 0 {
		w.fail(propertyStopOrder, "%s is stopped before %v", m.Name(), skipped)
	}
}

func (w *world) checkScaleDown(m *state.Member) {
	isUnhealthy := func(other *state.Member) bool {
		mayAwaitReturn := other.Epoch == 0 && m.RanOnLeave()       // a member that has left must go before it can join again
		hasLeft := other.RanOnLeave() && !w.isVoter(other.Ordinal) // it only waits for its turn to be stopped, and may never serve again
		isOnItsWayOut := other.Desired == state.DesiredGone || hasLeft
		return !isOnItsWayOut && !w.serves(other) && !w.accepted[other.Ordinal] && !mayAwaitReturn
	}
	isDeadVoter := func(ordinal int, other *state.Member) bool { return other == nil && !w.isWaived(ordinal) }
	if unhealthy := append(w.others(m, isUnhealthy), w.counted(m, isDeadVoter)...); len(unhealthy) > 0 {
		w.fail(propertyScaleDown, "%s is removed while %v are unhealthy", m.Name(), unhealthy)
	}
}

// checkBudget checks sentences 1, 2 and 4 of the rule.
func (w *world) checkBudget(m *state.Member, why state.StopReason, isFresh bool) {
	s := w.web()
	down := w.counted(m, func(ordinal int, other *state.Member) bool {
		if other == nil {
			return !w.isLeftToUser(ordinal)
		}
		if !w.serves(other) {
			return true
		}
		mayLeaveAnyMoment := w.runningHook(other) == spec.HookOnLeave
		return isFresh && (mayLeaveAnyMoment || !w.v.Available(s, other, w.now) || w.isUntried(other))
	})
	if len(down) >= w.budgetOf(s) && !w.skipsBudget(m, why) {
		w.fail(propertyBudget, "%s is taken down (%s) while %v are unavailable or on trial", m.Name(), why, down)
	}
}

func (w *world) skipsBudget(m *state.Member, why state.StopReason) bool {
	switch s := w.web(); {
	case why == state.WhyRollout && w.hasStrategy(spec.Recreate):
		return true
	case m.Ready():
		return false
	case m.Seen.CannotRun() || m.MayStart() || !s.Formed:
		return true
	case why == state.WhyDrain:
		return false
	case why == state.WhyMove:
		return m.UnreadySince.Before(m.Move.Asked.Since)
	case s.RestartDue(m) && (why == state.WhyRestart || s.NextRevision(m) == m.Revision):
		return w.wasDownAtRestart(m)
	default:
		onlyReloads := s.NextRevision(m) == m.Revision
		return onlyReloads || s.DesiredRevision(m.Ordinal) == s.Current || !w.hasServed[m.Ordinal] || w.isRepair
	}
}

func (w *world) wasDownAtRestart(m *state.Member) bool { return m.UnreadySince.Before(w.restartedAt) }

// checkTrial checks sentence 3 of the rule, and its amendment for repairs.
func (w *world) checkTrial(m *state.Member, revision string) {
	isForced := m.Why == state.WhyDeleted || m.Why == state.WhyRequested || w.hasStrategy(spec.Recreate)
	keepsRevision := m.Epoch != 0 && m.Revision == revision
	hasOtherRevision := func(other *state.Member) bool { return other.Epoch != 0 && other.Revision != revision }
	if isForced || keepsRevision || !w.isNew(revision) || !slices.ContainsFunc(w.members(), hasOtherRevision) {
		return
	}

	if revision != w.applied {
		w.fail(propertyTrial, "%s gets the %s version, which the user has withdrawn", m.Name(), w.versionOf(revision))
	}

	// A member that exchanges one untried revision for another does not raise their total.
	trying := w.counted(m, func(ordinal int, other *state.Member) bool {
		if neverStartsAgain := other == nil || other.Desired == state.DesiredGone; neverStartsAgain { // it cannot take a correction
			return w.untried[ordinal] == revision
		}
		return w.isUntried(other) && (other.Revision == revision || !w.isUntried(m))
	})
	if len(trying) >= plan.MaxUnavailable(w.web()) && !w.pending.isRepair {
		w.fail(propertyTrial, "%s gets the %s version while %v have a revision that has not passed", m.Name(), w.versionOf(revision), trying)
	}
}

func (w *world) checkUndoTarget(target string) {
	isBetter := func(revision string) bool { return revision != w.applied }
	if !slices.Contains(w.tried, target) && w.isNew(target) && slices.ContainsFunc(w.tried, isBetter) {
		w.fail(propertyUndo, "the undo returns to the %s version", w.versionOf(target))
	}
}

// checkIdentity compares a starting member with its previous start.
func (w *world) checkIdentity(m *state.Member) {
	if was := w.address[m.Ordinal]; was != "" && was != m.IP {
		w.fail(propertyIdentity, "%s had the address %s, and starts with %s", m.Name(), was, m.IP)
	}
	w.address[m.Ordinal] = m.IP
	if len(w.web().Spec.Volumes) == 0 {
		return
	}

	vol := w.v.Volume("default", "data-"+m.Name())
	had := w.data[m.Ordinal]
	if vol == nil || vol.Node != m.Node || (had != "" && vol.UID != had && vol.UID != w.fullCopy[m.Ordinal]) {
		w.fail(propertyIdentity, "%s starts on %s without its data", m.Name(), m.Node)
		return
	}
	if vol.UID != had {
		w.unreleased = append(slices.Clip(w.unreleased), vol.UID)
	}
	w.data[m.Ordinal], w.fullCopy[m.Ordinal] = vol.UID, ""
}

func (w *world) noteRelease(vol *state.Volume) {
	w.unreleased = slices.DeleteFunc(slices.Clone(w.unreleased), func(uid string) bool { return uid == vol.UID })
	if w.data[vol.Ordinal] != vol.UID {
		return
	}
	if w.processes[vol.Ordinal].epoch != 0 {
		w.fail(propertyRetention, "%s is released while its member runs", vol.Name())
	}
	w.data[vol.Ordinal] = w.fullCopy[vol.Ordinal]
}

// checkDirectories relies on the fact that nodes delete only the volumes in phase Releasing.
func (w *world) checkDirectories() {
	kept := 0
	for vol := range w.v.Volumes("") {
		if vol.Phase != spec.VolumeReleasing && slices.Contains(w.unreleased, vol.UID) {
			kept++
		}
	}
	if kept != len(w.unreleased) {
		w.fail(propertyRetention, "the cluster keeps %d of the %d directories that no user has released", kept, len(w.unreleased))
	}
}
