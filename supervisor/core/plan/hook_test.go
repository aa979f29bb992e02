package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func withHooks(names ...string) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.Processes[0].Hooks = spec.Hooks{}
		for _, n := range names {
			s.Processes[0].Hooks[n] = spec.Hook{Command: []string{"/" + n}}
		}
	}
}

// hooked starts web with the given hooks.
func (b *fixture) hooked(replicas int, names ...string) {
	b.t.Helper()
	b.mustSet(replicas, "a", withHooks(names...))
	for o := range replicas {
		b.settle()
		b.report(spec.MemberRunning, o)
	}
	b.settle()
}

// hookedSet returns a cluster of three nodes with a running set that has the given hooks.
func hookedSet(t *testing.T, replicas int, names ...string) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3")
	b.hooked(replicas, names...)
	return b
}

func (b *fixture) member(o int) *state.Member { return b.v.Member("default", "web", o) }

// answer adds the result of the requested hook to a member's last observation.
func (b *fixture) answer(o int, result string) {
	b.t.Helper()
	m := b.member(o)
	if m.Asked == nil {
		b.t.Fatalf("no hook was requested from web-%d", o)
	}
	seen := m.Seen
	seen.Hooks = []spec.HookStatus{{Name: m.Asked.Hook, Process: "main", State: result, Run: m.Asked.Run, Attempts: 1, Message: "told to", At: b.now}}
	b.see(m, seen)
}

func (b *fixture) scale(n int, accept ...string) {
	b.t.Helper()
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: n, AcceptUnhealthy: accept})
}

func TestARemovalWaitsForOnLeave(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.scale(1)
	b.expect("onLeave 2")
	b.waitsFor("web-2 OnLeaveRunning")
	// Apply enforces the hook too, whatever a planner proposes.
	m := b.member(2)
	err := b.apply(&state.StopMember{Namespace: "default", Set: "web", Ordinal: 2, Gone: true, Why: "ScaleDown", IfEpoch: m.Epoch, IfGeneration: m.Generation})
	if err == nil || err.Reason != "OnLeave" {
		t.Errorf("a removal before the hook returned %v, want the reason OnLeave", err)
	}
	b.answer(2, spec.HookSucceeded)
	// The member has left, so it no longer has to be healthy.
	b.reportSteady(spec.MemberFailed, false, 2)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "onLeave 1")
	b.answer(1, spec.HookSucceeded)
	b.expect("stop 1 ScaleDown")
	b.report(spec.MemberStopped, 1)
	b.expect("drop 1")
	b.hasNoWaits()
}

func TestABegunRemovalFinishesBeforeHigherMembersLeave(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.answer(2, spec.HookSucceeded)
	b.expect("stop 2 ScaleDown")
	b.scale(4)
	b.settle()
	b.scale(2, "web-2", "web-3")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "stop 3 ScaleDown", "drop 3")
}

func TestOnLeaveThatFailsHoldsTheRemoval(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.answer(2, spec.HookFailed)
	asked := 0
	for range 600 {
		b.now = b.now.Add(time.Second)
		for _, c := range b.settle() {
			if c != "onLeave 2" {
				t.Fatalf("the plan did %s, want only retries of onLeave 2", c)
			}
			asked++
			b.answer(2, spec.HookFailed)
		}
	}
	if asked < 10 || asked > 20 {
		t.Errorf("the hook was retried %d times in ten minutes, want 10 to 20 with a backoff of up to a minute", asked)
	}
	if p := b.plan(); len(p.Waits) == 0 || p.Waits[0].Reason != "OnLeaveFailed" || !strings.Contains(p.Waits[0].Message, "told to") {
		t.Errorf("got the waits %+v, want OnLeaveFailed with the hook's message", p.Waits)
	}
	// Accepting the member as unhealthy skips the hook.
	b.scale(2, "web-2")
	b.expect("stop 2 ScaleDown")
}

// An onLeave hook may end its own program before it can report success. The hook is then retried although the member is
// unhealthy. The other members must still be healthy.
func TestOnLeaveIsRetriedAfterItEndedItsMember(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.answer(2, spec.HookFailed)
	b.report(spec.MemberFailed, 2)
	b.report(spec.MemberFailed, 0)
	b.now = b.now.Add(time.Minute)
	b.expect()
	b.report(spec.MemberRunning, 0)
	b.expect("onLeave 2")
	b.answer(2, spec.HookSucceeded)
	b.expect("stop 2 ScaleDown")
}

