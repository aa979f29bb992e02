package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
)

// converge acts as the agents until nothing changes, and returns the stopped ordinals in order. Members stop and start
// immediately, and are healthy unless their program is called bad.
func (b *fixture) converge() (stops []int) {
	b.t.Helper()
	for range 200 {
		for _, line := range b.settle() {
			var o int
			var why string
			if n, _ := fmt.Sscanf(line, "stop %d %s", &o, &why); n == 2 {
				stops = append(stops, o)
			}
		}
		moved := false
		for _, m := range b.v.SetMembers("default", "web") {
			seen, acts := ideal.Agent{Now: b.now, Manual: true}.Next(m)
			if !acts {
				continue
			}
			if seen.Started && b.program(m) == "bad" {
				seen.Phase = spec.MemberFailed
			}
			b.report(seen.Phase, m.Ordinal)
			moved = true
			break // one at a time, and the planner sees each
		}
		if !moved {
			return stops
		}
	}
	b.t.Fatal("the set has not settled after 200 reports")
	return nil
}

// program returns the command that a member runs.
func (b *fixture) program(m *state.Member) string {
	return b.v.Revision("default", "web", m.Revision).Template.Processes[0].Command[0]
}

// all expects three healthy members that run the given program.
func (b *fixture) all(program string) {
	b.t.Helper()
	members := b.v.SetMembers("default", "web")
	if len(members) != 3 {
		b.t.Fatalf("%d members, want 3", len(members))
	}
	for _, m := range members {
		if ok, _, why := b.v.Healthy(m); !ok || b.program(m) != program {
			b.t.Errorf("%s runs %s, healthy %v (%s), want %s; waits: %s", m.Name(), b.program(m), ok, why, program, b.waits())
		}
	}
}

// every calls f for each policy and strategy.
func every(t *testing.T, f func(t *testing.T, b *fixture, put func(program string))) {
	t.Helper()
	for _, policy := range []string{spec.OrderedReady, spec.OrderedStarted, spec.Parallel} {
		for _, strategy := range []spec.UpdateStrategy{
			{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: "1"}},
			{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: "2"}},
			{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: "20%"}},
			{Type: spec.OnDelete},
			{Type: spec.Recreate},
		} {
			name := policy + "/" + strategy.Type
			if r := strategy.RollingUpdate; r != nil {
				name += "/" + string(r.MaxUnavailable)
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				b := newFixture(t, "n1", "n2", "n3")
				f(t, b, func(program string) {
					t.Helper()
					err := b.set(3, program, func(s *spec.StatefulSetSpec) {
						s.PodManagementPolicy, s.UpdateStrategy, s.AutoRollback = policy, strategy, b.rollBack
					})
					if err != nil {
						t.Fatal(err)
					}
				})
			})
		}
	}
}

// onDelete deletes members if the strategy is OnDelete, as a user would do to update them.
func (b *fixture) onDelete(ordinals ...int) {
	b.t.Helper()
	if b.v.Set("default", "web").Spec.UpdateStrategy.Type != spec.OnDelete {
		return
	}
	for _, o := range ordinals {
		b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: o})
		b.converge()
	}
}

// A good revision replaces a first revision that never worked.
func TestBrokenFirstRevisionIsReplacedInEveryPolicy(t *testing.T) {
	t.Parallel()
	every(t, func(_ *testing.T, b *fixture, put func(string)) {
		put("bad")
		b.converge()
		put("good")
		b.converge()
		b.all("good")
	})
}

// A new revision replaces a broken rollout without a user's help.
func TestBrokenRolloutGoesForwardInEveryPolicy(t *testing.T) {
	t.Parallel()
	every(t, func(_ *testing.T, b *fixture, put func(string)) {
		put("a")
		b.converge()
		put("bad")
		b.converge()
		b.onDelete(2)
		put("good")
		b.converge()
		b.onDelete(0, 1)
		b.all("good")
	})
}

