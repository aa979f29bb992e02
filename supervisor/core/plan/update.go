package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// brokenAfter is how long a member that used to be healthy must be unready before a rollout may replace it out of turn. A member that
// fails its probe only briefly recovers within that time. The delay never allows a step that the rule in rule.go forbids.
const brokenAfter = 10 * time.Second

// update plans the next steps of a rollout. It restarts the members that have an old revision or are due for a restart, from the
// highest ordinal down. The budget limits how many are down at the same time, and every unavailable member counts against it, so that a
// bad revision cannot take down the whole set. A member whose new revision differs only in probes or reloaded files is updated without
// a restart.
func (p *planner) update(w *setPlan) {
	isRecreate := w.set.Spec.UpdateStrategy.Type == spec.Recreate
	var due []*state.Member
	for _, m := range slices.Backward(w.members) {
		// A member that is about to be removed is updated only if its removal needs that, or if Recreate must end its revision.
		mustBeRecreated := isRecreate && w.set.Behind(m)
		takesPart := w.set.Departure(m).Stays() || p.holdsUpRemoval(w, m) || mustBeRecreated
		runsOnItsNode := meantToRun(m) && !w.moving[m.Ordinal]
		if takesPart && runsOnItsNode && p.due(w, m) {
			due = append(due, m)
		}
	}
	for _, step := range p.view.FailedSteps(w.set) {
		due = p.halt(w, step, due)
	}
	if len(due) == 0 {
		p.waitFailedDownload(w)
		return
	}

	if w.set.Paused != nil {
		p.waitBecause(w.set, w.set.Meta.Name, spec.ReasonPaused,
			"the rollout is paused %s, with %s still to be updated. To resume it, run: supctl rollout resume %s",
			w.set.Paused.Sentence(), names(due), w.named())
		return
	}

	if isRecreate && slices.ContainsFunc(due, w.set.Behind) {
		p.recreate(w, due)
		return
	}
	p.countUnproven(w)
	w.rollout = p.orderForLimits(w, roleLast(w.set, p.undoFirst(w, due)))
	for _, m := range w.rollout {
		switch revision := p.inPlaceRevision(w, m); {
		case p.draining(m): // the drain stops it, and its next start has the desired revision
		case revision != "":
			p.follow(w, m, revision)
		default:
			p.restart(w, m)
		}
		if p.isAboutToBeRepaired(w, m) {
			return
		}
	}
}

// isAboutToBeRepaired applies to a repair, which is a change that was made while no member served, and which reaches one member at a
// time. It reports whether m will get that change as soon as it has been unready for brokenAfter. The members after m then wait for it.
// Otherwise the member that had failed first would get the change first, instead of the one with the highest ordinal.
func (p *planner) isAboutToBeRepaired(w *setPlan, m *state.Member) bool {
	needsRepair := w.set.Repair && !m.Ready() && w.set.Outdated(m)
	if !needsRepair || !p.nodeReady(m) || p.draining(m) {
		return false
	}
	if !p.trialsOf(w).isRepair { // Set.Repair can lag behind a member that serves again
		return false
	}

	mayStillRecover := !p.mayReplace(w, m) && !p.reached(m.UnreadySince.Add(brokenAfter))
	return mayStillRecover && p.hasRoomForTrial(w, m)
}

// orderForLimits adjusts the order of a restart that lowers one of a database's limits, such as max_connections. The primary normally
// restarts last, but a replica cannot run with lower limits than its primary, so the primary has to go first. Only the replicas that
// must raise another limit at the same time still precede it (see raisesLimits).
func (p *planner) orderForLimits(w *setPlan, order []*state.Member) []*state.Member {
	replicas, primary := order[:len(order)-1], order[len(order)-1]
	if !w.set.RestartsInRole(primary) {
		return order
	}

	var before, after []*state.Member
	for _, m := range replicas {
		if p.raisesLimits(w, m) {
			before = append(before, m)
		} else {
			after = append(after, m)
		}
	}
	return slices.Concat(before, []*state.Member{primary}, after)
}