func TestLostLeaverMustBeAcceptedByName(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave, spec.HookAfterLeave)
	b.scale(2)
	b.expect("onLeave 2")
	node := b.member(2).Node
	b.lose(node)
	b.expect()
	if got := b.waits(); !strings.Contains(got, "web-2 ScaleDownBlocked") {
		t.Errorf("got the waits %q, want them to include web-2 ScaleDownBlocked", got)
	}
	b.scale(2, "web-2")
	b.expect("stop 2 ScaleDown")
	b.do(&state.ForgetNode{Name: node, ID: b.v.Node(node).ID})
	b.expect("drop 2", "afterLeave 0")
	b.answer(0, spec.HookSucceeded)
	b.expect()
	b.hasNoWaits()
}

// A member whose onLeave hook succeeds is removed even if the set has been scaled up again. It returns as a joining member.
func TestMemberThatLeftIsRemovedAndRejoins(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.scale(3)
	b.expect() // a hook that is running cannot be cancelled
	b.waitsFor("web-2 OnLeaveRunning")
	b.answer(2, spec.HookSucceeded)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	did := b.settle()
	if len(did) != 3 || did[0] != "drop 2" || !strings.HasPrefix(did[1], "reserve 2@") || did[2] != "start 2" {
		t.Errorf("the plan did %q, want it to drop, reserve and start web-2", did)
	}
	if m := b.member(2); !m.Joining || m.VolumesState != "returned" || m.RanOnLeave() {
		t.Errorf("got the member %+v, want it joining with its old volumes", m)
	}
}

// A member whose onLeave hook has failed stays if the set is scaled up again.
func TestScaleUpCancelsAFailedLeave(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookOnLeave)
	b.scale(2)
	b.expect("onLeave 2")
	b.answer(2, spec.HookFailed)
	b.scale(3)
	b.now = b.now.Add(time.Hour)
	b.expect()
	b.hasNoWaits()
}

func TestAfterLeaveRunsOnARemainingMember(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookAfterLeave)
	b.scale(1)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "afterLeave 0")
	if got := b.waits(); !strings.Contains(got, "web-2 AfterLeaveRunning") || !strings.Contains(got, "web-1 AfterLeaveWaits") {
		t.Errorf("got the waits %q, want web-2 AfterLeaveRunning and web-1 AfterLeaveWaits", got)
	}
	// The member restarts after the request. The hook may not have run, so the planner requests it again.
	b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 0})
	b.report(spec.MemberStopped, 0)
	if got := b.settle(); !slices.Equal(got, []string{"afterLeave 1", "start 0"}) && !slices.Equal(got, []string{"start 0", "afterLeave 1"}) {
		t.Errorf("the plan did %q, want it to start web-0 and run afterLeave on web-1", got)
	}
	b.report(spec.MemberRunning, 0)
	b.expect()
	b.answer(1, spec.HookFailed)
	b.expect("afterLeave 0") // no hook is running, so the lowest healthy member is chosen
	b.answer(0, spec.HookFailed)
	b.expect()
	b.now = b.now.Add(2 * time.Minute)
	b.expect("afterLeave 0")
	// After a scale-up, the new member with the removed ordinal waits for the hook too.
	b.scale(3)
	did := b.settle()
	if len(did) != 1 || !strings.HasPrefix(did[0], "reserve 2@") || !strings.Contains(b.waits(), "web-2 AfterLeaveWaits") {
		t.Errorf("the plan did %q with the waits %q, want web-2 reserved and waiting for afterLeave", did, b.waits())
	}
	b.answer(0, spec.HookSucceeded)
	b.expect("start 2")
}

// The removals continue once the definition no longer has the failing afterLeave hook.
func TestRemovingAfterLeaveUnblocksRemovals(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3, spec.HookAfterLeave)
	b.scale(1)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "afterLeave 0")
	b.answer(0, spec.HookFailed)
	b.mustSet(1, "a", nil)
	b.expect("stop 1 ScaleDown")
	b.report(spec.MemberStopped, 1)
	b.expect("drop 1")
}

