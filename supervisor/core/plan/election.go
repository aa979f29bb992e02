package plan

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// This file decides when an election begins, and which of its possible winners is preferred. No choice here can lose a
// commit, because Apply accepts only a member that has all of them. The exception is a failover that a user forces.
//
// The last primary (Replication.Last) is the member that holds the role, or held it when the election began. A primary
// is tentative from the end of its election until its promote command has succeeded. The former primary
// (View.Fallback) preceded a tentative one, and gets the role back if the promotion fails.

// failover plans the roles of a set with failover. Its commands precede the set's starts, which would otherwise erase
// the reason for which a member was stopped.
func (p *planner) failover(w *setPlan) {
	r := state.ReplicationOf(w.set)
	if r == nil || len(w.members) == 0 {
		return
	}
	if r.Primary == nil { // an election is in progress
		p.elect(w, r)
		return
	}

	a := p.assess(w.set)
	primary := a.Primary
	switch cause := p.electionCause(w, r, a); {
	case cause != "":
		p.propose(&state.StartElection{InTerm: inTerm(w.set), Cause: cause, Why: p.describeFailure(w, r, a)})
	case r.Primary.Tentative: // it has been chosen, but its promote command has not succeeded yet
		overdue := !a.DownSince.IsZero() && !p.now.Before(a.DownSince.Add(a.After))
		if !overdue {
			p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonElecting, "the set is waiting for the promotion of %s to complete", primary.Name())
		}
	case p.confirmedReady(primary):
		p.excludeLost(w, a.Lost)
		p.replicate(w, r, primary)
	}
}

func inTerm(s *state.Set) state.InTerm {
	return state.InTerm{Namespace: s.Meta.Namespace, Set: s.Meta.Name, IfTerm: state.ReplicationOf(s).Term}
}

// reached reports whether the time has come. If not, it requests another plan for then, so a condition must call it last.
func (p *planner) reached(at time.Time) bool {
	if p.now.Before(at) {
		p.planAgainAt(at)
		return false
	}
	return true
}

func (p *planner) assess(s *state.Set) state.Assessment {
	return p.view.Assess(s, state.Circumstances{Now: p.now, Unconfirmed: func(m *state.Member) bool { return p.unconfirmed(m) != "" }})
}

// electionCause returns why the primary's term must end now, or "".
//
// A term ends immediately when the primary's epoch has ended, or when a user has requested a failover that can succeed. A primary that
// is only unhealthy gets the failover delay to recover, and is replaced only if a replica can take over. An election detaches the
// replicas, so one that no replica can win would only end the commits that still work. In that case, electionCause adds a wait that
// tells the user what to do.
func (p *planner) electionCause(w *setPlan, r *state.Replication, a state.Assessment) state.ElectionCause {
	if a.Primary == nil { // its epoch has ended
		last := p.view.Member(w.set.Meta.Namespace, w.set.Meta.Name, r.Last)
		switch {
		case last != nil && p.canFallBack(w):
			return state.PromotionFailed
		case last != nil && stoppedOnPurpose(last):
			return state.PrimaryStopped
		}
		return state.PrimaryEnded
	}

	request := r.Request
	failoverRequested := request.Open(p.now) && !request.Switchover // a switchover stops the primary first
	electionCanFinish := a.WhyNoElection == ""
	switch {
	case failoverRequested && (electionCanFinish || request.AcceptDataLoss):
		return state.Requested
	case a.DownSince.IsZero(): // the primary works
		return ""
	case p.canFallBack(w): // the primary is down before its promotion has completed
		if p.reached(a.DownSince.Add(w.set.Spec.Failover.Wait())) {
			return state.PromotionFailed
		}
		return ""
	case !p.reached(a.DownSince.Add(a.After)): // the primary still has time to recover
		return ""
	case !a.FailoverAt.IsZero(): // failover is automatic, and a replica can take over
		return state.PrimaryFailed
	}

	// The primary has been down for too long, and only a user can replace it.
	if len(w.members) > 1 {
		why := "automatic failover is disabled. To replace it, run: supctl failover " + w.named()
		if a.WhyNoElection != "" {
			why = a.WhyNoElection + ". " + p.waysOut(w, r)
		} else if a.WhyKept != "" {
			why = a.WhyKept + ". To replace it anyway, run: supctl failover " + w.named()
		}
		p.waitOn(w.set, a.Primary.Name(), a.Primary.Name(), spec.ReasonNoPrimary, "is the primary and is down, but cannot be replaced: %s", why)
	}
	return ""
}

