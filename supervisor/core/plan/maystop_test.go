package plan_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// asking gives a set a mayStop probe.
func asking(s *spec.StatefulSetSpec) {
	s.Processes[0].MayStop = &spec.Probe{Exec: []string{"may-stop"}}
}

// askingSet starts a set with a mayStop probe on n1. No member has answered yet.
func askingSet(t *testing.T, replicas int) *fixture {
	t.Helper()
	return onOneNode(t, replicas, asking)
}

// answers reports members as running, with the given mayStop answer.
func (b *fixture) answers(answer string, ordinals ...int) {
	b.t.Helper()
	b.observe(func(s *state.Observation) {
		since := b.now
		s.MayStop = &spec.Consent{Answer: answer, Since: &since, Message: "rebalancing"}
	}, ordinals...)
}

// observe reports members as healthy, except for what change modifies.
func (b *fixture) observe(change func(*state.Observation), ordinals ...int) {
	b.t.Helper()
	for _, o := range ordinals {
		m := b.v.Member("default", "web", o)
		seen := state.Observation{Epoch: m.Epoch, Phase: spec.MemberRunning, Started: true, Ready: true, Steady: true, Role: m.Seen.Role, MayStop: m.Seen.MayStop}
		change(&seen)
		b.see(m, seen)
	}
}

// A rollout stops each member only after that member has answered yes. An unknown answer counts as no.
func TestRolloutAsksEachMember(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 2)
	b.mustSet(2, "b", asking)
	b.expect()
	if w := b.plan().Waits; len(w) != 1 || w[0].Reason != "MayStop" || w[0].Subject != "web-1" || !strings.Contains(w[0].Message, "the probe has not run yet") {
		t.Errorf("before any answer, the waits are %+v, want web-1 to wait for its first probe", w)
	}
	b.answers(spec.No, 1)
	b.answers(spec.Yes, 0)
	b.expect()
	if w := b.plan().Waits; len(w) != 1 || !strings.Contains(w[0].Message, "the answer has been no since 03:04:05: rebalancing") {
		t.Errorf("after a refusal, the waits are %+v, want one that quotes it", w)
	}
	b.answers(spec.Yes, 1)
	b.restarts(1, "Rollout")
	b.expect("stop 0 Rollout")
}

// A yes in the log is not enough. The leader asks again, and neither a no nor a missing answer allows the stop.
func TestAYesMustBeFresh(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 1)
	b.answers(spec.Yes, 0)
	b.do(&state.Restart{Namespace: "default", Set: "web"})
	word := plan.NotAsked
	asked := func() plan.Plan {
		return plan.Make(b.v, b.now, plan.Facts{MayStop: func(*state.Member) plan.Answer { return word }})
	}
	m := b.v.Member("default", "web", 0)
	want := plan.Ask{Namespace: "default", Set: "web", Ordinal: 0, Node: "n1", Epoch: m.Epoch}
	if p := asked(); len(p.Commands) > 0 || len(p.Asks) != 1 || p.Asks[0] != want {
		t.Errorf("without a fresh answer, the plan is %+v, want only a question to web-0", p)
	}
	word = plan.SaidNo
	if p := asked(); len(p.Commands) > 0 || len(p.Asks) > 0 || len(p.Waits) != 1 || p.Waits[0].Reason != "MayStop" {
		t.Errorf("after a fresh no, the plan is %+v, want only a MayStop wait", p)
	}
	mute := "node n1 is silent since 15:04:05"
	p := plan.Make(b.v, b.now, plan.Facts{MayStop: func(*state.Member) plan.Answer { return word }, Unreachable: func(*state.Member) string { return mute }})
	if len(p.Waits) != 1 || p.Waits[0].Reason != "MayStop" || !strings.Contains(p.Waits[0].Message, "the answer is unknown: "+mute) {
		t.Errorf("for an unreachable member, the waits are %+v, want one that says the answer is unknown", p.Waits)
	}
	word = plan.SaidYes
	p = asked()
	if len(p.Commands) != 1 {
		t.Fatalf("after a fresh yes, the plan is %+v, want one command", p)
	}
	stop := p.Commands[0]
	if c, ok := stop.(*state.StopMember); !ok || !c.IfMayStop {
		t.Errorf("after a fresh yes, the command is %+v, want a StopMember with IfMayStop", stop)
	}
	b.answers(spec.No, 0) // this report enters the log before the stop
	if err := b.apply(stop); err == nil || !strings.Contains(err.Message, "has not allowed the stop") {
		t.Errorf("a stop after a refusal returned %v, want it refused", err)
	}
	b.do(&state.SetFrozen{Frozen: true})
	b.answers(spec.Yes, 0)
	word = plan.NotAsked
	if p := asked(); len(p.Asks) > 0 {
		t.Errorf("the frozen cluster asks %+v, want no questions", p.Asks)
	}
}

