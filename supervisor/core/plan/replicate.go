package plan

import (
	"cmp"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// healAfter is how long a replica may fail to stream before it is stopped and rejoins.
const healAfter = time.Minute

// stallLimit is how long a synchronizing replica may report the same progress before it is repaired.
const stallLimit = 10 * time.Minute

// rejoinInterval is the least time between a rejoin and the next one, for a replica that keeps breaking.
const rejoinInterval = 10 * time.Second

// resetDelayAfter is how long a set must be protected before its earlier failovers no longer delay the next one.
const resetDelayAfter = 5 * time.Minute

// rebuildDowntime is the downtime limit of an automatic rebuild, which copies nothing.
const rebuildDowntime = spec.Duration(10 * time.Minute)

// replicate maintains the replicas of a healthy primary: it removes stopped ones from the list, turns synchronous commit on or off,
// and repairs those that cannot stream.
//
// It runs only while the primary is healthy, because each of these steps can remove a copy of the data that an election would need.
func (p *planner) replicate(w *setPlan, r *state.Replication, primary *state.Member) {
	for _, x := range r.Replicas {
		if p.view.MayUnlist(w.set, x.Ordinal) && !p.returnsAsReplica(w, x.Ordinal) {
			p.propose(&state.SetReplication{InTerm: inTerm(w.set), Unlist: &x.Ordinal})
		}
	}
	if next := p.nextProtection(w, r, primary); next != "" {
		p.propose(&state.SetReplication{InTerm: inTerm(w.set), Protection: next})
	}
	if p.hasSettled(r) {
		p.propose(&state.SetReplication{InTerm: inTerm(w.set), ResetDelay: true})
	}

	oneIsRejoining := slices.ContainsFunc(w.members, func(m *state.Member) bool { return p.isRejoining(w, m) })
	for _, m := range w.members {
		running := m.Desired == state.DesiredRun && !m.Ended()
		if m == primary || !running {
			continue
		}
		if isConfirmed := p.nodeReady(m) && p.unconfirmed(m) == ""; !isConfirmed {
			continue
		}
		if !oneIsRejoining && p.needsRejoin(r, m) && !p.keepsCommitsGoing(w, m) {
			p.repairListed(w, m)
			oneIsRejoining = true
			continue
		}
		if !oneIsRejoining && p.view.RoleOf(w.set, m.Ordinal).Diverged && p.commitsNeed(w, r, m) {
			p.rebuild(w, m)
			oneIsRejoining = p.whyNoRebuild(w, m) == ""
			continue
		}
		p.heal(w, r, primary, m)
	}
}

// excludeLost excludes each replica that has been unable to take part in an election for too long. An election needs every listed
// replica, so one that is unreachable or hangs would otherwise prevent every failover.
func (p *planner) excludeLost(w *setPlan, replicas []state.LostReplica) {
	for _, lost := range replicas {
		if lost.WhyKept == "" && p.reached(lost.ExcludeAt) {
			p.propose(&state.SetReplication{InTerm: inTerm(w.set), Exclude: new(lost.Member.Ordinal)})
		}
	}
}

// hasSettled reports whether the failover delay can return to its defined value. Each automatic failover lengthens that delay, so that
// a fault which all members share does not pass the role around. Once the set has been protected for resetDelayAfter, the longer delay
// would only prolong the next outage.
func (p *planner) hasSettled(r *state.Replication) bool {
	delayed := len(r.RecentFailovers(p.now)) > 0
	if !delayed || r.Protection != state.Protected || !p.view.Supports(state.FailoverDelayReset) {
		return false
	}
	return p.reached(spec.Later(r.ProtectedAt, r.Since).Add(resetDelayAfter)) // an older version has not recorded ProtectedAt
}

// needsRejoin reports whether a listed replica must be stopped so that it runs rejoin, because it reports itself as broken or its
// synchronization has stalled.
//
// A broken replica waits for rejoinInterval after its last rejoin, so that a recurring fault causes no tight loop. A synchronization
// that reports no figure of its progress never counts as stalled, because a stop would make a long copy start over.
func (p *planner) needsRejoin(r *state.Replication, m *state.Member) bool {
	x, listed := r.Replica(m.Ordinal)
	status := m.Report().Status

	switch {
	case !listed:
		return false
	case r.Broken(m):
		return p.reached(x.Since.Add(rejoinInterval))
	case status.Findings.Syncing != "" && status.Progress.Done > 0:
		return p.reached(spec.Later(x.Since, x.ProgressAt).Add(stallLimit))
	}
	return false
}

// keepsCommitsGoing reports whether m is an inexact copy, and the only member that acknowledges commits which cannot do without that.
// Its rebuild would stop them again, might lack the room to end, and could be just as inexact, so it waits for another replica or a user.
func (p *planner) keepsCommitsGoing(w *setPlan, m *state.Member) bool {
	r := state.ReplicationOf(w.set)
	otherAcknowledges := slices.ContainsFunc(w.members, func(other *state.Member) bool {
		runs := p.nodeReady(other) && other.Desired == state.DesiredRun
		return other != m && runs && (other.IsInexactCopy() || r.Streams(other))
	})
	return m.IsInexactCopy() && !otherAcknowledges && !w.set.Spec.Failover.AllowsAsync(w.set.Replicas())
}

// repairListed stops a replica so that it runs rejoin. An inexact copy is rebuilt directly, because its rebuild is the second half of
// one repair. The limit of whyNoRebuild would take it for a recurring fault, and leave the set without a failover.
func (p *planner) repairListed(w *setPlan, m *state.Member) {
	if m.IsInexactCopy() && p.whyCannotRebuild(w, m) == "" {
		p.beginRebuild(m)
		return
	}
	p.propose(stop(w.set, m, state.WhyRejoin, 0))
}

// commitsNeed reports whether commits have waited for a replica for so long that a diverged member must become one. Otherwise, the outage
// would last until a person acts. The rebuild keeps the member's data. The delay leaves time for another replica to catch up, and for
// an operator to force a failover to that data.
func (p *planner) commitsNeed(w *setPlan, r *state.Replication, m *state.Member) bool {
	writes := p.assess(w.set).Writes
	times := []time.Time{writes.Since, m.UnreadySince, p.view.Node(m.Node).Since}
	for _, x := range r.Replicas {
		times = append(times, x.Since, x.ProgressAt)
	}
	for _, other := range w.members {
		if other.LastMove != nil {
			times = append(times, other.LastMove.At)
		}
	}
	return writes.Cause == state.CauseReplicas && p.reached(slices.MaxFunc(times, time.Time.Compare).Add(healAfter))
}

// isRejoining reports whether a member is on its way through a rejoin or a rebuild.
//
// Broken replicas are repaired one at a time, so that one of them still has its data if the primary fails. A repair that is failing or
// cannot continue does not count, because it would hold up the repair of the other replicas indefinitely.
func (p *planner) isRejoining(w *setPlan, m *state.Member) bool {
	switch {
	case !p.nodeReady(m) || p.draining(m) || m.Stopped != nil:
		return false
	case state.ReplicationOf(w.set).Excludes(m.Ordinal): // a hung disk can keep it from stopping
		return false
	case m.Move != nil && m.Move.Rebuild:
		return true
	case m.Desired != state.DesiredRun:
		awaitsStartOnNewVolumes := m.Why == state.WhyMove && p.view.DutyOf(w.set, m).Standing == state.MustRejoin
		return m.Why == state.WhyRejoin || awaitsStartOnNewVolumes
	case m.Report().NeedsRebuild:
		return !p.isIncompatible(m) && p.whyNoRebuild(w, m) == ""
	}

	reportsFailure := m.Seen.Phase == spec.MemberFailed || m.Seen.Reason == spec.ReasonRejoinFailed || m.Seen.Restarts > 0
	failing := m.Seen.Epoch == m.Epoch && reportsFailure
	return !failing && p.view.DutyOf(w.set, m).Standing == state.MustRejoin
}

// switchOver stops the primary for a switchover that a user has requested, and reports whether it has proposed that stop. The stop
// must pass the gates like any other disruption. The election follows once the primary has stopped, so that the replicas have all of
// its writes.
func (p *planner) switchOver(w *setPlan) bool {
	r, m := state.ReplicationOf(w.set), p.view.PrimaryOf(w.set)
	if m == nil {
		return false
	}
	requested := r.Request.Open(p.now) && r.Request.Switchover
	if !requested || !m.Ready() || !p.nodeReady(m) {
		return false
	}

	if _, ok := p.mayDisrupt(w, m, switchover); !ok {
		p.planAgainAt(r.Request.At.Add(state.RequestLimit))
		w.down = nil // the rest of the plan may start or remove members
		return false
	}
	p.propose(p.voluntaryStop(w, m, state.WhySwitchover, notExempt))
	return true
}

// returnsAsReplica reports whether a stopped replica will start again soon, with the same data, and can therefore stay listed. Any
// other stopped replica must leave the list, because an election waits for every listed replica.
func (p *planner) returnsAsReplica(w *setPlan, ordinal int) bool {
	m := p.view.Member(w.set.Meta.Namespace, w.set.Meta.Name, ordinal)
	if m == nil || !p.view.IsReplica(w.set, ordinal) {
		return false
	}
	leavesList := m.Desired == state.DesiredGone || m.Why == state.WhyRejoin
	return !leavesList && !m.StoppedForMove() && p.isFreeToStart(m)
}

// nextProtection returns Async if synchronous commit should be turned off, CatchingUp if it should be turned on, and otherwise "".
//
// A set whose definition allows it commits alone while it has no working replica, because its writes would otherwise wait. Synchronous
// commit returns only when a replica has nearly caught up, because every commit would otherwise wait for that replica's whole backlog.
func (p *planner) nextProtection(w *setPlan, r *state.Replication, primary *state.Member) state.Protection {
	running := func(m *state.Member) bool {
		isAboutToStop := !p.shutsDown(primary) && p.mustLeaveHost(m)
		runs := m.Desired == state.DesiredRun && !m.Ended()
		return p.view.IsReplica(w.set, m.Ordinal) && runs && !isAboutToStop
	}

	// Synchronous commit is turned off, where the set allows it, when no replica runs or none has streamed for too long.
	if r.Protection != state.Async {
		failover, aloneSince := w.set.Spec.Failover, r.Primary.AloneSince
		switch {
		case !failover.AllowsAsync(w.set.Replicas()):
			return ""
		case !slices.ContainsFunc(w.members, running):
			return state.Async
		case !aloneSince.IsZero() && p.reached(aloneSince.Add(failover.Wait())):
			return state.Async
		}
		return ""
	}

	// It is turned on again when a streaming replica has reached the primary's last reported position.
	own := primary.Report().Status
	recent := &state.CommitMark{Position: own.Position, History: own.History}
	if own.Replicas > 0 && slices.ContainsFunc(w.members, func(m *state.Member) bool {
		return running(m) && r.Streams(m) && recent.Reached(m.Report().Status)
	}) {
		return state.CatchingUp
	}
	return ""
}

// heal takes the next step for a running member other than the primary that does not replicate.
//
// Only a start runs rejoin, so heal stops a member that runs without being listed, is excluded, or is stuck. If rejoin has found that
// it cannot reuse the data, heal rebuilds the member, unless the member is incompatible with the primary.
func (p *planner) heal(w *setPlan, r *state.Replication, primary, m *state.Member) {
	report, standing := m.Report(), p.view.DutyOf(w.set, m).Standing
	unlisted := standing == state.MustRejoin || standing == state.HasDiverged
	hasRun := report.Process != "" || (m.Seen.Epoch == m.Epoch && m.Seen.Restarts > 0) // damaged files can end each start early
	runsWithoutRejoin := unlisted && hasRun && report.Rejoined != r.Term
	mustEndExclusion := r.Excludes(m.Ordinal) && !startingUp(m) // an exclusion lasts until its epoch has ended
	switch {
	case runsWithoutRejoin, mustEndExclusion, standing == state.IsListed && p.stuck(w, r, primary, m):
		p.propose(stop(w.set, m, state.WhyRejoin, 0))
	case p.isIncompatible(m):
		p.waitForVersions(w, primary, m)
	case standing == state.MustRejoin && report.NeedsRebuild && m.Move == nil:
		p.rebuild(w, m)
	}
}

// isIncompatible reports whether the versions keep m from replicating. See View.WhyIncompatible.
func (p *planner) isIncompatible(m *state.Member) bool {
	return p.view.WhyIncompatible(p.view.Set(m.Namespace, m.Set), m) != ""
}

// waitForVersions adds the wait of an incompatible member, with the ways out. It applies even while commits wait for a replica, because
// only a user can accept a copy that may differ from the primary.
func (p *planner) waitForVersions(w *setPlan, primary, m *state.Member) {
	name := spec.WithNamespace(m.Name(), m.Namespace)
	wayOut := "Upgrade node " + m.Node + " like node " + primary.Node + ", and restart the member. A drain of node " + m.Node + " does not wait"
	if isNewer := m.WhyCannotFollow(primary) == ""; isNewer {
		wayOut = "supd rebuilds the member once the primary runs the same series"
	}

	predicate := "keeps its data, but does not replicate"
	if m.Report().NeedsRebuild {
		predicate = "cannot reuse its data, and is not rebuilt automatically"
		wayOut += ". To copy the primary now, run: supctl rebuild " + name
	}
	p.wait(w.set, m.Name(), spec.ReasonVersionsDiffer, "%s: %s. %s", predicate, p.view.WhyIncompatible(w.set, m), wayOut)
}

// stuck reports whether a listed replica has not streamed for healAfter, so that a restart through rejoin is the best way to bring it
// back.
//
// While commits wait for a replica and none streams, that holds only for a replica whose server keeps crashing. Any other may
// reconnect at any moment, and may hold the only copy of the last commits if the primary fails.
func (p *planner) stuck(w *setPlan, r *state.Replication, primary, m *state.Member) bool {
	if r.Streams(m) || m.Ready() {
		return false
	}
	if r.Protection != state.Async && !slices.ContainsFunc(w.members, r.Streams) && !m.Seen.Crashing {
		return false
	}

	status := m.Report().Status
	if startingUp(m) || status.Findings.Syncing != "" { // a stop would make it start over
		return false
	}
	if status.Unobserved() { // it may well be streaming
		return false
	}

	// A restart cannot help an incompatible replica to stream. It restarts only once, to forget a position from an earlier primary,
	// which would keep every election from finishing.
	hasReceivedNothing := status.HasReceived && status.Received == 0
	if p.isIncompatible(m) && hasReceivedNothing {
		return false
	}

	x, _ := r.Replica(m.Ordinal)
	since := slices.MaxFunc([]time.Time{m.UnreadySince, m.RunningSince(), m.StartedSince(), x.Since, x.ProgressAt, primary.ReadySince}, time.Time.Compare)
	return p.reached(since.Add(healAfter))
}

// startingUp reports whether a process is running for the first time and has not passed its startup probe, for example
// during crash recovery. That probe has its own time limit.
func startingUp(m *state.Member) bool {
	return m.Seen.Epoch == m.Epoch && slices.ContainsFunc(m.Seen.Processes, func(p spec.ProcessStatus) bool {
		return p.PID != 0 && !p.Started && p.Restarts == 0
	})
}

// whyNoRebuild returns why a member whose data cannot be reused is not rebuilt automatically, or "".
//
// Each rebuild keeps the old volume, so a fault that repeats could fill the disk. The next rebuild therefore waits until a user has
// released that volume, or has decided about a rebuild that was cancelled. A major upgrade of the database needs one more rebuild, and
// gets it.
//
// The limit does not apply while the set lacks the replica that its commits need, because only a person could end that state. The copy
// itself keeps the disk's reserve. Each old volume then only delays the next rebuild, in case the fault repeats immediately.
func (p *planner) whyNoRebuild(w *setPlan, m *state.Member) string {
	why := p.whyCannotRebuild(w, m)
	last := m.LastMove
	if last == nil || !last.Move.Rebuild || w.set.Upgrade.Follows(last.At) {
		return why
	}

	limit, delay := "", rejoinInterval
	if last.Cancelled {
		limit = "its last rebuild was cancelled"
	}
	for vol := range p.view.SetVolumes(m.Namespace, m.Set) {
		if vol.Ordinal == m.Ordinal && vol.Phase == spec.VolumeAbandoned {
			limit = "it was rebuilt before, and its old volume " + vol.Name() + " has not been released"
			delay += rejoinInterval
		}
	}

	if p.lacksReplica(w) && p.reached(last.At.Add(delay)) {
		return why
	}
	return cmp.Or(limit, why)
}

// whyCannotRebuild returns why the member's node cannot give it new volumes now, or "".
func (p *planner) whyCannotRebuild(w *setPlan, m *state.Member) string {
	_, why := p.moveTarget(w, m, state.Move{To: m.Node, Rebuild: true})
	return why
}

// lacksReplica reports whether commits need a replica, and none works. They may still complete, because an inexact copy acknowledges them.
func (p *planner) lacksReplica(w *setPlan) bool {
	a := p.assess(w.set)
	isSynchronous := state.ReplicationOf(w.set).Protection != state.Async
	return a.Writes.Cause == state.CauseReplicas || (isSynchronous && len(a.Streaming) == 0)
}

// rebuild gives a member empty volumes on its node, so that it copies the primary again. If whyNoRebuild objects, it adds a wait
// instead.
func (p *planner) rebuild(w *setPlan, m *state.Member) {
	if why := p.whyNoRebuild(w, m); why != "" {
		p.wait(w.set, m.Name(), spec.ReasonNeedsRebuild, "cannot reuse its data, and is not rebuilt automatically: %s", why)
		return
	}
	p.beginRebuild(m)
}

func (p *planner) beginRebuild(m *state.Member) {
	p.propose(&state.BeginMove{
		Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal,
		Operation: p.uid(), To: m.Node, Rebuild: true, Limits: state.MoveLimits{MaxDowntime: rebuildDowntime},
	})
}

// rolesSettled is the gate that protects unready members during a change of primary, and for the failover delay from its beginning or
// end.
//
// Every replica is unready while it has no primary, and an unready member is normally exempt from the budget. Without this gate, a
// rollout or a drain would stop the very replicas that the election needs.
func (d *disruption) rolesSettled() *objection {
	r := state.ReplicationOf(d.setPlan.set)
	if r == nil || r.LastTerm == 0 || d.member.Ready() {
		return nil
	}

	last := d.planner.view.Member(d.member.Namespace, d.member.Set, r.Last)
	hasPrimary := r.Primary != nil && last != nil
	primaryIsStopping := hasPrimary && last.Stopping() && d.planner.nodeReady(last)
	if primaryIsStopping || !d.planner.reached(r.Since.Add(d.setPlan.set.Spec.Failover.Wait())) {
		return object()
	}
	if d.kind == restart && d.planner.onlyLacksPrimary(d.setPlan, d.member) {
		return object()
	}
	return nil
}

// onlyLacksPrimary reports whether m is a working replica that is unready only because the set has no healthy primary, or has had one
// for less than brokenAfter. A restart would not help such a replica, and could give a faulty revision to the last good one.
func (p *planner) onlyLacksPrimary(w *setPlan, m *state.Member) bool {
	passesProbes := m.Seen.Reason == spec.ReasonNotStreaming || m.Seen.Reason == spec.ReasonElecting
	if !passesProbes || !p.view.IsReplica(w.set, m.Ordinal) {
		return false
	}

	primary := p.view.PrimaryOf(w.set)
	if primary == nil || !p.confirmedReady(primary) {
		return true
	}
	backSince := spec.Later(primary.ReadySince, p.view.Node(primary.Node).Since)
	return !p.reached(backSince.Add(brokenAfter))
}

// hasSuccessor is the gate that keeps a primary running until a replica could take over. A stop without a successor would end all
// writes until the member is back.
//
// The gate does not apply to the only member of a set, or if a user has stopped the primary and accepted that other members are
// unhealthy. A primary that serves no clients only has to pass hasBetterSuccessor.
func (d *disruption) hasSuccessor() *objection {
	if !d.needsSuccessor() {
		return nil
	}
	if d.exemption != notExempt {
		return d.hasBetterSuccessor()
	}

	a := d.planner.assess(d.setPlan.set)
	why := cmp.Or(a.WhyNoSuccessor, d.setPlan.whyStatementIsAwaited(a))
	if why == "" {
		return nil
	}
	found := d.member.Report().Status.Findings
	if d.kind == restart && found.Weakened != "" && found.OutsideReplica() == "" { // the restart may be what corrects the setting
		why += ". To restart it without a switchover, run: supctl delete member " + spec.WithNamespace(d.member.Name(), d.member.Namespace)
	}
	return object(why)
}

// needsSuccessor reports whether the member is a primary that a replica has to replace. A user who stops it while accepting other members
// as unhealthy has waived that.
func (d *disruption) needsSuccessor() bool {
	waived := d.kind == stopOneMember && len(d.member.Stopped.Accepted) > 0
	return d.setPlan.set.IsPrimary(d.member) && !waived && len(d.setPlan.members) > 1
}

// handoverLosesNothing keeps a primary running while its replacement would lose something that replication does not carry, such as an
// edit of its access rules. A switchover is exempt, because its request is refused unless the user has confirmed that loss. A restart is
// exempt too, because it may be the repair, and the primary can keep its role instead (see restartsInRole).
func (d *disruption) handoverLosesNothing() *objection {
	if !d.needsSuccessor() {
		return nil
	}
	s := d.setPlan.set
	loss := d.planner.view.LossOfHandover(s, d.planner.assess(s), nil)
	if loss.What == "" {
		return nil
	}
	return object(loss.Advice(s))
}

// whyStatementIsAwaited returns why a planned change of primary should wait for a replica that is applying a long statement, or "".
// The old primary keeps serving during that wait, whereas writes would pause for the rest of the statement after its stop.
//
// That concerns every replica, because the successor's commits need another replica. One that is far behind does not count here, so
// that a single statement cannot hold up a rollout indefinitely.
func (w *setPlan) whyStatementIsAwaited(a state.Assessment) string {
	for _, m := range w.members {
		keepsUp := slices.Contains(a.Streaming, m.Name()) && !slices.Contains(a.Lagging, m.Name())
		if keepsUp && m.Report().Status.Findings.Notice == state.NoticeLongStatement {
			return "replica " + m.Name() + " is applying a long statement"
		}
	}
	return ""
}

// hasBetterSuccessor objects to the stop of an unready primary whose open sessions may still commit, while a replica has a fault too.
// The change of primary would end those sessions and gain nothing. A stop or restart that a user has requested is allowed anyway.
func (d *disruption) hasBetterSuccessor() *objection {
	requested := d.kind == stopOneMember || d.member.RestartUpTo >= d.member.Epoch
	why := d.planner.assess(d.setPlan.set).WhyNoneBetter
	if why == "" || requested || d.exemption != exemptUnready {
		return nil
	}
	return object(why + ". To stop it anyway, run: supctl delete member " + spec.WithNamespace(d.member.Name(), d.member.Namespace))
}