// No afterLeave hook is due for the last member, because no member is left to run it.
func TestLastMemberNeedsNoAfterLeave(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.hooked(2, spec.HookAfterLeave)
	b.scale(0)
	b.expect("stop 1 ScaleDown")
	b.report(spec.MemberStopped, 1)
	b.expect("drop 1", "afterLeave 0")
	b.answer(0, spec.HookSucceeded)
	b.expect("stop 0 ScaleDown")
	b.report(spec.MemberStopped, 0)
	b.expect("drop 0")
	if s := b.v.Set("default", "web"); len(s.Gone) != 0 {
		t.Errorf("afterLeave is still due for %+v, want it due for no member", s.Gone)
	}
}

// An afterLeave hook does not delay a removal if all remaining members are accepted as lost.
func TestAfterLeaveIsSkippedIfAllAreLost(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.hooked(2, spec.HookAfterLeave)
	b.reportSteady(spec.MemberFailed, false, 0)
	b.scale(0, "web-0")
	b.expect("stop 1 ScaleDown")
	b.report(spec.MemberStopped, 1)
	b.expect("drop 1", "stop 0 ScaleDown")
}

func TestSetIsFormedOnlyAfterOnFormed(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	if err := b.set(3, "a", func(s *spec.StatefulSetSpec) {
		withHooks(spec.HookOnFormed)(s)
		s.PodManagementPolicy = spec.Parallel
	}); err != nil {
		t.Fatal(err)
	}
	b.settle()
	started := func(o int) { // the member cannot become ready before the hook has run
		m := b.member(o)
		b.see(m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberRunning, Started: true, StartedAt: b.now, StartedOK: b.now})
	}
	started(0)
	started(1)
	b.now = b.now.Add(2 * time.Second)
	b.expect()
	started(2)
	b.expect()
	b.now = b.now.Add(2 * time.Second)
	b.expect("onFormed 0")
	if got := b.waits(); !strings.Contains(got, "web OnFormedRunning") {
		t.Errorf("got the waits %q, want them to include web OnFormedRunning", got)
	}
	b.answer(0, spec.HookFailed)
	b.expect()
	b.now = b.now.Add(2 * time.Second)
	b.expect("onFormed 0")
	s := b.v.Set("default", "web")
	if err := b.apply(&state.MarkFormed{Namespace: "default", Name: "web", IfGeneration: s.Meta.Generation}); err == nil || err.Reason != "OnFormed" {
		t.Errorf("MarkFormed before the hook returned %v, want the reason OnFormed", err)
	}
	b.answer(0, spec.HookSucceeded)
	b.expect()
	b.report(spec.MemberRunning, 0, 1, 2)
	b.expect("MarkFormed")
	// The hook does not run again after a restart.
	b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{0}})
	b.restarts(0, "Restart")
	b.expect()
}

// The last member runs no onLeave hook, and bootstraps the set when it returns.
func TestScaledToZeroAndBack(t *testing.T) {
	t.Parallel()
	for _, hooks := range [][]string{{spec.HookOnLeave, spec.HookOnJoin}, {spec.HookOnLeave, spec.HookOnJoin, spec.HookPosition}} {
		b := newFixture(t, "n1", "n2")
		b.hooked(2, hooks...)
		b.scale(0)
		b.expect("onLeave 1")
		b.answer(1, spec.HookSucceeded)
		b.expect("stop 1 ScaleDown")
		b.report(spec.MemberStopped, 1)
		b.expect("drop 1", "stop 0 ScaleDown")
		b.report(spec.MemberStopped, 0)
		b.expect("drop 0")
		b.scale(2)
		b.settle()
		if m := b.member(0); !m.Bootstrap || m.Epoch == 0 {
			t.Errorf("got web-0 as %+v, want it started and bootstrapping", m)
		}
		b.report(spec.MemberRunning, 0)
		b.settle()
		if m := b.member(1); m.Bootstrap || !m.Joining {
			t.Errorf("got web-1 as %+v, want it joining and not bootstrapping", m)
		}
	}
}

// If all members are down and the lowest has lost its data, the next member bootstraps and the lowest joins.
func TestMemberWithANewVolumeDoesNotBootstrap(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 3)
	b.lose("n1")
	b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-0"})
	b.report(spec.MemberStopped, 1, 2)
	b.settle()
	for o, want := range []bool{false, true, false} {
		if m := b.member(o); m.Bootstrap != want || m.Joining != (o == 0) {
			t.Errorf("web-%d has bootstrap=%v and joining=%v, want web-1 to bootstrap and web-0 to join", o, m.Bootstrap, m.Joining)
		}
	}
}
