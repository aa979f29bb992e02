package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/known"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// losing returns a set of three members with the given hooks, from which a fourth was just removed without its onLeave hook.
func losing(t *testing.T, hooks ...string) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3", "n4")
	b.hooked(4, hooks...)
	b.report(spec.MemberFailed, 3)
	b.scale(3, "web-3")
	b.expect("stop 3 ScaleDown")
	b.report(spec.MemberStopped, 3)
	return b
}

var confirmation = &state.ConfirmMembers{Namespace: "default", Name: "web"}

func (b *fixture) problems() []api.Problem {
	return explain.Problems(explain.Reading{View: b.v, Now: b.now, Known: known.Facts{Now: b.now}}, explain.Scope{}, explain.Checkup{}).Items
}

// warns expects status to have a warning with this reason, which offers the confirmation.
func (b *fixture) warns(reason string) {
	b.t.Helper()
	problems := b.problems()
	isExpected := func(p api.Problem) bool {
		confirms := func(r api.Remedy) bool { return r.Command == "supctl confirm-members web" }
		return p.Reason == reason && p.Severity == api.SeverityWarning && slices.ContainsFunc(p.Remedies, confirms)
	}
	if !slices.ContainsFunc(problems, isExpected) {
		b.t.Errorf("got the problems %+v, want the warning %s with the confirmation", problems, reason)
	}
}

func TestAcceptingAMemberNamesTheSkippedHook(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		hooks []string
		want  string
	}{
		{"without afterLeave", []string{spec.HookOnLeave}, "supctl confirm-members web"},
		{"with afterLeave", []string{spec.HookOnLeave, spec.HookAfterLeave}, "leaves its work to the afterLeave hook"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := hookedSet(t, 3, c.hooks...)
			b.report(spec.MemberFailed, 1, 2)
			refusal := b.apply(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2})
			before := b.v
			b.scale(2, "web-1", "web-2")

			warning := strings.Join(preview.SkippedLeaveWarnings(before, b.v, "default", "web"), "\n")
			for _, got := range []string{refusal.Message, warning} {
				if !strings.Contains(got, "skips the onLeave hook of web-2,") || !strings.Contains(got, c.want) {
					t.Errorf("got %q, want the skipped hook of web-2 and %q", got, c.want)
				}
			}
		})
	}
}

// A script for 0.7.0 removes the member with the program's own tools, and confirms nothing.
func TestSkippedHookWarnsUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookOnLeave)
	b.expect("drop 3")
	b.hasNoWaits()

	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 0 Drain")
	b.warns("LeaveUnconfirmed")
	reading := explain.Reading{View: b.v, Now: b.now, Known: known.Facts{Now: b.now}}
	if got := strings.Join(reading.DrainWarnings("n1"), "\n"); !strings.Contains(got, "web-3 may still be listed") {
		t.Errorf("got the drain's warnings %q, want one about web-3", got)
	}

	b.do(confirmation)
	if gone := b.v.Set("default", "web").Gone; len(gone) > 0 {
		t.Errorf("got the removed members %+v, want none", gone)
	}
}

func TestPendingAfterLeaveHoldsADrainUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookOnLeave, spec.HookAfterLeave)
	b.expect("drop 3", "afterLeave 0")

	b.do(&state.DrainNode{Name: "n2"})
	b.expect()
	b.waitsFor("web-3 AfterLeaveRunning, web-1 DrainBudget")
	if err := b.apply(stopNow(b.member(1), state.WhyDrain, 1)); err == nil || err.Reason != spec.ReasonBudget {
		t.Errorf("an earlier plan's stop returned %v, want the reason Budget", err)
	}

	b.do(confirmation)
	b.expect("stop 1 Drain")
}

func TestRunningOnLeaveCountsAfterAScaleUp(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnJoin, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.scale(3)

	b.do(&state.DrainNode{Name: b.member(0).Node})
	b.expect()
	b.waitsFor("web-2 OnLeaveRunning, web-0 DrainBudget")
	if err := b.apply(confirmation); err == nil {
		t.Error("the list was confirmed although the hook may still change it")
	}
}