// The undo of a broken rollout needs no other help. It reuses the revision's name, and restarts only the members that the
// rollout had reached.
func TestBrokenRolloutIsUndoneInEveryPolicy(t *testing.T) {
	t.Parallel()
	every(t, func(t *testing.T, b *fixture, put func(string)) {
		put("a")
		b.converge()
		first := b.v.Set("default", "web").Revision
		put("bad")
		b.converge()
		b.onDelete(2)
		var touched []int
		for _, m := range b.v.SetMembers("default", "web") {
			if m.Revision != first {
				touched = append(touched, m.Ordinal)
			}
		}
		if len(touched) == 0 {
			t.Fatal("the rollout updated no member")
		}
		b.do(&state.UndoRollout{Namespace: "default", Name: "web", Revision: b.v.Previous(b.v.Set("default", "web")).Hash})
		stops := b.converge()
		slices.Sort(stops)
		if !slices.Equal(stops, touched) {
			t.Errorf("the rollout had updated %v, but the undo stopped %v", touched, stops)
		}
		b.all("a")
		set := b.v.Set("default", "web")
		if set.Revision != first || set.Spec.Processes[0].Command[0] != "a" {
			t.Errorf("revision %s runs %v, want %s again", set.Revision, set.Spec.Processes[0].Command, first)
		}
	})
}

// A stalled rollout is undone automatically if the definition sets autoRollback.
func TestAutoRollbackInEveryPolicy(t *testing.T) {
	t.Parallel()
	every(t, func(t *testing.T, b *fixture, put func(string)) {
		b.rollBack = true
		put("a")
		b.converge()
		put("bad")
		b.converge()
		b.onDelete(2)
		p := b.plan()
		if b.v.Set("default", "web").Rollback != nil || p.Next.IsZero() {
			t.Fatalf("the rollout was undone immediately, or no plan is scheduled for its deadline (next: %v)", p.Next)
		}
		b.now = p.Next.Add(-time.Second)
		b.converge()
		if b.v.Set("default", "web").Rollback != nil {
			t.Fatal("the rollout was undone before its deadline")
		}
		b.now = b.now.Add(time.Second)
		b.converge()
		b.all("a")
		set := b.v.Set("default", "web")
		if set.Rollback == nil || !set.Rollback.Auto || !strings.Contains(set.Rollback.Why, "no progress for 10m0s (web-") {
			t.Errorf("got the rollback %+v, want an automatic one for lack of progress", set.Rollback)
		}
		b.now = b.now.Add(time.Hour)
		if did := b.converge(); len(did) > 0 || b.v.Set("default", "web").Rollback == nil {
			t.Errorf("after the rollback, the plan stopped %v, want no stops and the rollback's record kept", did)
		}
	})
}

// A rollout is not complete while the program is ready only for a moment after each start, even if all members run it. The
// set therefore still knows the revision to roll back to.
func TestBriefReadinessDoesNotCompleteARollout(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	shape := func(s *spec.StatefulSetSpec) {
		s.AutoRollback, s.UpdateStrategy = true, spec.UpdateStrategy{Type: spec.Recreate}
	}
	if err := b.set(3, "a", shape); err != nil {
		t.Fatal(err)
	}
	b.converge()
	if err := b.set(3, "b", shape); err != nil {
		t.Fatal(err)
	}
	b.settle()
	b.report(spec.MemberStopped, 0, 1, 2)
	b.settle()
	b.reportSteady(spec.MemberRunning, false, 0, 1, 2)
	b.settle()
	if s := b.v.Set("default", "web"); s.Current == s.Revision {
		t.Fatal("a revision that no member has run steadily counts as rolled out")
	}
	b.report(spec.MemberFailed, 0, 1, 2)
	b.settle()
	b.now = b.now.Add(time.Hour)
	b.converge()
	b.all("a")
}

