package plan

import (
	"cmp"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// restartDown starts the members that have run before and are now down, for example after a reboot or a stop for a rollout. Unlike first
// starts, these starts have no order and wait for no other member, because the other members may need this one for their quorum.
// Surplus members whose removal has not begun are started too, because a scale-down needs all members healthy.
//
// A member that cannot start gets a wait that says why.
func (p *planner) restartDown(w *setPlan) {
	// Recreate delays all starts until the old revision has stopped, so that two revisions never run together. If Recreate is stuck,
	// that could last indefinitely, so the members then start with the revisions that they had.
	isRecreating := p.recreating(w)
	hold := isRecreating
	if (hold && p.recreateHeldUp(w)) || p.recreateAwaitsArtifacts(w, hold) {
		w, hold = w.asPaused(), false
	}

	afterStop := p.lastIsStopping(w)
	cold := !hold && p.needsColdStart(w)
	if cold {
		p.startCold(w)
	} else {
		p.releaseHeld(w)
	}

	for _, m := range w.members {
		ranAndIsDown := m.Epoch != 0 && m.MayStart()
		if !ranAndIsDown || m.BeingRemoved() || w.moving[m.Ordinal] {
			continue
		}
		switch {
		case m.StoppedForMove(): // endCopies has added its wait
		case m.Stopped != nil:
			p.waitStarted(w, m)
		case cold: // startCold has added its wait
		case afterStop: // the member that is stopping has a wait
		case hold, isRecreating && !w.runsRevisionOf(m):
			p.wait(w.set, m.Name(), spec.ReasonRecreate, "will start once all members have stopped")
		case p.yields(w, m): // the election has a wait
		case p.draining(m): // drain handles it
		case !p.nodeReady(m):
			p.wait(w.set, m.Name(), spec.ReasonNodeLost, "is waiting for its node %s to become reachable again", m.Node)
		case p.shutsDown(m):
			p.wait(w.set, m.Name(), spec.ReasonStopping, "will start when node %s has returned from its shutdown", m.Node)
		default:
			if c := p.startOf(w, m); c != nil {
				p.propose(c)
			}
		}
	}

	// Explain the members that cannot be repaired because they may still be running.
	for _, m := range w.wanted {
		if w.moving[m.Ordinal] {
			continue
		}
		if meantToRun(m) && !p.nodeReady(m) {
			p.waitNode(w, m)
		}
		if m.Desired == state.DesiredStop && !m.Down() {
			p.waitGone(w, m)
		}
	}
}

// recreating reports whether a set with the Recreate strategy may still have a running member of an old revision. No member may start
// with the new revision until then. A leaving member on a lost node does not count once a user has accepted its loss, because its stop
// may never be confirmed.
func (p *planner) recreating(w *setPlan) bool {
	if w.set.Spec.UpdateStrategy.Type != spec.Recreate || w.set.Paused != nil {
		return false
	}
	return slices.ContainsFunc(w.members, func(m *state.Member) bool {
		mayBeRunning := m.Epoch != 0 && !m.MayStart() && !m.Down()
		return mayBeRunning && w.set.Behind(m) && !p.isWrittenOff(w, m)
	})
}

// recreateHeldUp reports whether the Recreate strategy cannot begin to stop the old revision. Either a scale-down goes first, or a
// ready member of that revision is unconfirmed, refuses through its mayStop probe, or would find no node for its next start. That can
// last indefinitely, so repair then restarts the members that go down with the revisions that they had, instead of leaving them down.
func (p *planner) recreateHeldUp(w *setPlan) bool {
	everyMember := func(*state.Member) bool { return true }
	return p.scaleDownContinues(w) || slices.ContainsFunc(w.members, func(m *state.Member) bool {
		servesOldRevision := m.Ready() && w.set.Behind(m) && p.nodeReady(m)
		if !servesOldRevision {
			return false
		}
		return p.unconfirmed(m) != "" || p.refusesStop(w, m) || p.whyNoPlace(w, m, everyMember) != ""
	})
}

// runsRevisionOf reports whether some member may be running with m's revision, or with one that differs from it only in what needs no
// restart. Recreate forbids two revisions side by side, so m may restart with its own revision only in that case.
func (w *setPlan) runsRevisionOf(m *state.Member) bool {
	return slices.ContainsFunc(w.members, func(other *state.Member) bool { return other.MayRun() && spec.SameStart(other.Revision, m.Revision) })
}

// asPaused returns a copy of w in which the rollout is paused, so that members keep their revisions when they start.
func (w *setPlan) asPaused() *setPlan {
	set, paused := *w.set, *w
	set.Paused, paused.set = new(state.Request), &set
	return &paused
}

// startOf returns the command that starts m, with its revision, address and ports. If something that the start needs is unavailable,
// such as a volume, an address or a port, it adds a wait and returns nil.
func (p *planner) startOf(w *setPlan, m *state.Member) *state.StartMember {
	if p.keepsRevision(w, m) {
		w = w.asPaused()
	}
	if revision, why := p.unbound(w, m); why != "" {
		p.wait(w.set, m.Name(), spec.ReasonVolumeDropped, "cannot be started with revision %s: %s", revision, why)
		return nil
	}

	if why := p.view.DataLeftOut(w.set); why != "" && w.set.Wants(m.Ordinal) {
		p.waitBecause(w.set, m.Name(), spec.ReasonSecondCluster, "%s", why)
		return nil
	}

	if p.lacksAddress(w, m) {
		return nil
	}
	ports, taken := p.nextPorts(w, m)
	if taken != "" {
		p.waitBecause(w.set, m.Name(), spec.ReasonPortTaken, "%s", taken)
		return nil
	}
	if p.waitsForVacated(w, m, ports) {
		return nil
	}

	n := p.view.Node(m.Node)
	c := &state.StartMember{
		Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Revision: w.set.NextRevision(m),
		Bootstrap: p.bootstraps(w, m), IfEpoch: m.Epoch, IfGeneration: m.Generation,
		Fence: w.set.Spec.OnNodeLoss == spec.Fence && n != nil && n.Fences, Ports: ports, IP: p.newAddress(w, m),
		StopPending: w.set.Stopped != nil,
	}
	if p.countTrial(w, m, c.Revision) { // the limit on trials was checked for this definition, so a newer one must cancel the start
		c.IfSet = w.set.Meta.Generation
	}
	return c
}

// unbound checks whether m's next revision needs a volume that is gone. That happens when a volume was removed from the definition and
// released, and m then returns to an older revision. It returns the revision's name and a clause for the wait. why is "" if the
// revision has all its volumes.
func (p *planner) unbound(w *setPlan, m *state.Member) (revision, why string) {
	name, phase := p.view.Unbound(w.set, m, w.set.NextRevision(m))
	if name == "" {
		return "", ""
	}
	why = "the revision needs volume " + name + ", which was removed from the definition and is now " + cmp.Or(phase, "deleted")
	return spec.RevisionName(m.Set, w.set.NextRevision(m)), why
}

// bootstraps reports whether m's start is the one that creates the application's cluster, while all other members join it. Two such
// starts would create two clusters, so only one ordinal qualifies, and only while no other member may be running. That ordinal is the
// lowest one that has data, because an empty member must join the existing data instead of replacing it. If no member has data, it is
// the lowest of all.
//
// In a formed set with a position hook, startCold chooses the member instead, once any member has run.
func (p *planner) bootstraps(w *setPlan, m *state.Member) bool {
	if w.first == nil {
		w.first = new(p.lowestWithData(w))
	}
	if m.Ordinal != *w.first {
		return false
	}

	if p.view.ReportsPositions(w.set) && slices.ContainsFunc(w.members, func(o *state.Member) bool { return o.Epoch != 0 }) {
		return false
	}
	return !slices.ContainsFunc(w.members, func(other *state.Member) bool {
		removed := other.Desired == state.DesiredGone && other.Down()
		mayBeRunning := other.Epoch != 0 && !other.MayStart() && !removed
		return other.Ordinal != m.Ordinal && mayBeRunning
	})
}

// lowestWithData returns the lowest desired ordinal that has data, or else the lowest of all. A member that has begun to join does not
// count until it has run and the others have returned, because its volumes may still be empty.
func (p *planner) lowestWithData(w *setPlan) int {
	ordinals := slices.Clone(w.returning)
	for _, m := range w.wanted {
		mayBeEmpty := p.view.StillJoins(m, m.Revision) || (m.Joining && len(w.returning) > 0)
		if p.view.HasPosition(w.set, m) && !mayBeEmpty {
			ordinals = append(ordinals, m.Ordinal)
			break
		}
	}

	if len(ordinals) == 0 {
		return w.set.Start()
	}
	return slices.Min(ordinals)
}

// countAbsent finds the desired ordinals that have not started yet, but whose data comes from an undelete, a restore or an earlier set
// of the same name. Their records are new, but the application still lists them as members. They must therefore count as unavailable
// members that use the budget, and not as new members that have yet to join.
func (p *planner) countAbsent(w *setPlan) {
	if w.unstarted == 0 {
		return
	}

	w.returning = p.returningOrdinals(w)
	w.absent = slices.Concat(w.returning, p.inheritedOrdinals(w))
	slices.Sort(w.absent)
	w.absent = slices.Compact(w.absent)
	w.unstarted -= len(w.absent)
}

// returningOrdinals returns, in order, the desired ordinals that have not started since an undelete or a restore.
func (p *planner) returningOrdinals(w *setPlan) (ordinals []int) {
	if !w.hasAll {
		ordinals = p.view.AwaitedReturns(w.set)
	}
	for _, m := range w.wanted {
		if p.view.IsReturning(m) {
			ordinals = append(ordinals, m.Ordinal)
		}
	}
	slices.Sort(ordinals)
	return ordinals
}

// inheritedOrdinals returns the desired ordinals of a recreated set that have yet to start on their retained volumes. Once a set has
// formed, such volumes come from a scale-down instead, so the application no longer lists their ordinals.
func (p *planner) inheritedOrdinals(w *setPlan) (ordinals []int) {
	if w.set.Formed {
		return nil
	}
	if !w.hasAll {
		ordinals = p.view.UnplacedWithData(w.set)
	}
	for _, m := range w.wanted {
		if m.Epoch == 0 && m.VolumesState == state.VolumesReturned {
			ordinals = append(ordinals, m.Ordinal)
		}
	}
	return ordinals
}

// startNew starts the members that have never run. Unless podManagementPolicy is Parallel, they start one at a time from the lowest
// ordinal up, and each waits for the lower ones, so that it finds a working cluster to join.
//
// Members that return with their data after an undelete or a restore start in any order. The lower ones may need the higher ones for
// their quorum, and would otherwise never become available.
func (p *planner) startNew(w *setPlan) {
	// A set with failover needs no order here, because the nodes of its replicas wait for the primary.
	ordered := w.set.Spec.PodManagementPolicy != spec.Parallel && w.set.Spec.Failover == nil
	allNodes := w.firstStartsAwaitAllNodes()

	for _, ordinal := range w.returning {
		m := w.member(ordinal)
		if m == nil || m.Desired != state.DesiredReserved {
			continue
		}
		isInColdStart := p.hasRun(w, m) && p.needsColdStart(w) // startCold first asks for its position
		if !isInColdStart {
			p.startFirst(w, m, allNodes)
		}
	}

	for o := w.set.Start(); w.set.Wants(o); o = w.after(o) {
		m := w.member(o)
		if m == nil {
			if ordered && p.volumesApart(w.set, o) == nil {
				return // reserve has added its wait
			}
			continue // either there is no order, or the ordinal waits for an operator's choice of volumes, which blocks no other member
		}
		if m.Epoch != 0 || m.Desired != state.DesiredReserved || w.isReturning(m) {
			continue
		}
		if p.passedOver(w, m) {
			p.waitStarted(w, m)
			continue
		}

		if ordered {
			if lower := p.waitsForLower(w, o); lower != nil {
				p.waitOn(w.set, m.Name(), lower.Name(), spec.ReasonOrder,
					"is waiting for %s to %s (%s)", lower.Name(), orderCondition(w.set), p.why(w, lower))
				return
			}
		}
		p.startFirst(w, m, allNodes)
		if ordered {
			return
		}
	}
}

func (w *setPlan) isReturning(m *state.Member) bool {
	_, found := slices.BinarySearch(w.returning, m.Ordinal)
	return found
}

// startFirst proposes the first start of a member that is assigned to a node, or adds a wait that says why it cannot start yet. The
// first start ties a member to its node and its volumes, whereas an unstarted member can still be assigned elsewhere. So the start
// waits while there is any doubt about the node, and while an operator has yet to decide about existing data. allNodes is the result of
// firstStartsAwaitAllNodes.
func (p *planner) startFirst(w *setPlan, m *state.Member, allNodes bool) {
	isNew, leaver := !w.isReturning(m), cmp.Or(w.runnersOfOnLeave()...)

	switch {
	case m.Stopped != nil:
		p.waitStarted(w, m)
	case w.moving[m.Ordinal]: // moveReservations has proposed another node, or added a wait
	case !p.nodeReady(m):
		p.wait(w.set, m.Name(), spec.ReasonNodeLost, "is waiting for its node %s to become reachable again", m.Node)
	case p.draining(m):
		p.wait(w.set, m.Name(), spec.ReasonDrained,
			"cannot start while node %s is being drained. To end the drain, run: supctl node uncordon %s", m.Node, m.Node)
	case p.silent(m): // a start ties it to its node, which may be dead
		p.waitBecause(w.set, m.Name(), spec.ReasonNodeSilent, "its node %s has not responded in the last second", m.Node)
	case p.unsettled(m) || p.factsOf(m.Node).impaired: // the node may never be able to start it
		p.wait(w.set, m.Name(), spec.ReasonNotReported, "is waiting for node %s to report the status of its members", m.Node)
	case p.afterLeavePending(w.set, m.Ordinal): // the hook would remove the new member, which has the same name
		p.wait(w.set, m.Name(), spec.ReasonAfterLeaveWaits, "is waiting for the afterLeave hook to succeed, because this member was removed earlier")
	case len(p.view.FoundFor(w.set, m.Ordinal)) > 0:
		p.wait(w.set, m.Name(), spec.VolumeFound, "%s", foundMessage(p.view.FoundFor(w.set, m.Ordinal)))
	case p.view.AbandonedVolume(w.set, m) != "": // moveReservations has proposed a new volume, or added a wait
	case p.awaitsArtifacts(w, m, allNodes): // it has added the wait
	case p.recreating(w):
		p.wait(w.set, m.Name(), spec.ReasonRecreate, "will start once all members of the previous revision have stopped")
	case isNew && leaver != nil: // the new member might take over the data that the hook is giving away
		p.waitOn(w.set, m.Name(), leaver.Name(), spec.ReasonHookRunning, "will start once the onLeave hook of %s has finished", leaver.Name())
	case isNew && !p.mayJoin(w, m):
		p.waitForTrial(w, m)
	default:
		if c := p.startOf(w, m); c != nil {
			p.propose(c)
			w.begun[m.Ordinal] = true
		}
	}
}

// runnersOfOnLeave returns the members that are running their onLeave hooks.
func (w *setPlan) runnersOfOnLeave() []*state.Member {
	runsHook := func(m *state.Member) bool { return w.set.Departure(m).RunsHook() }
	return slices.Concat(xslices.Filter(w.recalled, runsHook), xslices.Filter(w.leaving, runsHook))
}

// passedOver reports whether the higher ordinals of an ordered set start without waiting for m. The situation is that a user had
// stopped m, and the set was then deleted and undeleted, so that all members have new records. m stays stopped. The others ran without
// it before the deletion, and would otherwise wait for it indefinitely.
//
// The exception is the first member of a set with a position hook, without which no member would bootstrap.
func (p *planner) passedOver(w *setPlan, m *state.Member) bool {
	stoppedBeforeUndelete := m.Epoch == 0 && m.Stopped != nil && m.Stopped.Kept
	if !stoppedBeforeUndelete || !w.set.Formed {
		return false
	}
	return m.Ordinal != w.set.Start() || !p.view.ReportsPositions(w.set)
}

func orderCondition(s *state.Set) string {
	if s.Spec.PodManagementPolicy == spec.OrderedStarted {
		return "start"
	}
	return "become available"
}

// waitsForLower returns the lowest member that delays the first start of ordinal in an ordered set, or nil. With OrderedReady, every
// lower member must be available. With OrderedStarted, it must only have started, which suits applications that cannot become ready
// without their peers.
func (p *planner) waitsForLower(w *setPlan, ordinal int) *state.Member {
	for _, m := range w.wanted {
		if m.Ordinal >= ordinal {
			break
		}
		if p.passedOver(w, m) {
			continue
		}
		if w.set.Spec.PodManagementPolicy == spec.OrderedStarted {
			if !p.started(m) {
				return m
			}
		} else if !p.available(w, m) {
			return m
		}
	}
	return nil
}

// started reports whether m is running and has finished starting, even if it is not ready. A startup probe decides that if m has one.
// Without one, a process counts as started as soon as it is launched, so m must also be ready or have run for a second.
func (p *planner) started(m *state.Member) bool {
	isReportedStarted := m.Seen.Epoch == m.Epoch && m.Seen.Started
	if m.Desired != state.DesiredRun || !isReportedStarted || !p.nodeReady(m) {
		return false
	}
	if p.hasStartup(m) || m.Seen.Ready {
		return true
	}

	at := m.StartedSince()
	if at.IsZero() {
		at = m.RunningSince()
	}
	at = at.Add(time.Second)
	if p.now.Before(at) {
		p.planAgainAt(at)
		return false
	}
	return m.Seen.Phase == spec.MemberRunning
}

func (p *planner) hasStartup(m *state.Member) bool {
	r := p.view.Revision(m.Namespace, m.Set, m.Revision)
	return r != nil && slices.ContainsFunc(r.Template.Processes, func(proc spec.Process) bool { return proc.Startup != nil })
}