func TestAddedAfterLeaveMakesUpForASkippedHook(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookOnLeave)
	b.expect("drop 3")
	b.mustSet(3, "a", withHooks(spec.HookOnLeave, spec.HookAfterLeave))
	b.expect("afterLeave 0")
	b.answer(0, spec.HookSucceeded)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 0 Drain")
}

func TestAfterLeaveThatNeedsARestartSaysSo(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookOnLeave)
	b.expect("drop 3")
	b.mustSet(3, "b", withHooks(spec.HookOnLeave, spec.HookAfterLeave))
	b.expect()

	got := fmt.Sprintf("%+v", b.problems())
	if !strings.Contains(got, "no member has the afterLeave hook yet") || strings.Contains(got, "supctl explain web-3") {
		t.Errorf("got the problems %s, want the real cause, and no command for the removed member", got)
	}
}

func TestRemovingAfterLeaveIsNotSilent(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookAfterLeave)
	b.expect("drop 3", "afterLeave 0")
	b.answer(0, spec.HookFailed)
	b.mustSet(3, "a", nil)
	b.hasNoWaits()
	b.warns("LeaveUnconfirmed")
}

func TestScaleUpReplacesAnUnconfirmedMember(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookOnLeave)
	b.expect("drop 3")
	b.scale(4)
	b.expect("reserve 3@n4", "start 3")
	if gone := b.v.Set("default", "web").Gone; len(gone) > 0 {
		t.Errorf("got the removed members %+v, want none", gone)
	}
}

func TestConfirmationWithdrawsAfterLeave(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookAfterLeave)
	b.expect("drop 3", "afterLeave 0")
	b.do(confirmation)
	if asked := b.member(0).Asked; asked != nil {
		t.Errorf("web-0 is still asked for %+v, want no request", asked)
	}
}

// An older node would apply the removal without such a record.
func TestSkippedHookIsNotRecordedBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookOnLeave)
	b.registerAt("old", state.LevelWithout(state.LeaveRecords))
	b.expect("drop 3")
	if gone := b.v.Set("default", "web").Gone; len(gone) > 0 {
		t.Errorf("got the removed members %+v, want none", gone)
	}
}

// The leaving member is removed before the correction has passed its trial there. That must not keep it from the next member.
func TestCorrectionReachesBothLeaveHooks(t *testing.T) {
	t.Parallel()
	slowlyProven := func(s *spec.StatefulSetSpec) {
		withHooks(spec.HookOnLeave, spec.HookAfterLeave)(s)
		s.MinReady = nil
	}
	b := hookedSet(t, 3, spec.HookOnLeave, spec.HookAfterLeave)
	b.now = b.now.Add(time.Hour)
	b.scale(2)
	b.expect("onLeave 2")
	b.answer(2, spec.HookFailed)

	b.mustSet(2, "b", slowlyProven)
	b.restarts(2, "Rollout")
	b.expect("onLeave 2") // without the backoff of the old script
	b.answer(2, spec.HookSucceeded)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "afterLeave 0")

	b.answer(0, spec.HookFailed)
	b.restarts(1, "Rollout")
	if did := b.settle(); !slices.Equal(did, []string{"afterLeave 1"}) || b.v.Set("default", "web").Outdated(b.member(1)) {
		t.Errorf("the plan did %q, want it to run only afterLeave, on the updated web-1", did)
	}

	b.answer(1, spec.HookSucceeded)
	if b.member(0).HookHasFailed(spec.HookAfterLeave) {
		t.Error("the failure on web-0 outlasts the removal, and would count for the next one")
	}
}

func TestAfterLeaveCountsItsAttemptsForEachRemoval(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookAfterLeave)
	b.expect("drop 3", "afterLeave 0")
	b.answer(0, spec.HookSucceeded)
	b.scale(4)
	b.expect("reserve 3@n4", "start 3")

	b.report(spec.MemberFailed, 3)
	b.scale(3, "web-3")
	b.expect("stop 3 ScaleDown")
	b.report(spec.MemberStopped, 3)
	b.expect("drop 3", "afterLeave 0")
	if got := b.member(0).Asked.Times; got != 1 {
		t.Errorf("the second removal begins with attempt %d, want 1", got)
	}
}