// A rollout that stalls because an old member is unavailable is not undone, because the new revision is not the cause.
func TestNoRollbackForAnUnavailableOldMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	auto := func(s *spec.StatefulSetSpec) { s.AutoRollback = true }
	b.mustSet(3, "a", auto)
	b.converge()
	b.now = b.now.Add(time.Hour)
	n := b.v.Node(b.v.Member("default", "web", 0).Node)
	b.do(&state.SetNode{Name: n.Name, State: spec.NodeSuspect, IfGeneration: n.Generation})
	b.mustSet(3, "b", auto)
	b.converge()
	b.now = b.now.Add(time.Hour)
	b.converge()
	set := b.v.Set("default", "web")
	if at, _ := b.v.Stalls(set, b.now); set.Rollback != nil || !b.now.After(at) {
		t.Errorf("got the rollback %+v and the deadline %v at %v, want no rollback although the deadline has passed", set.Rollback, at, b.now)
	}
	if got := b.waits(); !strings.Contains(got, "Budget") && !strings.Contains(got, "NodeLost") {
		t.Errorf("got the waits %s, want Budget or NodeLost", got)
	}
}

// After an election or an unfreeze, a rollout gets its whole progress deadline again.
func TestNoRollbackForTimeWithoutALeader(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	for _, program := range []string{"a", "bad"} {
		b.mustSet(3, program, func(s *spec.StatefulSetSpec) { s.AutoRollback = true })
		b.converge()
	}
	b.now = b.now.Add(time.Hour)
	b.since = b.now
	b.converge()
	if b.v.Set("default", "web").Rollback != nil {
		t.Error("the rollout was undone because of time during which there was no leader")
	}
	b.now = b.now.Add(10 * time.Minute)
	b.converge()
	b.all("a")
}

// A paused rollout stops no member. Members that go down still restart, on their previous revision.
func TestPausedRolloutOnlyRepairs(t *testing.T) {
	t.Parallel()
	every(t, func(t *testing.T, b *fixture, put func(string)) {
		put("a")
		b.converge()
		put("b")
		b.do(&state.PauseRollout{Namespace: "default", Name: "web", Paused: true})
		b.do(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{0}})
		if stops := b.converge(); len(stops) > 0 {
			t.Errorf("the paused rollout stopped %v, want no stops", stops)
		}
		b.waitsFor("web Paused")
		b.now = b.now.Add(time.Hour)
		if _, ever := b.v.Stalls(b.v.Set("default", "web"), b.now); ever {
			t.Error("the paused rollout has a progress deadline, want none")
		}
		b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 1})
		b.converge()
		b.all("a")
		b.do(&state.PauseRollout{Namespace: "default", Name: "web"})
		if at, _ := b.v.Stalls(b.v.Set("default", "web"), b.now); at.Sub(b.now) != 10*time.Minute {
			t.Errorf("got the deadline %v at %v, want it ten minutes after the resume", at, b.now)
		}
		b.converge()
		b.onDelete(0, 1, 2)
		b.all("b")
	})
}

// A new ordinal of a paused set starts with the revision that the other members run.
func TestPausedSetGrowsWithTheCurrentRevision(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(2)
	b.mustSet(2, "bad", nil)
	b.do(&state.PauseRollout{Namespace: "default", Name: "web", Paused: true})
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 3})
	b.converge()
	b.all("a")
}

// A stop that was planned before the pause is not carried out after it.
func TestPauseRefusesAnEarlierStop(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "b", nil)
	old := b.plan().Commands
	b.do(&state.PauseRollout{Namespace: "default", Name: "web", Paused: true})
	for _, c := range old {
		if err := b.apply(c); err == nil {
			t.Errorf("%s was accepted after the pause, want a refusal", line(c))
		}
	}
}

