package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

func (b *fixture) condition(name string) spec.Condition {
	b.t.Helper()
	s := b.v.Set("default", "web")
	reading := explain.Reading{View: b.v, Now: b.now, Known: known.Facts{Now: b.now}}
	for _, c := range explain.StatefulSet(b.v, s, reading.Known, reading.Waits(s)).Status.Conditions {
		if c.Type == name {
			return c
		}
	}
	return spec.Condition{}
}

func (b *fixture) hasCondition(name, status, text string) {
	b.t.Helper()
	if c := b.condition(name); c.Status != status || !strings.Contains(c.Reason+": "+c.Message, text) {
		b.t.Errorf("got the condition %+v, want %s to be %q with %q", c, name, status, text)
	}
}

func (b *fixture) departs(ordinal int, want state.Departure) {
	b.t.Helper()
	if got := b.v.Set("default", "web").Departure(b.member(ordinal)); got != want {
		b.t.Errorf("web-%d is in the state %d, want %d", ordinal, got, want)
	}
}

func TestStatesOfALeavingMember(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.departs(2, state.Staying)
	b.scale(2)
	b.departs(2, state.Surplus)
	b.expect("onLeave 2")
	b.departs(2, state.HookRunning)
	b.scale(3)
	b.departs(2, state.Cancelling)
	b.hasCondition(spec.ConditionProgressing, "True", "still running on web-2")

	b.answer(2, spec.HookFailed)
	b.departs(2, state.Cancelled)
	b.hasCondition(spec.ConditionLeaveUnfinished, "True", "LeaveCancelled")
	b.scale(2)
	b.departs(2, state.HookFailed)
	b.scale(2, "web-2")
	b.expect("stop 2 ScaleDown")
	b.departs(2, state.Dismissed)

	b = hookedSet(t, 3)
	b.scale(2)
	b.expect("stop 2 ScaleDown")
	b.scale(3)
	b.departs(2, state.Recalled)

	b = handingOver(t)
	b.answer(2, spec.HookSucceeded)
	b.departs(2, state.Left)
}

func slowHook(s *spec.StatefulSetSpec) {
	s.Processes[0].Hooks = spec.Hooks{spec.HookOnLeave: {Command: []string{"/leave"}, Timeout: new(spec.Duration(time.Hour))}}
}

// handingOver returns a set whose member web-2 has begun an onLeave hook with a timeout of an hour.
func handingOver(t *testing.T) *fixture {
	t.Helper()
	b := hookedSet(t, 3)
	b.mustSet(2, "a", slowHook)
	b.expect("onLeave 2")
	return b
}

// retryingBesideANewMember returns a set of four members in which web-2 retries the onLeave hook of a cancelled scale-down.
func retryingBesideANewMember(t *testing.T) *fixture {
	t.Helper()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.scale(4)
	b.answer(2, spec.HookFailed)
	b.settle()
	b.report(spec.MemberRunning, 3)
	b.notReady(2)
	b.now = b.now.Add(time.Minute)
	b.expect("onLeave 2")
	b.report(spec.MemberRunning, 2)
	return b
}

func TestRemovalWaitsForTheOnLeaveHookOfALowerMember(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{2, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			t.Parallel()
			b := retryingBesideANewMember(t)
			b.scale(replicas)
			b.expect()
			if got := b.waits(); !strings.Contains(got, "web-3 HookRunning") {
				t.Errorf("got the waits %q, want web-3 to wait for the hook", got)
			}

			b.answer(2, spec.HookSucceeded)
			b.expect("onLeave 3")
		})
	}
}

func TestAcceptedMemberHidesNoOtherOnLeaveHook(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 5, spec.HookOnLeave)
	from := func(start, replicas int) {
		b.mustSet(replicas, "a", func(s *spec.StatefulSetSpec) {
			withHooks(spec.HookOnLeave)(s)
			s.Ordinals = &spec.Ordinals{Start: start}
		})
	}
	from(1, 4)
	b.expect("onLeave 0")
	from(2, 3)
	b.expect()
	b.scale(3, "web-0")
	b.expect("onLeave 1")
	b.scale(2, "web-0")
	b.expect()
}

