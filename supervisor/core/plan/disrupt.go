package plan

import (
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// disruptionKind is a kind of voluntary downtime. A shutdown and the deletion of a set are not listed, because nothing
// may delay them.
type disruptionKind int

const (
	restart        disruptionKind = iota + 1 // a rolling update or a requested restart
	updateInPlace                            // a running member gets new probes or files, which can make it unready or kill it
	drainNode                                // the member's node is being drained
	scaleDown                                // the set no longer needs the member
	recreateSet                              // the Recreate strategy begins to stop all old members
	recreateMember                           // Recreate has begun, and stops one of them
	stopWholeSet                             // a user stops the set
	stopOneMember                            // a user stops the member
	moveMember                               // the member is being moved or rebuilt
	switchover                               // a user asks for another primary
)

// isRolloutStep reports whether the disruption is one of the two ways in which a rolling update reaches a member.
func (k disruptionKind) isRolloutStep() bool { return k == restart || k == updateInPlace }

// gate is a condition that must hold before a member is disrupted.
type gate struct {
	// check returns nil if the condition holds.
	check func(*disruption) *objection
	// waits lists the kinds that the gate applies to. Each has the format of its wait's message, which receives the
	// objection's arguments. An empty format adds no wait.
	waits  map[disruptionKind]string
	reason string
	// servingOnly skips the gate for a member that is exempt because it serves no clients.
	servingOnly bool
	// holdsRollout makes the members that come later in a rollout wait for a serving member that fails the gate.
	holdsRollout bool
	// firstOnly reports only the first member that fails the gate, when several are stopped together.
	firstOnly bool
}

// gates decides every voluntary stop. The gates are checked in order, and the first that fails gives the member's wait.
// Apply checks the essential ones again, because the View may change before the command is applied.
//
// A gate that reads another field of a member must also be reflected in isQuiet, or large sets skip that member.
var gates = []gate{
	{check: (*disruption).nodesCanUpdateInPlace, reason: spec.ReasonNodeTooOld, waits: map[disruptionKind]string{
		updateInPlace: "will be updated without a restart once supd is upgraded on all nodes",
	}},
	{check: (*disruption).nodeReachable, reason: spec.ReasonNodeLost, waits: map[disruptionKind]string{
		restart:       "will be restarted once node %s is reachable again%s",
		updateInPlace: "will be updated without a restart once node %[1]s is reachable again",
		drainNode:     "will be drained once node %s is reachable again%s",
	}},
	{check: (*disruption).hookIsOver, reason: spec.ReasonHookRunning, holdsRollout: true, waits: map[disruptionKind]string{
		restart:       "will be restarted once its hook has finished",
		updateInPlace: "will be updated once its hook has finished",
		drainNode:     "will be drained once its hook has finished",
		moveMember:    "will be stopped to switch volumes once its hook has finished",
	}},
	{check: (*disruption).volumesExist, reason: spec.ReasonVolumeDropped, waits: map[disruptionKind]string{
		restart:    "cannot be restarted with revision %s: %s",
		moveMember: "cannot be restarted with revision %s: %s",
	}},
	{check: (*disruption).addressAvailable, waits: map[disruptionKind]string{restart: "", moveMember: ""}},
	{check: (*disruption).portsFree, reason: spec.ReasonPortTaken, waits: map[disruptionKind]string{
		restart: "cannot be restarted: %s",
	}},
	{
		check: (*disruption).findExemption,
		waits: map[disruptionKind]string{restart: "", updateInPlace: "", drainNode: "", stopOneMember: "", moveMember: ""},
	},
	{check: (*disruption).rolesSettled, reason: spec.ReasonElecting, waits: map[disruptionKind]string{
		restart:       "will be restarted once the change of primary is complete",
		drainNode:     "will be drained once the change of primary is complete",
		moveMember:    "will be stopped to switch volumes once the change of primary is complete",
		stopOneMember: "will be stopped once the change of primary is complete",
	}},
	{
		check: (*disruption).statusConfirmed, reason: spec.ReasonUnconfirmed, servingOnly: true, holdsRollout: true, firstOnly: true,
		waits: map[disruptionKind]string{
			restart:       "will be restarted once its status is confirmed (%s)",
			updateInPlace: "will be updated without a restart once its status is confirmed (%s)",
			drainNode:     "will be drained once its status is confirmed (%s)",
			moveMember:    "will be stopped to switch volumes once its status is confirmed (%s)",
			switchover:    "will be stopped for the switchover once its status is confirmed (%s)",
			recreateSet:   "will be stopped together with all other members once its status is confirmed (%s)",
		},
	},
	{check: (*disruption).nextInRollout, servingOnly: true, waits: map[disruptionKind]string{restart: "", updateInPlace: ""}},
	{check: (*disruption).undoIsProven, reason: spec.ReasonReloading, holdsRollout: true, waits: map[disruptionKind]string{
		updateInPlace: "will be updated once it has passed its probes with its previous files",
	}},
	{check: (*disruption).startIsOver, reason: spec.ReasonReloading, holdsRollout: true, waits: map[disruptionKind]string{
		updateInPlace: "will be reloaded once it has finished starting",
	}},
	{check: (*disruption).noDownloadFailed, reason: spec.ReasonArtifactFailed, holdsRollout: true, firstOnly: true, waits: map[disruptionKind]string{
		restart:        "cannot be restarted because node %[1]s %[2]s",
		recreateSet:    "cannot be restarted because node %[1]s %[2]s",
		recreateMember: "cannot be restarted because node %[1]s %[2]s",
		drainNode:      "cannot be drained because node %[1]s, which could receive it, %[2]s. Fix the download, or cordon that node",
		moveMember:     "cannot be stopped to switch volumes because the destination node %[2]s",
	}},
	{check: (*disruption).artifactsDownloaded, reason: spec.ReasonArtifactDownloading, holdsRollout: true, firstOnly: true, waits: map[disruptionKind]string{
		restart:        "will be restarted once node %[2]s has downloaded %[1]s",
		recreateSet:    "will be stopped together with all other members once node %[2]s has downloaded %[1]s",
		recreateMember: "will be stopped together with all other members once node %[2]s has downloaded %[1]s",
		drainNode:      "will be drained once node %[2]s, which could receive it, has downloaded %[1]s",
		moveMember:     "will be stopped to switch volumes once the destination node has downloaded %[1]s",
	}},
	{check: (*disruption).roleOrder, reason: spec.ReasonRoleLast, servingOnly: true, holdsRollout: true, waits: map[disruptionKind]string{
		restart:       "will be restarted last because its role is %s (%s is next)",
		updateInPlace: "will be updated last, because its role is %s (%s is next)",
	}},
	{check: (*disruption).withinBudget, reason: spec.ReasonBudget, servingOnly: true, holdsRollout: true, waits: map[disruptionKind]string{
		restart:       "will be restarted once %[1]s (%[2]s)",
		updateInPlace: "will be updated without a restart once %[1]s (%[2]s)",
		moveMember:    "will be stopped to switch volumes once %[1]s (%[2]s)",
		switchover:    "will be stopped for the switchover once %[1]s (%[2]s)",
	}},
	{check: (*disruption).canBePlaced, reason: spec.ReasonNoNode, servingOnly: true, holdsRollout: true, firstOnly: true, waits: map[disruptionKind]string{
		restart:     "will be restarted once a node can take it, because it may not start on node %s again: %s",
		recreateSet: "will be stopped together with all other members once a node can take it, because it may not start on node %s again: %s",
	}},
	{check: (*disruption).repairHasRoom, reason: spec.ReasonBudget, servingOnly: true, holdsRollout: true, waits: map[disruptionKind]string{
		restart:       "will be restarted once the change has been tried on the members before it, because no member was serving",
		updateInPlace: "will be updated once the change has been tried on the members before it, because no member was serving",
	}},
	{check: (*disruption).withinBudget, reason: spec.ReasonDrainBudget, servingOnly: true, waits: map[disruptionKind]string{
		drainNode: "will be drained from node %[3]s once %[1]s (%[2]s). To allow more members to be down at the same time, raise maxUnavailable",
	}},
	{check: (*disruption).olderDrainsHaveRoom, reason: spec.ReasonDrainBudget, waits: map[disruptionKind]string{
		drainNode: "will be drained from node %s after the older drain of node %s, which is waiting for %s",
	}},
	{check: (*disruption).noStopPending, reason: spec.ReasonScaleDownBlocked, waits: map[disruptionKind]string{
		scaleDown: "cannot be removed while a stop of the set is pending. To cancel the stop, run: supctl start %s",
	}},
	{check: (*disruption).allHealthy, reason: spec.ReasonScaleDownBlocked, waits: map[disruptionKind]string{
		scaleDown: "cannot be removed while any member is unhealthy (%s)",
	}},
	{check: (*disruption).noOtherOnLeave, reason: spec.ReasonHookRunning, waits: map[disruptionKind]string{
		scaleDown: "will be removed once the onLeave hook of %s has finished",
	}},
	{check: (*disruption).afterLeaveDone, reason: spec.ReasonAfterLeaveWaits, waits: map[disruptionKind]string{
		scaleDown: "will be removed once the afterLeave hook for %s has succeeded",
	}},
	{check: (*disruption).hasOnLeave, reason: spec.ReasonLeaveHookMissing, waits: map[disruptionKind]string{
		scaleDown: "will be removed once it has the newest revision, which has an onLeave hook%s",
	}},
	{check: (*disruption).peerHasAfterLeave, reason: spec.ReasonLeaveHookMissing, waits: map[disruptionKind]string{
		scaleDown: "will be removed once a remaining member has the newest revision, which has an afterLeave hook%s",
	}},
	{check: (*disruption).othersHealthy, reason: spec.ReasonStopBlocked, servingOnly: true, waits: map[disruptionKind]string{
		stopOneMember: "will be stopped once all other members are healthy (%s: %s)",
	}},
	{check: (*disruption).earlierStopDone, reason: spec.ReasonStopping, servingOnly: true, waits: map[disruptionKind]string{
		stopOneMember: "is waiting for %s to stop. This member's mayStop probe is checked after that",
	}},
	{check: (*disruption).hasSuccessor, reason: spec.ReasonNoFailover, holdsRollout: true, waits: map[disruptionKind]string{
		restart:       "is the primary, and will be restarted once a replica can take over (%s)",
		drainNode:     "is the primary, and will be drained once a replica can take over (%s)",
		moveMember:    "is the primary, and will be stopped to switch volumes once a replica can take over (%s)",
		scaleDown:     "is the primary, and will be removed once a replica can take over (%s)",
		stopOneMember: "is the primary, and will be stopped once a replica can take over (%s)",
		switchover:    "will be stopped for the switchover once a replica can take over (%s)",
	}},
	{check: (*disruption).handoverLosesNothing, reason: spec.ReasonHandoverLoss, servingOnly: true, waits: map[disruptionKind]string{
		drainNode:     "is the primary, and is not drained yet, because %s",
		moveMember:    "is the primary, and is not stopped to switch volumes yet, because %s",
		scaleDown:     "is the primary, and is not removed yet, because %s",
		stopOneMember: "is the primary, and is not stopped yet, because %s",
	}},
	{check: (*disruption).canBeAsked, reason: spec.ReasonNodeLost, waits: map[disruptionKind]string{
		recreateMember: "will have its mayStop probe checked once node %s is reachable again%s",
	}},
	{check: (*disruption).consents, reason: spec.ReasonMayStop, holdsRollout: true, waits: map[disruptionKind]string{
		restart:       "will be restarted once its mayStop probe allows it (%[1]s)",
		drainNode:     "will be drained from node %[2]s once its mayStop probe allows it (%[1]s)",
		moveMember:    "will be stopped to switch volumes once its mayStop probe allows it (%[1]s)",
		scaleDown:     "will be removed once its mayStop probe allows it (%[1]s)",
		recreateSet:   "will be stopped together with all other members once its mayStop probe allows it (%[1]s)",
		stopWholeSet:  "will be stopped together with all other members once its mayStop probe allows it (%[1]s)",
		stopOneMember: "will be stopped once its mayStop probe allows it (%[1]s)",
		switchover:    "will be stopped for the switchover once its mayStop probe allows it (%[1]s)",
	}},
}

// disruption is a member that the planner wants to disrupt.
type disruption struct {
	planner   *planner
	setPlan   *setPlan
	member    *state.Member
	kind      disruptionKind
	exemption exemption
}

// exemption says why a member may be disrupted regardless of order and budget.
type exemption int

const (
	notExempt exemption = iota
	exemptUnready
	exemptFlapping  // it is ready only for moments, and the other members may be in the same crash loop
	exemptLockedOut // it is a primary that cannot commit, and its replicas may be waiting for its restart
)

// objection is the result of a gate that fails.
type objection struct {
	on       string // the member that the wait is for, if any
	args     []any
	override string // the command that skips the gate, if any
}

func object(args ...any) *objection { return &objection{args: args} }

// mayDisrupt reports whether m may be stopped or changed on purpose now, and whether it is exempt from the order and the budget. It
// checks the gates in order. The first one that fails adds the wait that explains the delay to the user.
func (p *planner) mayDisrupt(w *setPlan, m *state.Member, kind disruptionKind) (_ exemption, ok bool) {
	d := &disruption{planner: p, setPlan: w, member: m, kind: kind}
	for i := range gates {
		if !d.passes(&gates[i]) {
			return notExempt, false
		}
	}
	return d.exemption, true
}

// mayDisruptAll is mayDisrupt for members that are stopped together, so it allows either all of them or none. Every member must pass a
// gate before any member is checked against the next one. The mayStop probes, which come last, therefore run only when nothing else
// prevents the stop.
func (p *planner) mayDisruptAll(w *setPlan, members []*state.Member, kind disruptionKind) bool {
	all := make([]disruption, len(members))
	for i, m := range members {
		all[i] = disruption{planner: p, setPlan: w, member: m, kind: kind}
	}

	ok := true
	for g := 0; ok && g < len(gates); g++ {
		for i := 0; i < len(all) && (ok || !gates[g].firstOnly); i++ {
			ok = all[i].passes(&gates[g]) && ok
		}
	}
	return ok
}

// passes checks one gate for this disruption. A gate passes without a check if it does not apply to this kind of disruption, or if it
// only protects serving members and the member is exempt. A gate that fails adds its wait.
func (d *disruption) passes(g *gate) bool {
	format, applies := g.waits[d.kind]
	if !applies || (g.servingOnly && d.exemption != notExempt) {
		return true
	}

	o := g.check(d)
	if o == nil {
		return true
	}

	if format != "" {
		d.planner.waitOn(d.setPlan.set, d.member.Name(), o.on, g.reason, format, o.args...)
	}
	if o.override != "" {
		d.offerOverride(o.override)
	}

	// A rollout keeps its order, so the serving members that come later must not overtake one that waits.
	if g.holdsRollout && d.exemption == notExempt && d.kind.isRolloutStep() {
		d.setPlan.rolloutHeld = true
	}
	return false
}

// spendBudget returns the Budget for the command that disrupts m. Apply checks that value again, because another member may fail
// between the plan and its commit.
//
// An ordinary member counts as down for the rest of this plan, so that one plan cannot stop more members than the budget allows. A
// member that is exempt because it does not serve needs no budget, but Apply must refuse the command if it has become ready in the
// meantime.
func (w *setPlan) spendBudget(m *state.Member, e exemption) int {
	if e == exemptLockedOut { // this primary is ready, so Apply would hold it to any budget. 0 skips that check.
		return 0
	}
	if e != notExempt {
		return state.OnlyUnready
	}
	w.down[m.Ordinal] = true
	return w.budget()
}

// budget returns how many members may be down at the same time, including the one that is about to be disrupted. Unavailable members
// that the latest check has chosen to ignore (see excuses) still count as down, so each of them raises the budget by one.
func (w *setPlan) budget() int { return w.allowance() + len(w.excused) }

// unreadyBudget returns the UnreadyBudget for the command that disrupts m, which is the budget that Apply checks if m is not ready.
//
// A member that is not ready may be stopped either because it is broken, or because the budget has room. If the budget has room, that
// may be the only reason, so Apply must refuse the command if another member fails before the commit. If the budget has no room, the
// stop was allowed regardless of it, and the result is 0, which skips the check.
func (p *planner) unreadyBudget(w *setPlan, m *state.Member) int {
	if !p.view.Supports(state.TrialRecords) || !fitsBudget(m, p.downInPlan(w), w.budget()) {
		return 0
	}
	return w.budget()
}

// voluntaryStop returns the command for a stop that mayDisrupt has allowed. The command carries the budget and the facts on which that
// decision rested, so that Apply can refuse it if they have changed before the commit.
func (p *planner) voluntaryStop(w *setPlan, m *state.Member, why state.StopReason, e exemption) *state.StopMember {
	c := p.stop(w, m, why, w.spendBudget(m, e))
	c.UnreadyBudget = p.unreadyBudget(w, m)
	c.Excused = w.excused
	c.IfUnreadySince = m.UnreadySince
	return c
}

// nodesCanUpdateInPlace delays an update without a restart while some node runs a version of supd that cannot apply FollowRevision.
func (d *disruption) nodesCanUpdateInPlace() *objection {
	if !d.planner.view.Knows(new(state.FollowRevision)) {
		return object()
	}
	return nil
}

// nodeReachable delays a disruption while the member's node is not Ready, because only that node can carry it out.
func (d *disruption) nodeReachable() *objection {
	if !d.planner.nodeReady(d.member) {
		return object(d.member.Node, d.planner.mayStopUnknown(d.setPlan, d.member))
	}
	return nil
}

// volumesExist keeps a member running if its next revision needs a volume that has been released. It could not start again.
func (d *disruption) volumesExist() *objection {
	if revision, why := d.planner.unbound(d.setPlan, d.member); why != "" {
		return object(revision, why)
	}
	return nil
}

// addressAvailable keeps a member running if its next start needs an address from the address pool, and none is free. It could not
// start again. The table has no message for this gate, because lacksAddress adds the same wait as for a start.
func (d *disruption) addressAvailable() *objection {
	if d.planner.lacksAddress(d.setPlan, d.member) {
		return object()
	}
	return nil
}

// portsFree keeps a member running if a port of its next revision is in use by another member or a service. It could not start again.
func (d *disruption) portsFree() *objection {
	if _, taken := d.planner.nextPorts(d.setPlan, d.member); taken != "" {
		return object(taken)
	}
	return nil
}

// findExemption is a step in the table that never fails. The gates after it keep the set available, but a member that serves no clients
// adds nothing to that, and its peers may be down for the same reason. If it had to wait for them, a broken set would block the change
// that fixes it. So this step exempts such a member from the gates marked servingOnly, as far as the rule in rule.go allows.
func (d *disruption) findExemption() *objection {
	switch {
	case d.kind.isRolloutStep():
		d.exemption = d.exemptionFromRollout()
	case d.member.Ready(): // a drain, a move or a user's stop never exempts a ready member
	case d.kind == stopOneMember || d.planner.mayRelocateUnready(d.setPlan, d.member, d.kind):
		d.exemption = exemptUnready
	}
	return nil
}

// exemptionFromRollout decides whether a rollout may restart or update the member without waiting for its turn and for the budget. That
// is allowed for a member that clients cannot rely on anyway: it has stayed unready, it is ready only between crashes, or it is a
// primary that cannot commit. The update may be what repairs such a member, so waiting for a healthy set could last forever.
func (d *disruption) exemptionFromRollout() exemption {
	p, w, m := d.planner, d.setPlan, d.member
	switch {
	case isFailing(m) && !p.maySkipTurn(w, m): // the member might recover, and the rule protects it from a change that may be bad
	case p.mayReplace(w, m):
		return exemptUnready
	case m.Flapping() && (d.kind == updateInPlace || p.view.Supports(state.FlappingStops)):
		return exemptFlapping
	case d.restartsLockedOutPrimary(), d.undoesLockout():
		return exemptLockedOut
	}
	return notExempt
}

// restartsLockedOutPrimary reports whether a user has requested the restart of a primary that admits none of its replicas. The
// replicas stay unavailable until that restart, so the restart must not wait for them.
func (d *disruption) restartsLockedOutPrimary() bool {
	isRequested := d.member.RestartUpTo >= d.member.Epoch
	return d.kind == restart && d.isLockedOutPrimary() && isRequested
}

// isLockedOutPrimary reports whether the member is a primary whose commits wait for a replica, while it admits neither a replica nor supd.
func (d *disruption) isLockedOutPrimary() bool {
	return d.setPlan.set.IsPrimary(d.member) && d.planner.assess(d.setPlan.set).Writes.LockedOut
}

// statusConfirmed delays a disruption while the member's node has not confirmed what the log says about it. The other gates would
// otherwise decide on a status that may be out of date.
func (d *disruption) statusConfirmed() *objection {
	if why := d.planner.unconfirmed(d.member); why != "" {
		return object(why)
	}
	return nil
}

// nextInRollout keeps the order of a rollout: once one member has to wait, the serving members after it wait too. It adds no wait,
// because the wait of that first member explains the delay.
func (d *disruption) nextInRollout() *objection {
	if d.setPlan.rolloutHeld {
		return object()
	}
	return nil
}

// roleOrder makes the member that has the role named by roleLast, usually the leader or the primary, wait until the rollout has updated
// the others. The role then has to move only once. A member that the rollout cannot update now, because its node is unreachable or
// draining, does not delay it. Neither does an unavailable member that this disruption may ignore.
func (d *disruption) roleOrder() *objection {
	role := lastRole(d.setPlan.set)
	if role == "" || !hasRole(d.member, role) {
		return nil
	}
	for _, other := range d.setPlan.rollout {
		if other == d.member { // a primary that lowers a limit precedes its replicas
			break
		}
		canBeUpdated := d.planner.nodeReady(other) && !d.planner.draining(other)
		if !hasRole(other, role) && canBeUpdated && !d.excuses(other) {
			return &objection{on: other.Name(), args: []any{role, other.Name()}}
		}
	}
	return nil
}

// withinBudget allows a disruption only while fewer other members are down than the budget permits, so that the set keeps its quorum.
// The members that this plan has already stopped count as down. The gate also fails while this plan assigns new members to nodes,
// because scaling goes first, and only the next plan knows which of those members start and use the budget.
func (d *disruption) withinBudget() *objection {
	p, w := d.planner, d.setPlan
	down := p.downInPlan(w)
	w.excused = d.excusedMembers()
	if !w.placing && fitsBudget(d.member, down, w.budget()) {
		return nil
	}

	on, why := p.firstDown(w, d.member)
	return &objection{on: on, args: []any{w.describeBudget(), why, d.member.Node}, override: d.budgetOverride()}
}

// repairHasRoom applies to a change that was made while no member served, which reaches only one member at a time. That limit can be
// tighter than the budget. A member that is stopped beyond it would be denied the new revision at its start, come back with its old
// one, and be stopped again.
func (d *disruption) repairHasRoom() *objection {
	p, w, m := d.planner, d.setPlan, d.member
	if w.set.Outdated(m) && p.trialsOf(w).isRepair && !p.hasRoomForTrial(w, m) {
		return &objection{override: d.budgetOverride()}
	}
	return nil
}

// noStopPending delays a scale-down while a user's stop of the whole set is waiting to begin. The set is planned as usual during that
// time only so that its members can be repaired.
func (d *disruption) noStopPending() *objection {
	if d.setPlan.set.Stopped != nil {
		return object(spec.WithNamespace(d.member.Set, d.member.Namespace))
	}
	return nil
}

// allHealthy is the scale-down rule: a member is removed only while the whole set is healthy, so that the removal cannot
// take away the last good copy of the data, or a quorum.
func (d *disruption) allHealthy() *objection {
	blockers := d.planner.blockersOfRemoval(d.setPlan, d.member)
	if len(blockers) == 0 {
		return nil
	}
	each := xslices.Map(blockers, func(u state.Unhealthy) string { return u.Name + ": " + u.Message })
	return &objection{on: blockers[0].Name, args: []any{strings.Join(each, "; ")}}
}

// noOtherOnLeave delays a removal while another member runs its onLeave hook, which a change of the set's ordinals may have left
// running. The application would otherwise lose two members at the same time. A member that a user has accepted as lost delays
// nothing, because its hook may never end.
func (d *disruption) noOtherOnLeave() *objection {
	for _, other := range d.setPlan.runnersOfOnLeave() {
		if other != d.member && !acceptedAsLost(d.setPlan.set, other) {
			return &objection{on: other.Name(), args: []any{other.Name()}}
		}
	}
	return nil
}

// afterLeaveDone delays a removal until the afterLeave hook has succeeded for the members that were removed earlier, so that the
// application drops one member at a time. If a user has accepted all remaining members as lost, none can run the hook, and waiting for
// it would block the scale-down permanently.
func (d *disruption) afterLeaveDone() *objection {
	s := d.setPlan.set
	canRunHook := func(m *state.Member) bool { return m.Desired != state.DesiredGone && !acceptedAsLost(s, m) }
	if due := d.planner.view.AwaitingAfterLeave(s); len(due) > 0 && slices.ContainsFunc(d.setPlan.members, canRunHook) {
		return object(spec.MemberName(d.member.Set, due[0].Ordinal))
	}
	return nil
}

// othersHealthy delays a user's stop of one member while another member is unhealthy or unconfirmed, because a second outage could end
// the quorum. Members that the user has accepted as unhealthy, or has stopped already, do not count.
func (d *disruption) othersHealthy() *objection {
	var unconfirmed []string
	for _, other := range d.setPlan.members {
		if d.planner.unconfirmed(other) != "" {
			unconfirmed = append(unconfirmed, other.Name())
		}
	}
	if b := d.planner.view.StopBlockers(d.setPlan.set, d.member.Stopped.Accepted, unconfirmed); len(b) > 0 {
		return &objection{on: b[0].Name, args: []any{b[0].Name, spec.HintsIn(d.member.Namespace, b[0].Message)}}
	}
	return nil
}

// earlierStopDone applies when a user stops several members. It delays this member's mayStop probe until the member that is already
// stopping is down. The probe might otherwise count that member as alive, and agree to a stop that the application cannot afford.
func (d *disruption) earlierStopDone() *objection {
	if !d.mustAsk() {
		return nil
	}
	for _, other := range d.setPlan.members {
		isStoppingForUser := other.Stopped != nil && other.Stopping() && !other.Down()
		if isStoppingForUser && d.planner.nodeReady(other) {
			return &objection{on: other.Name(), args: []any{other.Name()}}
		}
	}
	return nil
}

// canBeAsked keeps Recreate from stopping a ready member on an unreachable node if that member has a mayStop probe. The probe cannot
// run there, and a missing answer counts as a refusal.
func (d *disruption) canBeAsked() *objection {
	if d.planner.mayStopUnknown(d.setPlan, d.member) == "" {
		return nil
	}
	return d.nodeReachable()
}

// consents lets the application veto the stop of a ready member through its mayStop probe, because readiness alone does not show
// whether the application can spare that member.
func (d *disruption) consents() *objection {
	if !d.mustAsk() {
		return nil
	}
	if why := d.planner.askConsent(d.member); why != "" {
		return object(why, d.member.Node)
	}
	return nil
}

// mustAsk reports whether the member's mayStop probe has to agree to this stop. Only a ready member is asked, so that a broken one
// cannot block its own repair. A user can also skip the question by accepting the member as unhealthy.
func (d *disruption) mustAsk() bool {
	return !d.consentWaived() && d.member.Ready() && d.planner.needsConsent(d.setPlan, d.member)
}

// consentWaived reports whether the user who stops the set or the member has named this member in --accept-unhealthy. That overrides
// its mayStop probe for this stop only, and not for a rollout, a drain or a scale-down.
func (d *disruption) consentWaived() bool {
	if d.kind == stopWholeSet {
		return d.setPlan.set.Stopped.Accepts(d.member)
	}
	return d.kind == stopOneMember && d.member.Stopped.Accepts(d.member)
}
