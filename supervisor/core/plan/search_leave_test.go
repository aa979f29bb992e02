package plan_test

import (
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// This file has the commands that change which members a program should list, and the properties that concern them.

func onePerNode(s *spec.StatefulSetSpec) { s.Placement.MaxPerNode = 1 }

func (w *world) hasStrategy(name string) bool { return w.web().Spec.UpdateStrategy.Type == name }

// hooksOf returns the hooks of a version. Their time limit never ends, because a hook may take any time in the search.
func (w *world) hooksOf(v version) spec.Hooks {
	hooks := spec.Hooks{}
	for _, name := range w.hooks {
		if isLater := v == good || v == corrected; isLater || name == spec.HookOnJoin || !w.addsLeaveHooks {
			hooks[name] = spec.Hook{Command: []string{"/" + name}, Timeout: new(spec.Duration(1000 * time.Hour))}
		}
	}
	return hooks
}

// The commands.

// resizingUpdates changes the version and the size in one definition.
func resizingUpdates(w *world) (events []event) {
	for _, replicas := range w.sizes {
		name := "supctl apply, with the good version and " + strconv.Itoa(replicas) + " members"
		events = append(events, event{name, func(w *world) { w.define(good, replicas) }})
	}
	return events
}

// earlyScaleUps adds two members before their hosts can take them. recoveries ends that.
var earlyScaleUps = always(event{"supctl scale web, by two members whose hosts are not ready", func(w *world) {
	w.registerAt(nodeOf(w.replicas+1), state.OwnLevel())
	w.setNewHosts(false)
	w.submit(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: w.replicas + 2})
}})

func (w *world) setNewHosts(areReady bool) {
	w.lacksHosts = !areReady
	for _, host := range []int{w.replicas, w.replicas + 1} {
		w.submit(&state.CordonNode{Name: nodeOf(host), Cordon: !areReady})
	}
}

var undeletion = command("undelete sts/web", undeleteWeb())

// undoableDeletions deletes the set, or undoes that.
func undoableDeletions(w *world) []event {
	if s := w.web(); s == nil || s.Deleting {
		return []event{undeletion}
	}
	return []event{{"supctl delete sts/web", func(w *world) {
		w.submit(&state.DeleteSet{Namespace: "default", Name: "web", Retention: state.Retention{Keep: spec.Duration(state.DefinitionKeep), Bytes: 1}})
		for _, m := range w.members() {
			w.wasDeleted[m.Ordinal] = w.wasDeleted[m.Ordinal] || m.Epoch != 0
		}
	}}}
}

// recreations applies an old file, which has fewer members than the deleted set had.
func recreations(w *world) []event {
	if w.web() != nil {
		return nil
	}
	return []event{{"supctl apply, with one member fewer", func(w *world) { w.define(original, w.replicas-1) }}}
}

// incompleteRecreations applies the set again without the data of its first member.
func incompleteRecreations(w *world) []event {
	vol := w.v.Volume("default", "data-web-0")
	if w.web() != nil || vol == nil {
		return nil
	}

	apply := func(w *world) { w.submit(w.definitionOf(original, w.replicas)) }
	return []event{
		{"supctl volume release data-web-0, and supctl apply", func(w *world) { w.releaseVolume(vol); apply(w) }},
		{"supctl apply, and supctl volume release data-web-0", func(w *world) { apply(w); w.releaseVolume(vol) }},
	}
}

func (w *world) deletedSet() *state.Set {
	if d := w.v.LastDeleted(spec.KindStatefulSet, "default", "web", "", w.now); d != nil {
		return d.Set
	}
	return nil
}

// confirmations corrects the program's list by hand at any moment, even if a hook would have done so.
func confirmations(w *world) []event {
	if w.web() == nil || !w.hasQuorum() {
		return nil
	}
	return []event{confirming}
}

// manualUpdates is how a user rolls out a revision with the strategy OnDelete: one member at a time, while nothing else is going on.
func manualUpdates(w *world) []event {
	s := w.web()
	isUnproven := func(m *state.Member) bool { return !w.v.Proven(s, m, w.now) }
	if s == nil || !w.hasStrategy(spec.OnDelete) || !w.listsExactlyTheSet() || slices.ContainsFunc(w.members(), isUnproven) {
		return nil
	}

	for _, m := range slices.Backward(w.members()) {
		if s.Outdated(m) {
			return []event{command("delete member "+m.Name(), &state.DeleteMember{Namespace: "default", Set: "web", Ordinal: m.Ordinal})}
		}
	}
	return nil
}

// The checks.