func TestHookWithinItsTimeoutIsProgress(t *testing.T) {
	t.Parallel()
	b := handingOver(t)
	b.now = b.now.Add(59 * time.Minute)
	b.hasCondition(spec.ConditionStalled, "False", "")
	b.now = b.now.Add(2 * time.Minute)
	b.hasCondition(spec.ConditionStalled, "True", "OnLeaveRunning")
}

func TestRemovalAfterASlowHookIsProgress(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3)
	b.mustSet(1, "a", slowHook)
	b.expect("onLeave 2")
	b.now = b.now.Add(30 * time.Minute)
	b.answer(2, spec.HookSucceeded)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)

	b.do(b.plan().Commands[0]) // the record of web-2 is dropped, and the next hook has not begun
	b.hasCondition(spec.ConditionStalled, "False", "")
}

func TestRetriesOfAFailingHookHideNoStall(t *testing.T) {
	t.Parallel()
	b := handingOver(t)
	b.now = b.now.Add(30 * time.Minute)
	for range 2 {
		b.hasCondition(spec.ConditionStalled, "False", "")
		b.answer(2, spec.HookFailed)
		b.now = b.now.Add(time.Minute)
		b.expect("onLeave 2")
	}
	b.hasCondition(spec.ConditionStalled, "True", "previous attempt failed: told to")
}

func TestUnreadyMemberKeepsItsRunningHook(t *testing.T) {
	t.Parallel()
	b := handingOver(t)
	b.notReady(2)
	b.now = b.now.Add(20 * time.Minute)
	b.do(&state.DrainNode{Name: b.member(2).Node})
	b.do(&state.DrainNode{Name: b.member(1).Node})
	b.expect()

	got := fmt.Sprintf("%+v", b.problems())
	if !strings.Contains(got, "supctl logs web-2 -c hook-onLeave") || strings.Contains(got, "supctl restart") {
		t.Errorf("got the problems %s, want the hook's log, and no restart", got)
	}
}

func TestScaleDownLastsUntilAfterLeaveHasSucceeded(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookAfterLeave)
	b.expect("drop 3", "afterLeave 0")
	b.hasCondition(spec.ConditionProgressing, "True", "ScalingDown")

	for range 12 {
		b.answer(0, spec.HookFailed)
		b.now = b.now.Add(time.Minute)
		b.expect("afterLeave 0")
	}
	b.hasCondition(spec.ConditionStalled, "True", "afterLeave hook of web-0")
	b.answer(0, spec.HookSucceeded)
	b.hasCondition(spec.ConditionProgressing, "False", "Complete")
}

// Apply must refuse the removal too, because it may have been planned by an earlier leader.
func TestRemovalWithoutTheDefinitionsHook(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		level     state.Level
		isRefused bool
	}{
		{"is refused", state.OwnLevel(), true},
		{"keeps its result beside an older node", state.LevelWithout(state.DefinedDepartures), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := hookedSet(t, 3)
			b.registerAt("other", c.level)
			b.mustSet(2, "b", withHooks(spec.HookOnLeave))
			if planned := b.plan().Commands; len(planned) != 1 || line(planned[0]) != "stop 2 Rollout" {
				t.Errorf("got the plan %+v, want only the update of web-2", planned)
			}

			removal := stopNow(b.member(2), state.WhyScaleDown, 0)
			removal.Gone = true
			if err := b.apply(removal); (err != nil) != c.isRefused {
				t.Errorf("the removal returned %v, want a refusal: %v", err, c.isRefused)
			}
		})
	}
}

func TestPartitionThatWithholdsTheHookIsNamed(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3)
	b.mustSet(2, "b", func(s *spec.StatefulSetSpec) {
		withHooks(spec.HookOnLeave)(s)
		s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{Partition: 3}
	})
	b.expect()
	b.hasCondition(spec.ConditionProgressing, "True", "lower the partition to 2")
}