func TestDrainAndScaleDownAsk(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 3)
	b.answers(spec.Yes, 0, 1)
	b.answers(spec.No, 2)
	b.do(&state.DrainNode{Name: "n1"})
	// web-2 keeps running, and does not delay the drain of the other members.
	b.waitsFor("web-2 MayStop, web-0 DrainBudget")
	b.expect("stop 1 Drain")
	b.do(&state.CordonNode{Name: "n1"})
	b.report(spec.MemberStopped, 1)
	b.expect("start 1")
	b.report(spec.MemberRunning, 1)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2})
	b.expect()
	b.waitsFor("web-2 MayStop")
	// Accepting the member by name overrides its refusal.
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2, AcceptUnhealthy: []string{"web-2"}})
	b.expect("stop 2 ScaleDown")
}

// A member that was accepted as lost but stayed in the set is asked like the others.
func TestAcceptedOnceIsAskedLater(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 3)
	b.answers(spec.Yes, 0, 2)
	b.answers(spec.No, 1)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2, AcceptUnhealthy: []string{"web-1", "web-2"}})
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2")
	b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{1}})
	b.expect()
	b.waitsFor("web-1 MayStop")
}

// A refusal never blocks permanently. It does not protect a member that a user deletes, an unhealthy member, or any member
// once the probe is removed.
func TestRefusalCanBeOverridden(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 3)
	b.answers(spec.No, 0, 1, 2)
	b.mustSet(3, "b", asking)
	b.expect()
	b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 2})
	b.report(spec.MemberStopped, 2)
	b.expect("start 2")
	b.report(spec.MemberRunning, 2)
	b.expect()
	b.observe(func(s *state.Observation) { s.Ready, s.Steady = false, false }, 1)
	b.now = b.now.Add(11 * time.Second)
	b.restarts(1, "Rollout")
	b.expect()
	b.waitsFor("web-0 MayStop")
	b.mustSet(3, "b", nil)
	b.expect("stop 0 Rollout")
}

// A member that was never available on its revision is replaced automatically, whatever its probe answers.
func TestBrokenRevisionIsReplacedWithoutConsent(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 2)
	b.answers(spec.Yes, 0, 1)
	b.mustSet(2, "bad", asking)
	b.expect("stop 1 Rollout")
	b.report(spec.MemberStopped, 1)
	b.expect("start 1")
	b.observe(func(s *state.Observation) {
		s.Ready, s.Steady, s.MayStop = false, false, &spec.Consent{Answer: spec.No}
	}, 1)
	b.expect()
	b.mustSet(2, "good", asking)
	b.expect("stop 1 Rollout")
}

// With Recreate, one refusal keeps all members running.
func TestRecreateWaitsForAll(t *testing.T) {
	t.Parallel()
	recreate := func(s *spec.StatefulSetSpec) {
		asking(s)
		s.UpdateStrategy.Type = spec.Recreate
	}
	b := onOneNode(t, 3, recreate)
	b.answers(spec.Yes, 0, 2)
	b.answers(spec.No, 1)
	b.mustSet(3, "b", recreate)
	b.expect()
	b.waitsFor("web-1 MayStop")
	b.answers(spec.Yes, 1)
	b.expect("stop 2 Rollout", "stop 1 Rollout", "stop 0 Rollout")
}

// Neither the deletion of a set nor a cluster shutdown runs the mayStop probe.
func TestShutdownAndDeletionNeedNoConsent(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 2)
	b.do(&state.SetStopping{Stopping: true})
	b.expect("stop 1 Shutdown")
	b.report(spec.MemberStopped, 1)
	b.do(&state.SetStopping{})
	b.expect("start 1")
	b.report(spec.MemberRunning, 1)
	b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
	b.expect("stop 1 SetDeleted")
}

func leaderLast(s *spec.StatefulSetSpec) {
	s.Processes[0].Role = &spec.Probe{Exec: []string{"role"}}
	s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{RoleLast: "leader"}
}

func (b *fixture) role(role string, ordinals ...int) {
	b.t.Helper()
	b.observe(func(s *state.Observation) { s.Role = role }, ordinals...)
}