// cancelling returns a set whose scale-down is about to be cancelled, after the onLeave hook of web-2 has failed.
func cancelling(t *testing.T) *fixture {
	t.Helper()
	b := hookedSet(t, 3, spec.HookOnJoin, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.answer(2, spec.HookFailed)
	return b
}

func TestMemberThatAFailedHookHasEndedRejoins(t *testing.T) {
	t.Parallel()
	b := cancelling(t)
	b.report(spec.MemberFailed, 2)
	b.scale(3)
	b.now = b.now.Add(time.Minute)
	b.expect("onLeave 2")
	b.answer(2, spec.HookSucceeded)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "reserve 2@n3", "start 2")
	if m := b.member(2); !m.Joining || m.LeaveCancelled {
		t.Errorf("got the member %+v, want a new one that joins", m)
	}
}

func TestMemberThatOutlivesAFailedHookStaysWithAWarning(t *testing.T) {
	t.Parallel()
	b := cancelling(t)
	b.scale(3)
	b.now = b.now.Add(time.Hour)
	b.expect()
	b.warns("LeaveCancelled")

	b.report(spec.MemberFailed, 2) // a later failure has another cause
	b.expect()
	b.do(confirmation)
	if b.member(2).LeaveCancelled {
		t.Error("web-2 is still marked after the confirmation")
	}
}

func deletingOnLeave(s *spec.StatefulSetSpec) {
	withHooks(spec.HookOnJoin, spec.HookOnLeave)(s)
	s.VolumeRetention.WhenScaled = spec.Delete
}

func TestFailingProbeCostsNoVolumeAfterACancelledScaleDown(t *testing.T) {
	t.Parallel()
	b := cancelling(t)
	b.mustSet(3, "a", deletingOnLeave)
	b.do(ideal.MemberReport(b.v, b.member(2), withReadiness(b.member(2), false)))
	b.now = b.now.Add(time.Minute)
	b.expect()
	b.warns("LeaveCancelled")
}

func TestScaleUpThatComesTooLateNamesTheRemoval(t *testing.T) {
	t.Parallel()
	b := cancelling(t)
	b.report(spec.MemberFailed, 2)
	before, scaleUp := b.v, b.definition(3, "a", deletingOnLeave)
	planned, err := preview.Set(before, state.Entry{At: b.now, Cmd: scaleUp}, scaleUp)
	if err != nil || !slices.Equal(planned.Removes, []string{"web-2"}) {
		t.Errorf("got the preview %+v and the error %v, want the removal of web-2", planned, err)
	}

	b.do(scaleUp)
	if got := fmt.Sprint(preview.DataWarnings(before, b.v, "default", "web", b.now)); !strings.Contains(got, "volumes to the trash") {
		t.Errorf("got the warnings %s, want one about the trash", got)
	}
}

func TestUnhealthyLeaverDoesNotHideItsFailingHook(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{2, 3} {
		b := cancelling(t)
		b.report(spec.MemberFailed, 2)
		b.scale(replicas)
		if got := b.problems(); !slices.ContainsFunc(got, func(p api.Problem) bool { return p.Reason == spec.ReasonOnLeaveFailed }) {
			t.Errorf("with %d replicas, got the problems %+v, want the failure of the hook", replicas, got)
		}
	}
}

func TestScaleUpDoesNotHideAFailingAfterLeave(t *testing.T) {
	t.Parallel()
	b := losing(t, spec.HookAfterLeave)
	b.expect("drop 3", "afterLeave 0")
	b.answer(0, spec.HookFailed)
	b.scale(4)
	b.expect("reserve 3@n4")

	if got := fmt.Sprintf("%+v", b.problems()); !strings.Contains(got, "supctl logs web-0 -c hook-afterLeave") {
		t.Errorf("got the problems %s, want the hook's failure with the command for its log", got)
	}
}