func TestOnLeaveCannotBeDroppedDuringAScaleDown(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3)
	undo := &state.UndoRollout{Namespace: "default", Name: "web", Revision: b.v.Set("default", "web").Revision}
	b.mustSet(2, "b", withHooks(spec.HookOnLeave))
	if got := fmt.Sprintf("%+v", b.problems()); strings.Contains(got, "rollout undo") {
		t.Errorf("got the problems %s, want no advice to undo", got)
	}

	for _, change := range []state.Command{undo, b.definition(2, "a", nil)} {
		if err := b.apply(change); err == nil || !strings.Contains(err.Message, "supctl scale web --replicas 3") {
			t.Errorf("%s returned %v, want a refusal that names the scale-up", state.Kind(change), err)
		}
	}
	b.scale(3)
	b.do(undo)
}

func TestOnLeaveCannotBeDroppedTogetherWithAMember(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	if err := b.set(2, "a", nil); err == nil || !strings.Contains(err.Message, "First scale down with the hook") {
		t.Errorf("the definition without the hook returned %v, want a refusal", err)
	}
}

func TestUndoCannotDropTheOnlyLeaveHook(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3)
	undo := &state.UndoRollout{Namespace: "default", Name: "web", Revision: b.v.Set("default", "web").Revision}
	b.mustSet(2, "b", withHooks(spec.HookAfterLeave))
	if err := b.apply(undo); err == nil {
		t.Error("the undo was accepted, and web-2 would go without afterLeave")
	}
}

func TestOldFileThatDropsTheHookAndTheMemberRunsTheHook(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.mustSet(2, "b", nil)
	b.expect("onLeave 2")
}

func TestUndoOfAddedHooksLeavesNoneDue(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3)
	previous := b.v.Set("default", "web").Revision
	b.mustSet(3, "b", withHooks(spec.HookOnLeave, spec.HookAfterLeave))
	b.converge()
	b.scale(2)
	b.expect("onLeave 2")
	b.answer(2, spec.HookSucceeded)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "afterLeave 0")

	b.do(&state.UndoRollout{Namespace: "default", Name: "web", Revision: previous})
	if gone := b.v.Set("default", "web").Gone; len(gone) > 0 {
		t.Errorf("got the removed members %+v, want none", gone)
	}
}

func TestPreviewNamesTheLoweredBudget(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3)
	growth := b.definition(5, "b", func(s *spec.StatefulSetSpec) {
		onePerNode(s)
		unavailable("40%")(s)
	})
	planned, err := preview.Set(b.v, state.Entry{At: b.now, Cmd: growth}, growth)
	if err != nil || !strings.Contains(fmt.Sprint(planned.Notes), "at most 1 of 5 members will be stopped at a time, because") {
		t.Errorf("got the preview %+v and the error %v, want a budget of one", planned, err)
	}
}

// deleted returns a cluster whose set of three members, with the given hooks, has been deleted.
func deleted(t *testing.T, hooks ...string) *fixture {
	t.Helper()
	b := hookedSet(t, 3, hooks...)
	b.deletes(2, 1, 0)
	return b
}

func (b *fixture) joining() (ordinals []int) {
	for _, m := range b.v.SetMembers("default", "web") {
		if m.Joining {
			ordinals = append(ordinals, m.Ordinal)
		}
	}
	return ordinals
}

func TestUndeletedMembersDoNotWaitForAnAbsentOne(t *testing.T) {
	t.Parallel()
	b := deleted(t, allHooks...)
	b.lose("n1")
	b.do(undeleteWeb())
	b.expect("reserve 1@n2 2@n3", "start 1", "start 2")
	if got := b.joining(); len(got) > 0 || b.member(1).Bootstrap {
		t.Errorf("the members %v join, and web-1 bootstraps: %v. Want neither", got, b.member(1).Bootstrap)
	}

	b.report(spec.MemberRunning, 1, 2)
	b.do(&state.DrainNode{Name: "n2"})
	b.expect()
}

func TestUndeletedMemberWithoutItsDataJoins(t *testing.T) {
	t.Parallel()
	b := deleted(t, allHooks...)
	b.release("data-web-2")
	b.do(undeleteWeb())
	b.expect("reserve 0@n1 1@n2 2@n3", "start 0", "start 1")
	b.report(spec.MemberRunning, 0, 1)
	b.expect("start 2")
	if got := b.joining(); !slices.Equal(got, []int{2}) {
		t.Errorf("the members %v join, want only web-2", got)
	}
}