func TestRolloutUpdatesTheLeaderLast(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 3, leaderLast)
	b.role("leader", 2)
	b.role("follower", 0, 1)
	b.mustSet(3, "b", leaderLast)
	step := func(o int) {
		t.Helper()
		b.report(spec.MemberStopped, o)
		b.settle()
		b.report(spec.MemberRunning, o)
		b.role("follower", o)
	}
	b.expect("stop 1 Rollout")
	if got := b.waits(); !strings.Contains(got, "web-0 Budget") {
		t.Errorf("got the waits %q, want them to include web-0 Budget", got)
	}
	step(1)
	b.expect("stop 0 Rollout")
	// Meanwhile the role moves to a member that is already updated, and back.
	b.role("follower", 2)
	b.role("leader", 1)
	b.role("leader", 2)
	step(0)
	b.expect("stop 2 Rollout")
	step(2)
	b.expect("SetCurrent")
}

// The leader waits only for members that can be updated before it.
func TestLeaderDoesNotWaitForASilentNode(t *testing.T) {
	t.Parallel()
	wide := func(s *spec.StatefulSetSpec) {
		leaderLast(s)
		s.UpdateStrategy.RollingUpdate.MaxUnavailable = "3"
	}
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(3, "a", wide)
	for o := range 3 {
		b.settle()
		b.report(spec.MemberRunning, o)
	}
	b.settle()
	b.role("leader", 2)
	b.mustSet(3, "b", wide)
	n := b.v.Node("n1")
	b.do(&state.SetNode{Name: "n1", State: spec.NodeSuspect, IfGeneration: n.Generation})
	p := b.plan()
	if len(p.Commands) != 1 || line(p.Commands[0]) != "stop 1 Rollout" {
		t.Errorf("got the commands %+v, want only the stop of web-1", p.Commands)
	}
	waits := ""
	for _, w := range p.Waits {
		waits += w.Subject + " " + w.Reason + " (" + w.Message + ") "
	}
	if !strings.Contains(waits, "web-2 RoleLast (will be restarted last because its role is leader (web-1 is next))") {
		t.Errorf("got the waits %s, want web-2 to wait for web-1 with RoleLast", waits)
	}
	b.expect("stop 1 Rollout", "stop 2 Rollout") // web-0's node is Suspect
}

// The onLeave hook begins a removal, so a member must consent before it runs. The member is not asked again once it has
// left.
func TestAMemberIsAskedBeforeItLeaves(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, func(s *spec.StatefulSetSpec) {
		asking(s)
		withHooks(spec.HookOnLeave)(s)
	})
	b.answers(spec.Yes, 0)
	b.answers(spec.No, 1)
	b.scale(1)
	b.expect()
	b.waitsFor("web-1 MayStop")
	b.answers(spec.Yes, 1)
	b.expect("onLeave 1")
	b.answers(spec.No, 1)
	if got := b.waits(); got != "web-1 OnLeaveRunning" {
		t.Errorf("while the hook runs, the waits are %q, want web-1 OnLeaveRunning", got)
	}
	b.answer(1, spec.HookFailed)
	b.now = b.now.Add(time.Minute)
	b.expect()
	if got := b.waits(); got != "web-1 MayStop" {
		t.Errorf("after the hook has failed, the waits are %q, want web-1 MayStop", got)
	}
	b.answers(spec.Yes, 1)
	b.expect("onLeave 1")
	b.answers(spec.No, 1) // it refuses because it no longer has peers
	b.answer(1, spec.HookSucceeded)
	b.expect("stop 1 ScaleDown")
}

// A member on a silent node cannot be asked. If its consent is needed, the wait for the node mentions that.
func TestWaitForASilentNodeMentionsMayStop(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		change func(*fixture)
		asked  bool
	}{
		{"a rollout", func(b *fixture) { _ = b.set(1, "b", asking) }, true},
		{"a restart", func(b *fixture) { b.do(&state.Restart{Namespace: "default", Set: "web"}) }, true},
		{"a drain", func(b *fixture) { b.do(&state.DrainNode{Name: "n1"}) }, true},
		{"a Recreate rollout", func(b *fixture) {
			_ = b.set(1, "b", func(s *spec.StatefulSetSpec) { asking(s); s.UpdateStrategy.Type = spec.Recreate })
		}, true},
		{"a rollout that removes the probe", func(b *fixture) { _ = b.set(1, "b", nil) }, false},
	} {
		b := askingSet(t, 1)
		b.answers(spec.Yes, 0)
		b.do(&state.SetNode{Name: "n1", State: spec.NodeSuspect, Reason: "silent", IfGeneration: b.v.Node("n1").Generation})
		c.change(b)
		b.expect()
		says := ""
		for _, w := range b.plan().Waits {
			says += w.Message + "\n"
		}
		if want := "is reachable again. Its mayStop answer is unknown because node n1 has not responded since 03:04:05"; strings.Contains(says, want) != c.asked {
			t.Errorf("%s has the waits\n%sand the presence of %q must be %v", c.name, says, want, c.asked)
		}
	}
}