// budgetOf returns how many members of a set may be unavailable. A share of a member that the program never had protects nothing.
func (w *world) budgetOf(s *state.Set) int {
	budget := plan.MaxUnavailable(s)
	for ordinal := s.Start(); s.Wants(ordinal); ordinal++ {
		if m := w.member(ordinal); (m == nil || m.Epoch == 0) && !w.isVoter(ordinal) {
			budget--
		}
	}
	return max(budget, 1)
}

// checkLeaveHook checks a member that is stopped for its removal. No scenario scales down before a definition has had the hook.
func (w *world) checkLeaveHook(m *state.Member) {
	if slices.Contains(w.hooks, spec.HookOnLeave) && w.isVoter(m.Ordinal) && !w.isWaived(m.Ordinal) {
		w.fail(propertyLeaveHook, "%s is removed while its program lists it", m.Name())
	}
}

// checkSingleLeave checks a request for onLeave. The program must not lose two members at the same time.
func (w *world) checkSingleLeave(m *state.Member) {
	isLeaving := func(other *state.Member) bool {
		return w.runningHook(other) == spec.HookOnLeave && !w.accepted[other.Ordinal]
	}
	if leaving := w.others(m, isLeaving); len(leaving) > 0 {
		w.fail(propertyUndisturbed, "%s begins to leave during the onLeave hook of %v", m.Name(), leaving)
	}
}

// checkEmptyVoter checks a starting member. A voter that has lost its data must join again, or it would break its earlier promises.
func (w *world) checkEmptyVoter(m *state.Member) {
	hasLostData := w.wasDeleted[m.Ordinal] && w.isVoter(m.Ordinal) && w.data[m.Ordinal] == ""
	if hasLostData && slices.Contains(w.hooks, spec.HookOnJoin) && !m.Joining {
		w.fail(propertyIdentity, "%s starts as a voter without its data, and without onJoin", m.Name())
	}
}

// checkInterruption checks a stop that supd has chosen. Only an update may end a hook, and only one that has failed before.
func (w *world) checkInterruption(m *state.Member, why state.StopReason) {
	isCorrection := why == state.WhyRollout && m.HookHasFailed(spec.HookOnLeave)
	if w.runningHook(m) == spec.HookOnLeave && !isCorrection {
		w.fail(propertyUndisturbed, "%s is stopped (%s) during its onLeave hook", m.Name(), why)
	}
}

// checkNewMember checks a first start. A new member might take over data that a leaving one is giving away.
func (w *world) checkNewMember(m *state.Member) {
	leaving := w.others(m, func(other *state.Member) bool { return w.runningHook(other) == spec.HookOnLeave })
	if m.Epoch == 0 && !w.wasDeleted[m.Ordinal] && len(leaving) > 0 {
		w.fail(propertyUndisturbed, "%s starts for the first time during the onLeave hook of %v", m.Name(), leaving)
	}
}

// checkRecreate checks a member that is given a revision.
func (w *world) checkRecreate(m *state.Member, revision string) {
	hasAnother := func(other *state.Member) bool { return other.MayRun() && other.Revision != revision }
	if old := w.others(m, hasAnother); len(old) > 0 && w.hasStrategy(spec.Recreate) {
		w.fail(propertyRecreate, "%s starts with the %s version while %v run another", m.Name(), w.versionOf(revision), old)
	}
}

// checkReport checks that a set whose members all serve does not hide a leave hook that is outstanding, or a list that is wrong.
func (w *world) checkReport() {
	s, members := w.web(), w.members()
	isAbsent := func(m *state.Member) bool { return !s.Wants(m.Ordinal) || !w.serves(m) }
	if len(w.hooks) == 0 || s == nil || len(members) != s.Replicas() || slices.ContainsFunc(members, isAbsent) {
		return
	}
	runsHook := slices.ContainsFunc(members, func(m *state.Member) bool { return w.runningHook(m) == spec.HookOnLeave })
	if !runsHook && w.listsExactlyTheSet() {
		return
	}

	facts := known.Facts{Now: w.now}
	makesWaitsContinue := func(c spec.Condition) bool { return c.Type == spec.ConditionProgressing && c.Status == "True" }
	if slices.ContainsFunc(explain.StatefulSet(w.v, s, facts, nil).Status.Conditions, makesWaitsContinue) {
		return
	}

	isWarning := func(p api.Problem) bool { return p.Reason == "LeaveUnconfirmed" || p.Reason == "LeaveCancelled" }
	if runsHook || !slices.ContainsFunc(w.problems(), isWarning) {
		w.fail(propertyReport, "the set counts as complete, with the voters %v", w.voters)
	}
}