// restart proposes the stop of m for a rollout or a requested restart, if the gates allow it. A later plan starts m again, as it does
// any member that is down.
func (p *planner) restart(w *setPlan, m *state.Member) {
	exemption, ok := p.mayDisrupt(w, m, restart)
	if !ok {
		return
	}
	c := p.voluntaryStop(w, m, p.whyStop(w, m), exemption)
	if exemption == exemptFlapping { // m may be ready at this moment, so Apply must not require it to be unready
		c.Budget, c.Flapping = 0, true
	}
	if c.Why == state.WhyRollout {
		p.countTrial(w, m, w.set.NextRevision(m))
	}
	p.propose(c)
}

// follow updates a running member without a restart, if the gates allow it. revision either differs from m's own only in probes and
// reloaded files, or is m's own, for a plain reload. The update uses the budget like a restart, because wrong probes or files can make
// the member unready or kill it.
func (p *planner) follow(w *setPlan, m *state.Member, revision string) {
	if exemption, ok := p.mayDisrupt(w, m, updateInPlace); ok {
		p.countTrial(w, m, revision)
		p.propose(&state.FollowRevision{
			Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Revision: revision,
			Budget: w.spendBudget(m, exemption), UnreadyBudget: p.unreadyBudget(w, m), Excused: w.excused,
			IfEpoch: m.Epoch, IfGeneration: m.Generation, IfSet: w.set.Meta.Generation, IfUnreadySince: m.UnreadySince,
		})
	}
}

// recreate implements the Recreate strategy, under which two revisions never run side by side. It stops all members of an old revision
// together, including leaving members whose scale-down cannot continue without the new revision.
//
// No member is stopped until every serving member may be stopped. Otherwise the stopped members would stay down for as long as one of
// the others refuses. Members that only need a restart are left for later, and then restart within the budget.
func (p *planner) recreate(w *setPlan, due []*state.Member) {
	old := slices.DeleteFunc(due, func(m *state.Member) bool { return !w.set.Behind(m) })
	if w.shrinks || p.scaleDownContinues(w) { // a scale-down goes first, because its leave hooks need the other members running
		for _, m := range old {
			if w.set.Departure(m).Stays() {
				p.wait(w.set, m.Name(), spec.ReasonRecreate, "will be stopped together with all other members once the scale-down has finished")
			}
		}
		return
	}

	serving := slices.DeleteFunc(slices.Clone(old), func(m *state.Member) bool { return !m.Ready() || !p.nodeReady(m) })
	if !p.mayDisruptAll(w, serving, recreateSet) {
		return
	}
	for _, m := range old {
		if _, ok := p.mayDisrupt(w, m, recreateMember); ok {
			p.propose(p.stop(w, m, p.whyStop(w, m), 0))
		}
	}
}

// due reports whether a rollout still has work to do on m: a reload, a new revision, or a restart, which includes the restart of a
// member that a reload has broken. It does not say whether m's turn has come.
func (p *planner) due(w *setPlan, m *state.Member) bool {
	return m.ReloadDue() || p.dueForRevisionOrRestart(w, m) || p.brokenByReload(w, m)
}

// dueForRevisionOrRestart reports whether a rollout has to restart m or give it another revision. It ignores plain reloads.
//
// With OnDelete, and below the partition, the user controls when a member gets a new template, so the rollout normally leaves it alone.
// There are two exceptions, in which the set would otherwise stay stuck until an operator steps in. A broken member that has never
// worked with its revision is replaced. With OnDelete, so is a leaving member whose removal needs the new revision's onLeave hook.
func (p *planner) dueForRevisionOrRestart(w *setPlan, m *state.Member) bool {
	isOnDelete := w.set.Spec.UpdateStrategy.Type == spec.OnDelete
	switch {
	case w.set.RestartDue(m):
		return true
	case w.set.Follows(m) && !isOnDelete: // the new revision needs no restart
		return true
	case isOnDelete && w.set.Outdated(m) && p.needsNewerHook(w, m):
		return true
	case isOnDelete || !w.set.Behind(m): // m is left to the user, or already has its revision
		hasBadRevision := w.set.Outdated(m) && neverHealthy(m)
		needsReplacement := hasBadRevision && (m.Flapping() || p.mayReplace(w, m))
		return needsReplacement && p.skipsBudget(w, m)
	}
	return true
}

func names(members []*state.Member) string {
	return strings.Join(xslices.Map(members, (*state.Member).Name), ", ")
}

// neverHealthy reports whether m has never worked since its latest start: it has not been available, or it has kept crashing since its
// first minute. The second test is needed because an application in a crash loop can be ready for moments.
func neverHealthy(m *state.Member) bool { return !m.WasAvailable || m.Seen.ExitedEarly }

