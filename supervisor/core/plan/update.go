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

// brokenAfter is how long a previously healthy member must be unavailable before a rollout may replace it out of
// turn. It only delays a step that the rule allows.
const brokenAfter = 10 * time.Second

// update restarts members that run an old revision or were asked to restart. It goes from the highest down, within the
// budget, in which every unavailable member counts. A member whose revision differs only in probes or reloaded files is
// updated without a restart.
func (p *planner) update(w *setPlan) {
	isRecreate := w.set.Spec.UpdateStrategy.Type == spec.Recreate
	var due []*state.Member
	for _, m := range slices.Backward(w.members) {
		takesPart := w.set.Departure(m).Stays() || p.holdsUpRemoval(w, m) || (isRecreate && w.set.Behind(m))
		if takesPart && meantToRun(m) && !w.moving[m.Ordinal] && p.due(w, m) {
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

// isAboutToBeRepaired reports whether m gets a repair as soon as it has had its moment to recover. The members after it wait for that,
// so that the order of a repair does not depend on which member failed first.
func (p *planner) isAboutToBeRepaired(w *setPlan, m *state.Member) bool {
	if !w.set.Repair || m.Ready() || !w.set.Outdated(m) || !p.nodeReady(m) || p.draining(m) {
		return false
	}
	return p.trialsOf(w).isRepair && !p.mayReplace(w, m) && !p.reached(m.UnreadySince.Add(brokenAfter)) && p.hasRoomForTrial(w, m)
}

// orderForLimits moves a primary that lowers a limit from the end of a rollout to its front, because no replica can have lower
// limits than its primary. Only the replicas that must first raise another limit precede it.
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

func (p *planner) restart(w *setPlan, m *state.Member) {
	exemption, ok := p.mayDisrupt(w, m, restart)
	if !ok {
		return
	}
	c := p.voluntaryStop(w, m, p.whyStop(w, m), exemption)
	if exemption == exemptFlapping { // it may be ready at this moment
		c.Budget, c.Flapping = 0, true
	}
	if c.Why == state.WhyRollout {
		p.countTrial(w, m, w.set.NextRevision(m))
	}
	p.propose(c)
}

// follow moves a running member to a revision that needs no restart, or reloads it with its own.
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

// recreate stops all members of an old revision together, including those of a scale-down that cannot continue without the new one. They all keep running until every serving one may be stopped,
// because the others would otherwise stay down while they wait for it. Plain restarts come later, within the budget.
func (p *planner) recreate(w *setPlan, due []*state.Member) {
	old := slices.DeleteFunc(due, func(m *state.Member) bool { return !w.set.Behind(m) })
	if w.shrinks || p.scaleDownContinues(w) { // the leave hooks need the other members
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

// due reports whether update has to restart, update or reload m.
func (p *planner) due(w *setPlan, m *state.Member) bool {
	return m.ReloadDue() || p.dueForRevisionOrRestart(w, m) || p.brokenByReload(w, m)
}

// dueForRevisionOrRestart is due without regard to reloads. With OnDelete, and below the partition, a member gets a new
// template only when it is deleted. The exception is a member that was never available on its revision, so that a
// broken revision heals without an operator. With OnDelete, so is a leaving member that needs the new revision's onLeave hook.
func (p *planner) dueForRevisionOrRestart(w *setPlan, m *state.Member) bool {
	switch {
	case w.set.RestartDue(m):
		return true
	case w.set.Follows(m) && w.set.Spec.UpdateStrategy.Type != spec.OnDelete:
		return true
	case w.set.Spec.UpdateStrategy.Type == spec.OnDelete && w.set.Outdated(m) && p.needsNewerHook(w, m):
		return true
	case w.set.Spec.UpdateStrategy.Type == spec.OnDelete || !w.set.Behind(m):
		return w.set.Outdated(m) && neverHealthy(m) && (m.Flapping() || p.mayReplace(w, m)) && p.skipsBudget(w, m)
	}
	return true
}

func names(members []*state.Member) string {
	return strings.Join(xslices.Map(members, (*state.Member).Name), ", ")
}

// neverHealthy reports whether m was never available on its revision, or has kept crashing since its first minute.
func neverHealthy(m *state.Member) bool { return !m.WasAvailable || m.Seen.ExitedEarly }

// mayReplace reports whether m is unready, and has had its moment to recover.
func (p *planner) mayReplace(w *setPlan, m *state.Member) bool {
	if m.Ready() {
		return false // it lacks at most minReady
	}
	if neverHealthy(m) || m.Seen.Dying() {
		return true
	}
	if m.Seen.Reason == spec.ReasonAddressUnreachable && w.set.Spec.Failover != nil && p.assess(w.set).WhyNoneBetter != "" {
		return false // the primary's commits depend on connections that a new process could not open
	}
	return p.reached(m.UnreadySince.Add(brokenAfter))
}

// down returns the ordinals that count against the one budget for all voluntary downtime:
//   - those that this plan starts for the first time,
//   - those that have run and are unavailable or unconfirmed, or have yet to return,
//   - those that are not steady, because a program that dies soon after each start keeps looking ready,
//   - those that are on trial,
//   - those that have begun to leave, until their leave hooks have succeeded.
func (p *planner) down(w *setPlan) map[int]bool {
	down := maps.Clone(w.begun)
	for _, ordinal := range w.returning {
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

func (p *planner) usesBudget(w *setPlan, m *state.Member) bool {
	switch departure := w.set.Departure(m); {
	case m == w.going || departure.MayDropOut():
		return true
	case departure.IsFinal():
		return p.view.CountsDuringRemoval(w.set, m)
	case m.Epoch == 0:
		return false
	}
	return !p.available(w, m) || !m.Seen.Steady || p.unconfirmed(m) != "" || m.Unproven() || p.isUntried(w, m)
}

// downInPlan is down, together with the members that this plan has stopped so far.
func (p *planner) downInPlan(w *setPlan) map[int]bool {
	if w.down == nil {
		w.down = p.down(w)
	}
	return w.down
}

// countUnproven counts updated members as down until they are proven, so that the next restart waits for them.
func (p *planner) countUnproven(w *setPlan) {
	down := p.downInPlan(w)
	for _, m := range w.members {
		if !m.BeingRemoved() && p.onTrial(w, m) && !p.proven(w, m) {
			down[m.Ordinal] = true
		}
	}
}

// onTrial reports whether m has had its turn, on whichever revision it is meant to stay.
func (p *planner) onTrial(w *setPlan, m *state.Member) bool {
	if w.set.FailedReload != nil { // only restarts continue
		return m.Epoch != 0 && !w.set.RestartDue(m) && !p.brokenByReload(w, m)
	}
	return m.Epoch != 0 && !p.due(w, m)
}

// firstDown returns the first other member that uses up the budget, if any, and a clause that says why.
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
		if m != waiting && (m == w.going || w.set.Departure(m).MayDropOut()) {
			return m.Name(), m.Name() + ": the member is being removed"
		}
		if m != waiting && w.down[m.Ordinal] && !slices.Contains(w.excused, m.Ordinal) {
			return m.Name(), p.why(w, m)
		}
	}
	if len(w.returning) > 0 {
		name := spec.MemberName(w.set.Meta.Name, w.returning[0])
		return name, name + ": the member has not returned to its volumes yet"
	}
	return "", "no member is currently unavailable"
}

// describeBudget returns the condition under which one more member may be stopped.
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

// raisesLimits reports whether m is a replica that restarts both before and after a primary that lowers a limit. It could not
// follow that primary if another limit rose at the same time.
func (p *planner) raisesLimits(w *setPlan, m *state.Member) bool {
	primary := p.view.PrimaryOf(w.set)
	precedesPrimary := primary != nil && m != primary && w.set.RestartsInRole(primary)
	return precedesPrimary && m.HasOtherPendingSettings() && p.view.Supports(state.Corrections)
}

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

// MaxUnavailable returns the budget of a set. A percentage is rounded down, to at least one.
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

// allowance is MaxUnavailable for the members that the program has. A set of five whose last two members have never started has a
// quorum of three, which a budget for five would end.
func (w *setPlan) allowance() int { return max(MaxUnavailable(w.set)-w.unstarted, 1) }

// Allowance returns how many members of a set may be unavailable now.
func Allowance(v *state.View, s *state.Set) int {
	w := newSetPlan(s, v.SetMembers(s.Meta.Namespace, s.Meta.Name), nil)
	(&planner{view: v}).countReturning(w)
	return w.allowance()
}