// describeFailure returns a clause that says what has happened to the primary, or "" if it works or was stopped on purpose.
func (p *planner) describeFailure(w *setPlan, r *state.Replication, a state.Assessment) string {
	if a.Primary != nil {
		return a.Writes.Message
	}
	last := w.member(r.Last)
	if last == nil || last.Stopping() {
		return ""
	}
	return "the primary " + last.Name() + " on node " + last.Node + " has stopped (" + cmp.Or(last.Seen.Reason, "its node was lost") + ")"
}

// canFallBack reports whether the promotion of a tentative primary could be reverted, because its predecessor still has its data and
// could start again. Reverting to a member that stays down would leave the set without any primary.
func (p *planner) canFallBack(w *setPlan) bool {
	former := p.view.Fallback(w.set)
	return former != nil && p.isFreeToStart(former) // the revert cancels its removal
}

// isFreeToStart reports whether nothing keeps m down: its node is Ready and neither draining nor shutting down, and no user has
// stopped the member. Callers wait only for such a member, because any other could stay down indefinitely.
func (p *planner) isFreeToStart(m *state.Member) bool {
	nodeAllowsStart := p.nodeReady(m) && !p.draining(m) && !p.shutsDown(m)
	return nodeAllowsStart && m.Stopped == nil
}

// stoppedOnPurpose reports whether supd or a user has stopped m while the rest of its set keeps running, so that a replica should take
// over the role of primary.
//
// A primary keeps its role when the whole set or cluster stops, because no replica stays up to take over. It also keeps the role when
// it restarts to lower a limit, because the primary must have the lower value before its replicas can.
func stoppedOnPurpose(m *state.Member) bool {
	withCluster := m.Why == state.WhyShutdown
	withSet := m.Why == state.WhyRequested && m.Stopped == nil // m.Stopped records a request for this member alone
	keepsRole := withCluster || withSet || m.Why == state.WhyLowerLimits
	return m.Stopping() && !keepsRole
}