// mayReplace reports whether m is unready and is not expected to recover, so that a rollout may restart it out of turn. A member that
// has never worked or keeps crashing qualifies immediately. One that used to work first gets brokenAfter to recover, because a restart
// would turn a brief failure of its probe into a longer outage.
func (p *planner) mayReplace(w *setPlan, m *state.Member) bool {
	if m.Ready() {
		return false // m only needs time to become available
	}
	if neverHealthy(m) || m.Seen.Dying() {
		return true
	}

	// Behind a new firewall, all members of a database look broken, but the primary still commits over the connections that are
	// already open. A restarted member could not open them again.
	if m.Seen.Reason == spec.ReasonAddressUnreachable && w.set.Spec.Failover != nil && p.assess(w.set).WhyNoneBetter != "" {
		return false
	}
	return p.reached(m.UnreadySince.Add(brokenAfter))
}

// down returns the ordinals that count against the budget. Rollouts, drains and moves share that one budget, and the cause of an outage
// does not matter, because the application's quorum depends only on how many members are missing. These ordinals count:
//   - those that this plan starts for the first time,
//   - those that have yet to start again on their data (see countAbsent),
//   - the members that usesBudget counts, such as unavailable ones,
//   - removed members that the application may still list, until their leave hooks have succeeded.
func (p *planner) down(w *setPlan) map[int]bool {
	down := maps.Clone(w.begun)
	for _, ordinal := range w.absent {
		down[ordinal] = true
	}
	for _, m := range w.members {
		if p.usesBudget(w, m) {
			down[m.Ordinal] = true
		}
	}
	for _, leaver := range w.set.Gone {
		if p.view.CountsAfterRemoval(w.set, leaver) {
			down[leaver.Ordinal] = true
		}
	}
	return down
}

// usesBudget reports whether m counts as down when the planner decides whether another member may be stopped. That includes members
// that look ready but cannot be relied on, because stopping another one could then end the quorum: the application may be about to drop
// m, m has just crashed, its node has not confirmed its status, or its latest change is still on trial.
func (p *planner) usesBudget(w *setPlan, m *state.Member) bool {
	switch departure := w.set.Departure(m); {
	case w.mayDropOut(m, departure):
		return true
	case departure.IsFinal():
		return p.view.CountsDuringRemoval(w.set, m)
	case m.Epoch == 0: // a member that has never started lowers the budget instead (see allowance)
		return false
	}

	isReliable := p.available(w, m) && m.Seen.Steady && p.unconfirmed(m) == ""
	return !isReliable || m.Unproven() || p.isUntried(w, m)
}

// mayDropOut reports whether the application may drop m from its member list at any moment, even though m is healthy. That is so once m's
// onLeave hook has begun, and also if this plan begins m's removal, which the log does not show yet.
func (w *setPlan) mayDropOut(m *state.Member, departure state.Departure) bool {
	return m == w.going || departure.MayDropOut()
}

// downInPlan returns the ordinals that count against the budget, including the members that this plan has stopped so far. All steps of
// a plan share the returned map, so that a drain and a rollout cannot both spend the same part of the budget.
func (p *planner) downInPlan(w *setPlan) map[int]bool {
	if w.down == nil {
		w.down = p.down(w)
	}
	return w.down
}

// countUnproven counts the members that a rollout has already handled as down until they have passed their trials. The next restart
// therefore waits for them, and an application that crashes soon after its start cannot reach all members.
func (p *planner) countUnproven(w *setPlan) {
	down := p.downInPlan(w)
	for _, m := range w.members {
		if !m.BeingRemoved() && p.onTrial(w, m) && !p.proven(w, m) {
			down[m.Ordinal] = true
		}
	}
}

// onTrial reports whether a rollout has nothing more to do on m, so that m has to pass its trial before the rollout continues. That
// also covers members that stay on an older revision, for example below the partition.
func (p *planner) onTrial(w *setPlan, m *state.Member) bool {
	if w.set.FailedReload != nil { // the failure has halted all updates, so only a restart can still be waiting for m
		return m.Epoch != 0 && !w.set.RestartDue(m) && !p.brokenByReload(w, m)
	}
	return m.Epoch != 0 && !p.due(w, m)
}