// A batch is as large as the budget allows. Its members stop together and start together.
func TestBatchesInParallel(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	two := func(s *spec.StatefulSetSpec) {
		s.UpdateStrategy = spec.UpdateStrategy{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: "50%"}}
	}
	b.running(4)
	b.mustSet(4, "b", two)
	b.expect("stop 3 Rollout", "stop 2 Rollout")
	b.report(spec.MemberStopped, 3, 2)
	b.expect("start 2", "start 3")
	b.report(spec.MemberRunning, 2)
	b.expect("stop 1 Rollout")
	b.report(spec.MemberRunning, 3)
	b.expect("stop 0 Rollout")
	b.report(spec.MemberStopped, 1, 0)
	b.expect("start 0", "start 1")
	b.report(spec.MemberRunning, 1, 0)
	b.expect("SetCurrent")
}

// Every unavailable member counts against the budget, whatever the cause.
func TestBudgetCountsTheBroken(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.report(spec.MemberFailed, 0)
	b.mustSet(3, "b", nil)
	b.expect() // web-0 has just failed, so no other member is stopped
	if got := b.waits(); !strings.Contains(got, "web-2 Budget") {
		t.Errorf("got the waits %q, want them to include web-2 Budget", got)
	}
	b.now = b.now.Add(10 * time.Second)
	b.expect("stop 0 Rollout") // once it counts as broken, it is replaced first
}

func unavailable(most spec.IntOrString) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.UpdateStrategy = spec.UpdateStrategy{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: most}}
	}
}

// 20% of three members is one, not none, and 50% is one, not two.
func TestPercentIsRoundedDownToAtLeastOne(t *testing.T) {
	t.Parallel()
	for _, percent := range []spec.IntOrString{"20%", "50%", "66%"} {
		b := newFixture(t, "n1", "n2", "n3")
		b.running(3)
		b.mustSet(3, "b", unavailable(percent))
		b.expect("stop 2 Rollout")
	}
}

func TestADrainRoundsAPercentageDown(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 5, unavailable("50%"))
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 4 Drain", "stop 3 Drain")
}

// With OnDelete, a member that was once healthy is not replaced, however unhealthy it becomes.
func TestOnDeleteKeepsAOnceHealthyMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	onDelete := func(s *spec.StatefulSetSpec) { s.UpdateStrategy = spec.UpdateStrategy{Type: spec.OnDelete} }
	b.mustSet(3, "a", onDelete)
	b.converge()
	b.report(spec.MemberFailed, 1)
	b.mustSet(3, "b", onDelete)
	b.now = b.now.Add(time.Hour)
	b.expect()
}

// With OnDelete, a member that was only ready for moments between crashes is replaced.
func TestOnDeleteReplacesACrashingMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	onDelete := func(s *spec.StatefulSetSpec) { s.UpdateStrategy = spec.UpdateStrategy{Type: spec.OnDelete} }
	if err := b.set(3, "a", onDelete); err != nil {
		t.Fatal(err)
	}
	b.converge()
	dying := func(ready bool) func(*state.Observation) {
		return func(o *state.Observation) { o.Ready, o.Steady, o.ExitedEarly = ready, false, true }
	}
	b.observe(dying(true), 1)
	if err := b.set(3, "b", onDelete); err != nil {
		t.Fatal(err)
	}
	before := b.v
	b.expect("stop 1 Rollout")
	b.v = before
	b.observe(dying(false), 1)
	b.expect("stop 1 Rollout")
}