// elect ends an election by promoting a replica or the last primary. If it cannot do so yet, it adds a wait that says why.
//
// Both have every acknowledged commit, so the choice affects only the length of the outage. A replica is preferred after a failure or
// a planned stop of the primary. The last primary is preferred after it has gone down with its host or its set, and gets a limited
// time to return. Whichever is preferred, the other is promoted once that time has passed, so that the set does not wait indefinitely.
func (p *planner) elect(w *setPlan, r *state.Replication) {
	// The winners are the replicas that have the newest data and may be promoted. Winners checks them against the floor,
	// but there is no floor while a node is too old to record one. The commit mark is therefore checked as well. Apply
	// cannot repeat that check, because it must accept the same entries as that older node.
	winners, whyNoWinner := p.view.Winners(w.set)
	if len(winners) > 0 && r.Mark != nil && !r.Mark.Reached(winners[0].Report().Status) {
		winners, whyNoWinner = nil, state.WhyReplicasBehind
	}

	// Two cases need no winner: a user accepts data loss, or the log knows no primary or replica with data.
	if p.force(w, r, winners) {
		return
	}
	if p.view.NeedsOrigin(w.set) {
		p.chooseOrigin(w)
		return
	}

	// The choice is between the best replica and the last primary.
	automatic := w.set.Spec.Failover.IsAutomatic()
	winner := p.bestWinner(w, r, winners)
	prefersReplica := p.prefersReplica(w, r)
	last := p.view.Member(w.set.Meta.Namespace, w.set.Meta.Name, r.Last)
	lastHasRestarted := last != nil && p.view.LastMayReturn(w.set, last)
	lastIsBack := lastHasRestarted && p.nodeReady(last) && !p.shutsDown(last)

	// A replica is expected to win while nothing prevents that, until the election has lasted for the failover wait.
	// During that time, the member that a user has asked for is not passed over because another one is faster.
	a := p.assess(w.set)
	replicaExpected := a.WhyNoElection == "" && !p.reached(r.Since.Add(w.set.Spec.Failover.Wait()))
	if replicaExpected && (p.requestedIsApplying(w, r, winners) || p.betterIsApplying(w, r, winner, winners)) {
		winner = nil
	}

	whyKept := p.whyLastKeepsRole(w, r, last, winner)
	keepsRole := whyKept != ""
	switch {
	case keepsRole && lastIsBack && last.Report().HasStatus:
		p.returnRole(w, r, last, winner)
	case keepsRole:
		p.waitForRestart(w, r, last, whyKept)
	case winner != nil && prefersReplica:
		p.promote(w, winner)
	case lastIsBack && (!prefersReplica || !replicaExpected): // it is preferred, or the replicas cannot win in time
		p.returnRole(w, r, last, winner)
	case winner != nil && automatic && a.WhyKept != "":
		p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonElecting,
			"the set is waiting for the last primary %s, because %s. To promote a replica anyway, run: supctl failover %s",
			spec.MemberName(w.set.Meta.Name, r.Last), a.WhyKept, w.named())
	case winner != nil && automatic && !p.awaitsLast(w, r, last, winner): // the last primary is preferred, but has not returned
		p.promote(w, winner)
	case winner != nil && !automatic:
		p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonNoPrimary,
			"the last primary %s %s, and automatic failover is disabled. To promote a replica, run: supctl failover %s",
			spec.MemberName(w.set.Meta.Name, r.Last), describeLast(r), w.named())
	default:
		// Without replicas, the member's own failure is the whole explanation.
		lastReturns := p.lastIsComing(w, last) && (len(r.Replicas) == 0 || !failsToStart(last))
		endsWithoutUser := winner != nil || replicaExpected || lastReturns
		p.waitForPrimary(w, r, endsWithoutUser, whyNoWinner)
	}
}

// returnRole gives the role back to the last primary, which has restarted. winner is the replica that could be promoted instead, or
// nil.
//
// The last primary may have started on an older copy of its disk, and its promotion would write to its log and hide that. The
// promotion therefore waits, for a limited time, until that member and the reachable replicas have reported their positions, which
// Apply compares. If the last primary itself has not reported by then, the winner is the safer choice.
func (p *planner) returnRole(w *setPlan, r *state.Replication, last, winner *state.Member) {
	if !p.view.ChecksReturn(w.set) {
		p.promote(w, last)
		return
	}

	patience := w.set.Spec.Failover.Wait()
	if isRecovering := last.Report().Status.Progress.Done > 0; isRecovering {
		patience = startLimit
	}
	since := spec.Later(r.Since, spec.Later(last.RunningSince(), last.StartedSince()))
	awaited, isAwaiting := xslices.Find(w.members, func(m *state.Member) bool {
		takesPart := m == last || (p.view.IsReplica(w.set, m.Ordinal) && !p.view.RestartHidesPosition(w.set))
		canReport := p.isFreeToStart(m) && !failsToStart(m) && m.Report().Status.Findings.Fault() == ""
		return takesPart && canReport && !r.HasReported(m)
	})

	switch {
	case isAwaiting && !p.reached(since.Add(patience)):
		p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonElecting, "the set is waiting for %s to report its position", awaited.Name())
	case !r.HasReported(last) && winner != nil && w.set.Spec.Failover.IsAutomatic(): // only the winner is known to have every commit
		p.promote(w, winner)
	default:
		p.promote(w, last)
	}
}