func TestUndeleteCancelsAnInterruptedScaleDown(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, allHooks...)
	b.scale(1)
	b.expect("onLeave 2")
	b.deletes(2, 1, 0)

	before := b.v
	b.do(undeleteWeb())
	b.expect("reserve 0@n1 1@n2 2@n3", "start 0", "start 1", "start 2")
	if got := fmt.Sprint(preview.UndeleteWarnings(before, b.v, undeleteWeb())); !strings.Contains(got, "3 members instead of 1") {
		t.Errorf("got the warnings %s, want one about the size", got)
	}
}

func TestUndeleteComparesPositions(t *testing.T) {
	t.Parallel()
	b := deleted(t, spec.HookPosition)
	b.do(undeleteWeb())
	b.settle()
	for ordinal, position := range []int64{5, 9, 7} {
		b.position(ordinal, position)
	}
	b.settle()
	if !b.member(1).Bootstrap || b.member(0).Bootstrap {
		t.Error("web-1 has the newest data, but is not the one that bootstraps")
	}
}

func TestScaleDownOfAnAbsentUndeletedMemberWarns(t *testing.T) {
	t.Parallel()
	b := deleted(t, spec.HookOnLeave)
	b.lose("n3")
	b.do(undeleteWeb())
	b.settle()
	b.report(spec.MemberRunning, 0, 1)
	b.scale(2, "web-2")
	b.warns("LeaveUnconfirmed")
}

func TestRecreatedSetNamesTheMembersThatItLeavesOut(t *testing.T) {
	t.Parallel()
	for name, level := range map[string]state.Level{
		"after a deletion by this version": state.OwnLevel(),
		"after a deletion by 0.8.0":        state.LevelWithout(state.DefinedDepartures),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := hookedSet(t, 3, spec.HookOnLeave)
			b.registerAt("other", level)
			b.deletes(2, 1, 0)
			b.registerAt("other", state.OwnLevel())

			before := b.v
			b.mustSet(1, "a", withHooks(spec.HookOnLeave))
			if got := fmt.Sprint(preview.DataWarnings(before, b.v, "default", "web", b.now)); !strings.Contains(got, "may still list web-1, web-2") {
				t.Errorf("got the warnings %s, want one about web-1 and web-2", got)
			}
			b.warns("LeaveUnconfirmed")
			if got := fmt.Sprintf("%+v", b.problems()); !strings.Contains(got, "supctl scale --replicas 3 web Effect:adds") {
				t.Errorf("got the problems %s, want the scale-up that brings both back", got)
			}
		})
	}
}

func TestVolumesThatARecreatedSetLeavesOutAreNamed(t *testing.T) {
	t.Parallel()
	b := deleted(t, allHooks...)
	for _, replicas := range []int{2, 3} {
		before := b.v
		b.mustSet(replicas, "a", deletingOnLeave)
		if got := fmt.Sprint(preview.DataWarnings(before, b.v, "default", "web", b.now)); !strings.Contains(got, "supctl volume release data-web-2") {
			t.Errorf("with %d replicas, got the warnings %s, want the release of data-web-2", replicas, got)
		}
	}
}

func TestRecreatedSetWithoutLeaveHooksLeavesNothingOpen(t *testing.T) {
	t.Parallel()
	b := deleted(t)
	b.mustSet(2, "a", nil)
	b.expect("reserve 0@n1 1@n2", "start 0")
	b.hasCondition(spec.ConditionLeaveUnfinished, "", "")
}

// One of three voters has no quorum, so no afterLeave hook could succeed before the others are back.
func TestRecreatedSetTakesItsMembersBack(t *testing.T) {
	t.Parallel()
	b := deleted(t, allHooks...)
	withQuorum := func(s *spec.StatefulSetSpec) {
		withHooks(allHooks...)(s)
		inParallel(s)
	}
	b.mustSet(1, "a", withQuorum)
	b.expect("reserve 0@n1", "start 0")
	b.scale(3)
	b.expect("reserve 1@n2 2@n3", "start 1", "start 2")
}