// A program that runs for some seconds before each crash is nearly always ready, so all members may get it. The next rollout
// replaces those members although their peers are down. Healthy members are still replaced within the budget.
func TestARolloutFixesACrashLoop(t *testing.T) {
	t.Parallel()
	crashing := func(o *state.Observation) { o.Ready, o.Steady, o.Crashing, o.Restarts = true, false, true, 7 }
	for _, policy := range []string{spec.OrderedReady, spec.OrderedStarted, spec.Parallel} {
		for _, strategy := range []string{spec.RollingUpdate, spec.Recreate} {
			b := newFixture(t, "n1", "n2", "n3")
			how := func(s *spec.StatefulSetSpec) {
				s.PodManagementPolicy, s.UpdateStrategy = policy, spec.UpdateStrategy{Type: strategy}
			}
			b.mustSet(3, "a", how)
			b.converge()
			b.observe(crashing, 0, 1, 2)
			b.mustSet(3, "b", how)
			if strategy == spec.Recreate {
				b.expect("stop 2 Rollout", "stop 1 Rollout", "stop 0 Rollout")
				continue
			}
			for _, ordinal := range []int{2, 1, 0} {
				b.restarts(ordinal, "Rollout")
			}
		}
	}
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(3, "a", nil)
	b.converge()
	b.observe(crashing, 0)
	b.mustSet(3, "b", nil)
	before, stop := b.v, b.plan().Commands[0]
	b.expect("stop 0 Rollout")
	b.v = before
	b.observe(func(*state.Observation) {}, 0)
	if err := b.apply(stop); err == nil {
		t.Error("a member that has become steady was stopped outside the budget")
	}
	b.expect("stop 2 Rollout")
}

// Members get the ports of a changed template at their next start, and keep their automatically chosen ports.
func TestPortsFollowTheTemplate(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	ports := func(mode string, ports ...spec.Port) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) {
			s.Network.Mode, s.Processes[0].Ports = mode, ports
		}
	}
	b.mustSet(3, "a", ports(spec.NetworkMember, spec.Port{Name: "peer"}, spec.Port{Name: "client", Port: 2379}))
	b.converge()
	peer := b.v.Member("default", "web", 1).Ports["peer"]
	b.mustSet(3, "a", ports(spec.NetworkMember, spec.Port{Name: "peer"}, spec.Port{Name: "client", Port: 2390}, spec.Port{Name: "admin"}))
	b.expect("stop 2 Rollout")
	b.converge()
	b.all("a")
	m := b.v.Member("default", "web", 1)
	if m.Ports["peer"] != peer || m.Ports["client"] != 2390 || m.Ports["admin"] == 0 || m.Ports["admin"] == peer {
		t.Errorf("got the ports %v, want peer %d, client 2390 and a separate admin port", m.Ports, peer)
	}
	if id := b.v.Identity("default", "web", 1); id.Ports["admin"] != m.Ports["admin"] {
		t.Errorf("got the identity %+v, want it to record the admin port", id)
	}
}

// A rollout to a port that another member uses waits, and stops no member.
func TestTakenPortStopsNoMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	on := func(name string, port int) *spec.Error {
		n := 1
		p := []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{name}}, Ports: []spec.Port{{Name: "client", Port: port}}}}
		return b.apply(&state.PutSet{
			Namespace: "default", Name: name, UID: name, Rules: state.RulesNow, Template: spec.Template{Processes: p},
			Spec: spec.StatefulSetSpec{Replicas: &n, ServiceName: name, Network: spec.Network{Mode: spec.NetworkNode}, Processes: p},
		})
	}
	for name, port := range map[string]int{"web": 2379, "other": 2380} {
		if err := on(name, port); err != nil {
			t.Fatal(err)
		}
	}
	b.converge()
	if err := on("web", 2380); err != nil {
		t.Fatal(err)
	}
	b.expect()
	if got := b.waits(); !strings.Contains(got, "web-0 PortTaken") {
		t.Errorf("got the waits %q, want them to include web-0 PortTaken", got)
	}
}

// A node of release 58a1537 cannot apply a stop outside the budget, so the planner proposes an ordinary stop.
func TestFlappingMemberBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.do(&state.RegisterNode{Node: state.Node{
		Name: "old", ID: "old.1", HostIP: "127.0.0.1", Machine: "m", Run: "r",
		Level: state.Level{Commands: state.FirstCommands, Fields: state.FirstFields},
	}})
	b.observe(func(o *state.Observation) { o.Ready, o.Steady, o.ExitedEarly = true, false, true }, 2)
	b.mustSet(3, "b", nil)
	for _, c := range b.plan().Commands {
		if _, err := b.v.Fit(c); err != nil {
			t.Error(err)
		}
	}
	b.expect("stop 2 Rollout")
}