// prefersReplica reports whether a replica is preferred to the last primary.
func (p *planner) prefersReplica(w *setPlan, r *state.Replication) bool {
	switch {
	case r.Request.Open(p.now): // a user has asked for another primary
		return true
	case r.Cause == state.PromotionFailed: // this election exists to give the role back
		return false
	case r.Cause != state.PrimaryEnded: // the primary has failed, or was stopped or replaced on purpose
		return true
	}

	// The primary went down with its host or its set, so it gets its role back if its data can be checked.
	return p.view.RestartHidesPosition(w.set) && w.set.Spec.Failover.IsAutomatic()
}

// requestedIsApplying reports whether the member that a user has named for the role has received the newest data, but is still
// applying its log. The election waits briefly for that member. Otherwise a faster replica would win, against the user's choice.
func (p *planner) requestedIsApplying(w *setPlan, r *state.Replication, winners []*state.Member) bool {
	requested := func(m *state.Member) bool { return r.Request.Names(m.Ordinal) }
	candidates, _ := p.view.Candidates(w.set)
	return slices.ContainsFunc(candidates, requested) && !slices.ContainsFunc(winners, requested)
}

// betterIsApplying reports whether the election should wait briefly for a better replica than winner. Such a replica has received as
// much, is still applying its log, and is free of the worst handicap in which the two differ. Without the wait, the fastest replica
// would win even if its disk is full. A winner that a user has named is never passed over.
func (p *planner) betterIsApplying(w *setPlan, r *state.Replication, winner *state.Member, winners []*state.Member) bool {
	if winner == nil || r.Request.Names(winner.Ordinal) {
		return false
	}
	candidates, _ := p.view.Candidates(w.set)
	return slices.ContainsFunc(candidates, func(m *state.Member) bool {
		for _, lacks := range handicaps(w, r) {
			if lacks(m) != lacks(winner) {
				return lacks(winner) && !slices.Contains(winners, m)
			}
		}
		return false
	})
}

// handicaps returns the faults that make a replica a worse primary than another one with the same data, the worst first.
//
// The promotion of a replica that lacks a replication slot loses that slot permanently, so this fault outweighs a disk that is merely
// low on space. After a failure of the primary, a full disk comes first, because writes must resume. In a planned change, libraries
// and slots come first. A replica that differs from the last primary does accept writes, so a failover never waits for another one.
func handicaps(w *setPlan, r *state.Replication) []func(*state.Member) bool {
	if r.Cause == state.PrimaryStopped { // the switchover was allowed because a replica has all slots
		return []func(*state.Member) bool{
			w.lacksLibraries, (*state.Member).LacksSlots, (*state.Member).IsFull, w.differsFromLast, w.leavesOthersBehind, (*state.Member).LacksRoom,
		}
	}
	return []func(*state.Member) bool{(*state.Member).IsFull, (*state.Member).LacksSlots, w.leavesOthersBehind, (*state.Member).LacksRoom}
}

// leavesOthersBehind reports whether some member of the set could not follow m if m were the primary.
func (w *setPlan) leavesOthersBehind(m *state.Member) bool {
	return slices.ContainsFunc(w.members, func(other *state.Member) bool { return other.WhyCannotFollow(m) != "" })
}

// differsFromLast reports whether m is known to serve clients differently than the last primary did.
func (w *setPlan) differsFromLast(m *state.Member) bool {
	last := w.member(state.ReplicationOf(w.set).Last)
	return last != nil && m.DiffersFrom(last)
}

// whyLastKeepsRole returns a clause that says why the last primary gets its role back instead of winner, or "". Either may be nil.
func (p *planner) whyLastKeepsRole(w *setPlan, r *state.Replication, last, winner *state.Member) string {
	switch {
	case p.keepsRoleThroughRestart(w, r, last, winner):
		return "no member may be able to follow " + winner.Name()
	case winner != nil && p.restartsInRole(w, r, last, winner):
		return winner.Name() + " may have other access rules, settings or collations"
	}
	return ""
}