var returnToSystemd = &state.ScaleSet{Namespace: "default", Name: "web", Replicas: 3, KeepMembership: true}

func TestMemberThatKeepsItsMembershipRunsNoLeaveHook(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3", "n4")
	b.hooked(4, allHooks...)
	b.do(returnToSystemd)
	b.expect("stop 3 ScaleDown")
	b.report(spec.MemberStopped, 3)
	b.expect("drop 3")

	if gone := b.v.Set("default", "web").Gone; len(gone) > 0 {
		t.Errorf("got the removed members %+v, want none that await a hook or a confirmation", gone)
	}
}

func TestMemberThatStaysOwesItsLeaveHookAgain(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3", "n4")
	b.hooked(4, allHooks...)
	b.do(returnToSystemd)
	b.scale(4)
	b.scale(3)

	if !b.v.OwesLeave(b.v.Set("default", "web"), b.v.Member("default", "web", 3)) {
		t.Error("an ordinary scale-down skips the onLeave hook after a cancelled one that kept the membership")
	}
}

// make sim found these sequences, which have more events than the other searches.
func TestSequencesFromTheLongestSearch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, scenario string
		events         []string
	}{
		{"a repair waits for the removal of a member that has it", "skipped_hook", []string{
			"n1 loses power", "n2 loses power", "n1 is back", "supctl apply, with the crashing version and another member",
			"the onJoin hook of web-3 succeeds", "minutes pass", "n4 loses power",
			"supctl scale web --replicas 3 --accept-unhealthy web-0,web-1,web-2,web-3",
		}},
		{"a correction of afterLeave passes the drains of all members", "drained_leaver", []string{
			"supctl scale web --replicas 2", "supctl node drain n1", "supctl node drain n2",
			"the leave hooks of the original version stop working",
		}},
		{"a quorum ends before the update that corrects afterLeave", "scale_down", []string{
			"supctl scale web --replicas 2", "the onLeave hook of web-2 succeeds", "supctl apply, with the good version",
			"the leader begins to commit its plans late", "the afterLeave hook of web-0 takes effect, and then fails",
			"the probe of web-0 begins to fail", "the cause of the failures ends", "the leader commits its plan",
		}},
		{"an older drain waits for a member that awaits the correction of onLeave", "drained_leaver", []string{
			"supctl scale web --replicas 2", "supctl node drain n1", "supctl node drain n3",
			"the leave hooks of the original version stop working",
		}},
		{"the last record of a cancelled deletion is that of a surplus member", "undelete", []string{
			"supctl scale web --replicas 1", "supctl node drain n1", "supctl node drain n2", "n3 loses power",
			"supctl delete sts/web", "supctl undelete sts/web",
		}},
		{"a broken member serves for a moment before its stop is committed", "scale_down", []string{
			"supctl apply, with the good version", "the probe of web-0 begins to fail", "the leader begins to commit its plans late",
			"supctl apply, with the crashing version", "web-2 becomes ready", "the probe of web-1 begins to fail",
			"the cause of the failures ends", "the leader commits its plan",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := narrowScenarios[slices.IndexFunc(narrowScenarios, func(s scenario) bool { return s.name == c.scenario })]
			if failed := s.replay(t, c.events); failed != nil {
				t.Error(failed.story())
			}
		})
	}
}

// replay lets the named events happen, and checks the recovery. It returns the state with a violation, or nil.
func (s scenario) replay(t *testing.T, names []string) *world {
	w := s.begin(t)
	for _, name := range names {
		possible := slices.Concat(progress(w), recoveries(w))
		for _, source := range slices.Concat(s.commands, s.faults) {
			possible = append(possible, source(w)...)
		}

		i := slices.IndexFunc(possible, func(e event) bool { return e.name == name })
		if i < 0 {
			t.Fatalf("the event %q is not possible after:\n%s", name, w.story())
		}
		w = w.after(possible[i])
	}
	return w.checkRecovery(w.key(), map[uint64]bool{})
}