// firstDown finds the cause to show in the wait of a member that the budget delays. It returns the first other member that counts
// against the budget, if there is one, and a clause that says why it counts. It skips members that the disruption may ignore, because
// their recovery would not end the wait.
func (p *planner) firstDown(w *setPlan, waiting *state.Member) (name, why string) {
	if w.placing {
		return "", "new members must be assigned to nodes first"
	}
	for _, leaver := range w.set.Gone {
		if p.view.CountsAfterRemoval(w.set, leaver) && !slices.Contains(w.excused, leaver.Ordinal) {
			name := spec.MemberName(w.set.Meta.Name, leaver.Ordinal)
			return name, name + ": " + p.whyStillCounted(w, leaver)
		}
	}
	for _, m := range w.members {
		if m != waiting && w.mayDropOut(m, w.set.Departure(m)) {
			return m.Name(), m.Name() + ": the member is being removed"
		}
		if m != waiting && w.down[m.Ordinal] && !slices.Contains(w.excused, m.Ordinal) {
			return m.Name(), p.why(w, m)
		}
	}
	if len(w.absent) > 0 {
		name := spec.MemberName(w.set.Meta.Name, w.absent[0])
		return name, name + ": the member has not returned to its volumes yet"
	}
	return "", "no member is currently unavailable"
}

// describeBudget returns the condition under which one more member may be stopped, for the wait of a member that the budget delays. If
// members that have never started lower the budget, it says so, because the number then differs from the configured maxUnavailable.
func (w *setPlan) describeBudget() string {
	condition := "all other members are available"
	if w.allowance() > 1 {
		condition = fmt.Sprintf("fewer than %d members are unavailable", w.allowance())
	}
	if w.allowance() < MaxUnavailable(w.set) {
		condition += ", because members that have never started do not count toward maxUnavailable"
	}
	return condition
}

// raisesLimits applies to a change that lowers one limit of a database and raises another. A replica cannot run with lower limits than
// its primary, so neither could restart first with all the new settings. raisesLimits reports whether m is a replica that therefore
// restarts twice: before the primary to raise its limits, and after the primary to lower them.
func (p *planner) raisesLimits(w *setPlan, m *state.Member) bool {
	primary := p.view.PrimaryOf(w.set)
	precedesPrimary := primary != nil && m != primary && w.set.RestartsInRole(primary)
	return precedesPrimary && m.HasOtherPendingSettings() && p.view.Supports(state.Corrections)
}

// whyStop returns the reason to record when a rollout stops m. The reason decides what m's next start does (see startsUpdated). In
// particular, a failing member that is due for a restart but may not get the new revision yet is stopped as a plain restart, so that a
// restart does not spread an untested revision.
func (p *planner) whyStop(w *setPlan, m *state.Member) state.StopReason {
	switch {
	case w.set.RestartDue(m) && p.mustKeepRevision(w, m):
		return state.WhyRestart
	case w.set.Outdated(m):
		return state.WhyRollout
	case p.raisesLimits(w, m):
		return state.WhyRaiseLimits
	case w.set.RestartsInRole(m):
		return state.WhyLowerLimits
	}
	return state.WhyRestart
}

// MaxUnavailable returns the budget that a set's definition configures. A percentage is rounded down, so that 50% of three members
// leaves a majority running. The result is at least one, because no rollout could proceed otherwise.
func MaxUnavailable(s *state.Set) int {
	r := s.Spec.UpdateStrategy.RollingUpdate
	if r == nil || r.MaxUnavailable == "" {
		return 1
	}
	n, err := r.MaxUnavailable.OfRoundedDown(s.Replicas())
	if err != nil || n < 1 {
		return 1
	}
	return n
}

// allowance returns how many members may be down at the same time. It is MaxUnavailable less one for each desired member that has never
// started, and at least one. Those members are not part of the application's quorum yet. For example, a set that is growing from three
// members to five still has only three voters, and stopping the two that a budget for five allows would end its quorum.
func (w *setPlan) allowance() int { return max(MaxUnavailable(w.set)-w.unstarted, 1) }

// Allowance returns how many members of a set may be unavailable now.
func Allowance(v *state.View, s *state.Set) int {
	w := newSetPlan(s, v.SetMembers(s.Meta.Namespace, s.Meta.Name), nil)
	(&planner{view: v}).countAbsent(w)
	return w.allowance()
}