// restartsInRole reports whether a rollout or a restart gives the role back to the last primary, which may be nil, because the replica
// that would take over differs from it. The promotion would silently replace the primary's access rules and settings, or use its indexes
// with another sort order, whereas the wait only pauses writes. The rule ends if the start fails, or after state.UsualReboot.
func (p *planner) restartsInRole(w *setPlan, r *state.Replication, last, replica *state.Member) bool {
	isUnrequestedChange := r.Cause == state.PrimaryStopped && !r.Request.Open(p.now)
	if !isUnrequestedChange || !p.lastIsComing(w, last) || failsToStart(last) || p.reached(r.Since.Add(state.UsualReboot)) {
		return false
	}
	if p.rollsOutFiles(w, replica) && !replica.SortsWorseThan(last) {
		return false
	}
	if last.Stopping() {
		isRestart := last.Why == state.WhyRollout || last.Why == state.WhyRestart
		return isRestart && replica.DiffersFrom(last)
	}

	// A start clears the last primary's report. It may have got the replica's files with its new revision, so its next report decides.
	isUndecided := len(replica.FileDigests()) > 0 && len(last.FileDigests()) == 0
	return isUndecided || replica.DiffersFrom(last)
}

// rollsOutFiles reports whether a rollout in progress has given a replica other files from the definition, such as a pg_hba.conf. The
// replica then differs on purpose. The primary is about to get the same files, so waiting for it would only pause writes.
func (p *planner) rollsOutFiles(w *setPlan, replica *state.Member) bool {
	ns, name := w.set.Meta.Namespace, w.set.Meta.Name
	was, is := p.view.Revision(ns, name, w.set.Current), p.view.Revision(ns, name, replica.Revision)
	return was != nil && is != nil && !reflect.DeepEqual(was.Template.Processes[0].Files, is.Template.Processes[0].Files)
}

// keepsRoleThroughRestart reports whether the last primary gets its role back, although it was stopped so that a replica could take
// over.
//
// In the middle of an upgrade, the only winner may be the only member on a newer host. If no member can follow it, its promotion stops
// all writes until a person acts, whereas a reboot or a restart of the last primary only pauses them. The rule needs a planned stop,
// because only then is the last primary certain to have every commit. It does not apply to a drain or to a user's request. The host
// may never return, so the rule ends after state.UsualReboot, unless the promotion is futile.
func (p *planner) keepsRoleThroughRestart(w *setPlan, r *state.Replication, last, winner *state.Member) bool {
	isUnrequestedChange := r.Cause == state.PrimaryStopped && !r.Request.Open(p.now)
	lastMayReturn := last != nil && p.mayReturn(w, r, last)
	if !isUnrequestedChange || !lastMayReturn || winner == nil {
		return false
	}
	if slices.ContainsFunc(w.members, func(m *state.Member) bool { return m.CanFollow(winner) }) {
		return false
	}

	// A start clears the last primary's version. It may have been upgraded meanwhile, so its next report decides.
	returnsSoon := slices.Contains([]state.StopReason{state.WhyHostShutdown, state.WhyRollout, state.WhyRestart}, last.Why)
	isAway := returnsSoon && w.leavesOthersBehind(winner)
	isStarting := !last.Stopping() && p.lastIsComing(w, last) && !failsToStart(last)
	return (isAway || isStarting) && (p.promotionIsFutile(w, r) || !p.reached(r.Since.Add(state.UsualReboot)))
}

// promotionIsFutile reports whether a winner that no member can follow would accept no write at all.
//
// An older SQL server usually does follow a newer one. A database such as Redis needs a snapshot of the primary after each restart,
// so only a replica that is still listed could. Without one, and with commits that wait for a replica, the promotion would gain
// nothing, and would keep the last primary from restoring the writes when it returns.
func (p *planner) promotionIsFutile(w *setPlan, r *state.Replication) bool {
	needsReplica := !w.set.Spec.Failover.AllowsAsync(w.set.Replicas())
	return needsReplica && len(r.Replicas) == 1 && p.view.RestartHidesPosition(w.set)
}

// lacksLibraries reports whether another replica's node has libraries that the databases use and that m's node lacks. Statements that
// need those libraries would fail on m after its promotion.
func (w *setPlan) lacksLibraries(m *state.Member) bool {
	return slices.ContainsFunc(w.members, func(other *state.Member) bool {
		return !other.Promoted && other.Report().HasStatus && len(m.LibrariesBehind(other)) > 0
	})
}

// startLimit is how long a cold start waits for the last primary while none of its processes is starting up.
const startLimit = 5 * time.Minute

// awaitsLast reports whether the election keeps waiting for the last primary, which went down with its host or its set, although
// winner could be promoted.
//
// The last primary always gets the failover delay. It gets longer if the whole set is starting, or if it restarts on purpose in its
// role, for as long as its start shows no failure. A replacement would discard the data that is not replicated, such as unlogged
// tables, only because one host boots more slowly than the others.
func (p *planner) awaitsLast(w *setPlan, r *state.Replication, last, winner *state.Member) bool {
	if !p.view.LastHasData(w.set) || r.LastIsBehind() { // it could not be promoted even if it returned
		return false
	}

	// The wait counts from the winner's start too, because after a power cut both members start at about the same time.
	since := spec.Later(r.Since, winner.RunningSince())
	if !p.reached(since.Add(w.set.Spec.Failover.Wait())) {
		return true
	}

	// If the whole set is starting, a slow primary has not failed. Replacing it would lose data that is not replicated.
	// Nor has one that restarts in its role. That one may exit once, and then start with its earlier settings.
	coldStart := !winner.WasAvailable
	planned := last != nil && last.LimitStep == state.WhyLowerLimits
	if !(coldStart || planned) || !p.lastIsComing(w, last) {
		return false
	}
	hasCrashed := last.Seen.Restarts > 1 || (last.Seen.Restarts == 1 && !planned)
	failing := last.Seen.Phase == spec.MemberFailed || hasCrashed
	return !failing && (startingUp(last) || !p.reached(since.Add(startLimit)))
}

// yields reports whether the start of m must wait, because m was the primary and a replica is about to replace it. If m started now,
// it would have to be stopped again to run rejoin. In a rollout, it would also get the new revision, and so could not take the role
// back if that revision makes the promotion fail.
func (p *planner) yields(w *setPlan, m *state.Member) bool {
	r := state.ReplicationOf(w.set)
	switch {
	case r == nil || !m.Promoted:
		return false
	case p.view.Fallback(w.set) == m: // its successor's promotion is in progress
		return true
	case r.Last != m.Ordinal: // another member has been the primary since
		return false
	case p.assess(w.set).WhyNoElection != "": // no replica could replace it
		return false
	case r.Primary != nil: // this plan begins the election
		return stoppedOnPurpose(m)
	}

	// During an election, the replicas get the failover wait to take over. A primary that merely went down with its host
	// or its set starts again immediately, and so does one that keeps its role whichever replica wins.
	mayTakeOver := func(other *state.Member) bool {
		return p.view.IsReplica(w.set, other.Ordinal) && !p.restartsInRole(w, r, m, other)
	}
	return r.Cause != state.PrimaryEnded && slices.ContainsFunc(w.members, mayTakeOver) && !p.reached(r.Since.Add(w.set.Spec.Failover.Wait()))
}

// lastIsComing reports whether it makes sense to wait for the last primary: the member still belongs to the set, nothing keeps it from
// starting, and its data allows another promotion. last may be nil.
func (p *planner) lastIsComing(w *setPlan, last *state.Member) bool {
	isKept := last != nil && last.Desired != state.DesiredGone
	return isKept && p.mayReturn(w, state.ReplicationOf(w.set), last) && p.isFreeToStart(last)
}

func (p *planner) promote(w *setPlan, m *state.Member) {
	p.propose(&state.Promote{InTerm: inTerm(w.set), Ordinal: m.Ordinal, IfEpoch: m.Epoch})
}

// bestWinner chooses among the winners, which all have the same data. It returns nil if all are stopping or unreachable.
//
// It prefers the member that a user has named, then one that passes its probes, then one without handicaps, then one that is not about
// to be stopped, which would cause another change of primary. The lowest ordinal breaks a tie.
func (p *planner) bestWinner(w *setPlan, r *state.Replication, winners []*state.Member) *state.Member {
	fit := xslices.Filter(winners, func(m *state.Member) bool { return m.Desired == state.DesiredRun && p.nodeReady(m) && !p.shutsDown(m) })
	if len(fit) == 0 {
		return nil
	}

	notRequested := func(m *state.Member) bool { return !r.Request.Names(m.Ordinal) }
	willStayDown := func(m *state.Member) bool {
		return !w.set.Wants(m.Ordinal) || m.Stopped != nil || p.view.Node(m.Node).Draining
	}
	willRestart := func(m *state.Member) bool { return w.set.NeedsRestart(m) || m.Move != nil }

	// Each preference applies only if it leaves a member to promote.
	preferences := []func(*state.Member) bool{notRequested, (*state.Member).FailsProbe}
	preferences = append(preferences, handicaps(w, r)...)
	preferences = append(preferences, w.lacksLibraries, w.differsFromLast) // neither is a handicap in a failover, which must not wait for a better member
	for _, avoid := range append(preferences, willStayDown, willRestart) {
		if xslices.Count(fit, avoid) < len(fit) {
			fit = slices.DeleteFunc(fit, avoid)
		}
	}
	return fit[0]
}

// force carries out a user's request for a failover that accepts data loss. It reports whether it has handled the election, with a
// command or with a wait.
//
// It uses force only if the ordinary election cannot promote the named member, because a forced failover marks every member that may
// be ahead as diverged, and those must then be rebuilt.
func (p *planner) force(w *setPlan, r *state.Replication, winners []*state.Member) bool {
	if !r.Request.Open(p.now) || !r.Request.AcceptDataLoss {
		return false
	}
	to := w.member(*r.Request.To)
	if to == nil {
		return false
	}
	if slices.Contains(winners, to) || p.mayReturn(w, r, to) { // the ordinary election can promote it without a loss
		return false
	}

	// The running replicas get time to report their positions, because those that do not must be rebuilt.
	unreported := slices.ContainsFunc(w.members, func(m *state.Member) bool {
		_, reported := p.view.DetachedAt(w.set, m.Ordinal)
		canReport := p.nodeReady(m) && m.Report().Process != ""
		return !reported && p.view.IsReplica(w.set, m.Ordinal) && canReport
	})
	if unreported && !p.reached(r.Since.Add(min(w.set.Spec.Failover.Wait(), state.RequestLimit/2))) {
		p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonElecting,
			"the forced failover to %s is waiting for the replicas to report their positions", to.Name())
		return true
	}

	p.propose(&state.ChooseOrigin{InTerm: inTerm(w.set), Ordinal: to.Ordinal, Forced: true})
	return true
}

// mayReturn reports whether m is the last primary, and needs no force to be promoted again: it still has its volumes, and
// has not lost acknowledged commits in a restart.
func (p *planner) mayReturn(w *setPlan, r *state.Replication, m *state.Member) bool {
	return m.Ordinal == r.Last && p.view.LastHasData(w.set) && !r.LastIsBehind()
}

// chooseOrigin ends the election of a set for which the log knows no last primary, such as a new or restored set. It proposes the
// member that View.Origin names. If supd cannot tell which member has the newest data, a guess could lose commits, so it adds a wait
// that leaves the choice to a user.
func (p *planner) chooseOrigin(w *setPlan) {
	ordinal, why, pending := p.view.Origin(w.set)
	switch m := w.member(ordinal); {
	case pending:
		p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonElecting, "the set has no primary yet, because %s", why)
	case why != "":
		p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonNoPrimary,
			"the set has no primary, because %s. To choose a primary yourself, which can lose commits, run: "+
				"supctl failover %s --to MEMBER --accept-data-loss",
			why, w.named())
	case m != nil && p.view.AbandonedVolume(w.set, m) == "": // otherwise it is still being assigned
		p.propose(&state.ChooseOrigin{InTerm: inTerm(w.set), Ordinal: ordinal})
	}
}
