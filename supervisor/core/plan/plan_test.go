package plan_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

var start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// fixture drives a View step by step. It applies what the planner proposes, and the test supplies the agents' reports.
type fixture struct {
	t   *testing.T
	v   *state.View
	now time.Time
	uid int
	// silent holds the nodes that have sent no heartbeat in the last second.
	silent map[string]bool
	// unsettled holds the nodes that have not yet reported whether their members are running.
	unsettled map[string]bool
	// since is when the leader began to lead. Zero means that it has always led.
	since time.Time
	// rollBack makes the definitions of the helper every set autoRollback.
	rollBack bool

	setUIDSuffix string // distinguishes the set from that of another fixture
}

func newFixture(t *testing.T, nodes ...string) *fixture {
	t.Helper()
	return newFixtureIn(t, "127.64.0.0/24", nodes...)
}

// newFixtureIn returns a fixture whose cluster has the given address plan.
func newFixtureIn(t *testing.T, cidr string, nodes ...string) *fixture {
	t.Helper()
	b := &fixture{t: t, v: state.New(), now: start, silent: map[string]bool{}, unsettled: map[string]bool{}}
	b.do(&state.InitCluster{ID: "c", Plan: "loopback", PlanCIDR: cidr, Zone: "cluster.local"})
	for _, n := range nodes {
		b.do(&state.RegisterNode{Node: state.Node{Name: n, ID: n + ".1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Level: state.OwnLevel()}})
	}
	return b
}

func (b *fixture) apply(c state.Command) *spec.Error {
	b.t.Helper()
	var r state.Result
	b.v, r = b.v.Apply(b.v.Index+1, state.Entry{At: b.now, Cmd: c})
	return r.Err
}

func (b *fixture) do(c state.Command) {
	b.t.Helper()
	if err := b.apply(c); err != nil {
		b.t.Fatalf("%s: %v", state.Kind(c), err)
	}
}

func (b *fixture) plan() plan.Plan {
	return plan.Make(b.v, b.now, plan.Facts{
		Silent: func(n string) bool { return b.silent[n] }, Unsettled: func(n string) bool { return b.silent[n] || b.unsettled[n] },
		UID:   func() string { b.uid++; return fmt.Sprintf("uid%d", b.uid) },
		Since: b.since,
	})
}

// lose marks a node as Suspect and then as Lost.
func (b *fixture) lose(node string) {
	b.t.Helper()
	for _, s := range []string{spec.NodeSuspect, spec.NodeLost} {
		b.do(&state.SetNode{Name: node, State: s, Reason: "silent", IfGeneration: b.v.Node(node).Generation})
	}
}

// settle applies plans until nothing more is proposed, and returns what was done.
func (b *fixture) settle() (did []string) {
	b.t.Helper()
	for range 100 {
		p := b.plan()
		if len(p.Commands) == 0 {
			return did
		}
		for _, c := range p.Commands {
			if err := b.apply(c); err != nil {
				b.t.Fatalf("planned %s was refused: %v", state.Kind(c), err)
			}
			did = append(did, line(c))
		}
	}
	b.t.Fatal("the planner still proposes commands after 100 plans")
	return nil
}

// line returns a short description of a command.
func line(c state.Command) string {
	switch c := c.(type) {
	case *state.Reserve:
		var o []string
		for _, s := range c.Slots {
			o = append(o, fmt.Sprintf("%d@%s", s.Ordinal, s.Node))
		}
		return "reserve " + strings.Join(o, " ")
	case *state.StartMember:
		return fmt.Sprintf("start %d", c.Ordinal)
	case *state.StopMember:
		return fmt.Sprintf("stop %d %s", c.Ordinal, c.Why)
	case *state.FollowRevision:
		return fmt.Sprintf("follow %d", c.Ordinal)
	case *state.DropMember:
		return fmt.Sprintf("drop %d", c.Ordinal)
	case *state.StartHeld:
		return fmt.Sprintf("hold %d", c.Ordinal)
	case *state.LetGo:
		if c.Bootstrap == nil {
			return fmt.Sprintf("let go %v", slices.Sorted(maps.Keys(c.Epochs)))
		}
		return fmt.Sprintf("let go %v, first %d", slices.Sorted(maps.Keys(c.Epochs)), *c.Bootstrap)
	case *state.AskHook:
		return fmt.Sprintf("%s %d", c.Hook, c.Ordinal)
	}
	return state.Kind(c)
}

func (b *fixture) set(replicas int, program string, change func(*spec.StatefulSetSpec)) *spec.Error {
	b.t.Helper()
	return b.apply(b.definition(replicas, program, change))
}

func (b *fixture) definition(replicas int, program string, change func(*spec.StatefulSetSpec)) *state.PutSet {
	s := spec.StatefulSetSpec{
		Replicas: &replicas, ServiceName: "web", PodManagementPolicy: spec.OrderedReady, MinReady: new(spec.Duration),
		Network: spec.Network{Mode: spec.NetworkMember}, Volumes: []spec.VolumeSpec{{Name: "data"}},
		Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{program}}}},
	}
	if change != nil {
		change(&s)
	}
	tpl := spec.Template{Init: s.Init, Processes: s.Processes, Pool: s.Network.Mode == spec.NetworkPool, Artifacts: s.Artifacts, Configuration: s.Configuration()}
	return &state.PutSet{Namespace: "default", Name: "web", UID: "w" + b.setUIDSuffix, Spec: s, Template: tpl, Rules: state.RulesNow, ProbeRevisions: true}
}

// mustSet is like set, but fails the test if the definition is refused.
func (b *fixture) mustSet(replicas int, program string, change func(*spec.StatefulSetSpec)) {
	b.t.Helper()
	if err := b.set(replicas, program, change); err != nil {
		b.t.Fatal(err)
	}
}

// restarts expects the plan to stop one member for the given reason, to start it again, and to do nothing else.
func (b *fixture) restarts(ordinal int, why string) {
	b.t.Helper()
	b.expect(fmt.Sprintf("stop %d %s", ordinal, why))
	b.report(spec.MemberStopped, ordinal)
	b.expect(fmt.Sprintf("start %d", ordinal))
	b.report(spec.MemberRunning, ordinal)
}

// hasNoWaits expects the plan to have no waits.
func (b *fixture) hasNoWaits() {
	b.t.Helper()
	if p := b.plan(); len(p.Waits) > 0 {
		b.t.Errorf("got the waits %v, want none", p.Waits)
	}
}

// report reports a member's phase as its node would.
func (b *fixture) report(phase string, ordinals ...int) {
	b.t.Helper()
	b.reportSteady(phase, phase == spec.MemberRunning, ordinals...)
}

// reportSteady is like report, but lets the caller choose whether the members are steady.
func (b *fixture) reportSteady(phase string, steady bool, ordinals ...int) {
	b.t.Helper()
	for _, o := range ordinals {
		m := b.v.Member("default", "web", o)
		if m == nil {
			b.t.Fatalf("there is no web-%d", o)
		}
		run := phase == spec.MemberRunning
		r := ideal.MemberReport(b.v, m, state.Observation{
			Epoch: m.Epoch, Phase: phase, Started: run, Ready: run, Steady: steady, StartedAt: b.now, Probes: m.Probes,
		})
		for _, vol := range b.v.MemberVolumes("default", "web", o) {
			r.Volumes = append(r.Volumes, ideal.VolumeEvent(vol, state.VolumeMade, ""))
		}
		b.do(r)
	}
}

// see reports observations of a member as its node would.
func (b *fixture) see(m *state.Member, observations ...state.Observation) {
	b.t.Helper()
	b.do(ideal.MemberReport(b.v, m, observations...))
}

// seeVolume reports an event of a volume as its node would.
func (b *fixture) seeVolume(vol *state.Volume, event, reason string) {
	b.t.Helper()
	r := ideal.VolumeEvent(vol, event, "")
	r.Reason = reason
	b.do(ideal.Report(b.v.Node(vol.Node), r))
}

func (b *fixture) expect(want ...string) {
	b.t.Helper()
	if got := strings.Join(b.settle(), ", "); got != strings.Join(want, ", ") {
		b.t.Fatalf("the plan did %q, want %q", got, strings.Join(want, ", "))
	}
}

func (b *fixture) waits() string {
	var out []string
	for _, w := range b.plan().Waits {
		out = append(out, w.Subject+" "+w.Reason)
	}
	return strings.Join(out, ", ")
}

// running starts web, and reports all its members as healthy.
func (b *fixture) running(replicas int) {
	b.t.Helper()
	if err := b.set(replicas, "a", nil); err != nil {
		b.t.Fatal(err)
	}
	for o := range replicas {
		b.settle()
		b.report(spec.MemberRunning, o)
	}
	b.settle()
}

func TestOrderedStart(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(3, "a", nil)
	b.expect("reserve 0@n1 1@n2 2@n3", "start 0")
	b.waitsFor("web-1 Order")
	b.report(spec.MemberStarting, 0)
	b.expect()
	b.report(spec.MemberRunning, 0)
	b.expect("start 1")
	b.report(spec.MemberRunning, 1)
	b.expect("start 2")
	b.report(spec.MemberRunning, 2)
	b.expect("MarkFormed")
	b.hasNoWaits()
}

func TestParallelStart(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) { s.PodManagementPolicy = spec.Parallel })
	b.expect("reserve 0@n1 1@n1 2@n1", "start 0", "start 1", "start 2")
}

func TestOrderedStartedNeedsNoReadiness(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.mustSet(2, "a", func(s *spec.StatefulSetSpec) { s.PodManagementPolicy = spec.OrderedStarted })
	b.settle()
	m := b.v.Member("default", "web", 0)
	b.see(m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberRunning, Started: true, StartedOK: b.now})
	b.expect()
	if next := b.plan().Next; !next.Equal(b.now.Add(time.Second)) {
		t.Errorf("the next plan is due at %v, want it in one second", next)
	}
	b.now = b.now.Add(time.Second)
	b.expect("start 1")
}

func TestScaleDownHighestFirstAndGated(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.report(spec.MemberFailed, 1)
	err := b.apply(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1})
	if err == nil || err.Code != spec.CodeRefused || !strings.Contains(err.Message, "web-1") {
		t.Fatalf("a scale-down with an unhealthy member returned %v, want a refusal that names web-1", err)
	}
	if got := b.set(1, "a", nil); got == nil || got.Code != spec.CodeRefused {
		t.Fatalf("applying a smaller definition returned %v, want a refusal", got)
	}
	b.report(spec.MemberRunning, 1)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1})
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.report(spec.MemberFailed, 0)
	b.expect("drop 2")
	if got := b.waits(); !strings.Contains(got, "web-1 ScaleDownBlocked") {
		t.Errorf("got the waits %q, want them to include web-1 ScaleDownBlocked", got)
	}
	b.report(spec.MemberRunning, 0)
	b.expect("stop 1 ScaleDown")
	b.report(spec.MemberStopped, 1)
	b.expect("drop 1")
	if vol := b.v.Volume("default", "data-web-2"); vol == nil || vol.Phase != spec.VolumeRetained {
		t.Errorf("got the volume %+v for web-2, want it retained", vol)
	}
}

func TestReturningOrdinalGetsItsDirectoryAndAddress(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	before := b.v.Member("default", "web", 2)
	vol := b.v.Volume("default", "data-web-2")
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2})
	b.settle()
	b.report(spec.MemberStopped, 2)
	b.settle()
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 3})
	b.expect("reserve 2@"+before.Node, "start 2")
	after := b.v.Member("default", "web", 2)
	again := b.v.Volume("default", "data-web-2")
	if after.IP != before.IP || after.Epoch <= before.Epoch || again.UID != vol.UID || again.Phase != spec.VolumeBound || after.VolumesState != "returned" {
		t.Errorf("want the same address and volume, and a higher epoch:\nbefore %+v %+v\nafter %+v %+v", before, vol, after, again)
	}
}

func TestSilentNodeBlocksScaleDown(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.running(2)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1})
	b.silent["n1"] = true
	b.expect()
	b.waitsFor("web-1 ScaleDownBlocked")
}

func TestRolloutHighToLowOneAtATime(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "b", nil)
	for o := 2; o >= 0; o-- {
		b.expect(fmt.Sprintf("stop %d Rollout", o))
		b.report(spec.MemberStopped, o)
		b.expect(fmt.Sprintf("start %d", o))
		b.report(spec.MemberRunning, o)
	}
	b.expect("SetCurrent")
}

// A program that exits soon after each start is ready for a moment, but never steady. The rollout stops at the first member.
func TestRolloutWaitsUntilSteady(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	b.reportSteady(spec.MemberRunning, false, 2)
	b.expect()
	if p := b.plan(); len(p.Waits) == 0 || !strings.Contains(p.Waits[0].Message, "web-2: the member has not been running long enough") {
		t.Errorf("got the waits %+v, want one that says web-2 has not run long enough", p.Waits)
	}
	m := b.v.Member("default", "web", 1)
	err := b.apply(&state.StopMember{
		Namespace: "default", Set: "web", Ordinal: 1, IfEpoch: m.Epoch, IfGeneration: m.Generation, Why: "Rollout", Budget: 1,
	})
	if err == nil || err.Reason != "Budget" {
		t.Errorf("stopping a second member returned %v, want the reason Budget", err)
	}
	b.reportSteady(spec.MemberRunning, true, 2)
	b.expect("stop 1 Rollout")
}

// A member that is being removed counts in the one budget of voluntary downtime.
func TestRolloutWaitsForARemoval(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(4)
	b.mustSet(3, "b", nil)
	b.expect("stop 3 ScaleDown")
	m := b.v.Member("default", "web", 2)
	err := b.apply(&state.StopMember{
		Namespace: "default", Set: "web", Ordinal: 2, IfEpoch: m.Epoch, IfGeneration: m.Generation, Why: "Rollout", Budget: 1,
	})
	if err == nil || err.Reason != "Budget" {
		t.Errorf("stopping a second member returned %v, want the reason Budget", err)
	}
	b.report(spec.MemberStopped, 3)
	b.expect("drop 3", "stop 2 Rollout")
}

// A new revision replaces a broken one without a user's help (Kubernetes issue 67250). TestBrokenFirstRevision covers a set
// that was broken from its first start (Kubernetes issue 137409).
func TestBrokenRolloutGoesForward(t *testing.T) {
	t.Parallel()
	b := badRolloutFixture(t)
	b.report(spec.MemberFailed, 2)
	b.expect()
	b.mustSet(3, "good", nil)
	b.restarts(2, "Rollout")
	b.expect("stop 1 Rollout")
}

func TestBrokenFirstRevision(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.mustSet(3, "bad", nil)
	b.settle()
	b.report(spec.MemberFailed, 0)
	b.expect()
	b.mustSet(3, "good", nil)
	b.restarts(0, "Rollout")
	b.expect("start 1")
}

// Undoing a rollout restarts only the members that the rollout had updated.
func TestUndoRestartsOnlyUpdatedMembers(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "bad", nil)
	b.settle()
	b.report(spec.MemberStopped, 2)
	b.settle()
	b.report(spec.MemberFailed, 2)
	b.mustSet(3, "a", nil)
	b.restarts(2, "Rollout")
	b.expect()
}

// A member that is down restarts, however unhealthy the others are.
func TestRepairIgnoresUnhealthyMembers(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.report(spec.MemberFailed, 0, 1)
	b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 2})
	b.report(spec.MemberStopped, 2)
	b.expect("start 2")
}

func TestColdStartStartsAllMembersTogether(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.do(&state.SetStopping{Stopping: true})
	for o := 2; o >= 0; o-- {
		b.expect(fmt.Sprintf("stop %d Shutdown", o))
		b.report(spec.MemberStopped, o)
	}
	b.expect()
	b.do(&state.SetStopping{Stopping: false})
	b.expect("start 0", "start 1", "start 2")
	if !b.v.Member("default", "web", 0).Bootstrap || b.v.Member("default", "web", 1).Bootstrap {
		t.Error("want web-0 to bootstrap, and web-1 not to")
	}
}

func TestDeleteIsOrderedNotGated(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.running(2)
	b.report(spec.MemberFailed, 0)
	b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
	b.expect("stop 1 SetDeleted")
	b.report(spec.MemberStopped, 1)
	b.expect("drop 1", "stop 0 SetDeleted")
	b.report(spec.MemberStopped, 0)
	b.expect("drop 0", "DropSet")
	if b.v.Volume("default", "data-web-0").Phase != spec.VolumeRetained {
		t.Error("the directory is not retained")
	}
	b.mustSet(2, "a", nil)
	b.expect("reserve 0@n1 1@n2", "start 0")
}

func TestLostNodeFreezesItsMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.running(2)
	n := b.v.Node("n2")
	b.do(&state.SetNode{Name: "n2", State: spec.NodeSuspect, IfGeneration: n.Generation})
	b.do(&state.SetNode{Name: "n2", State: spec.NodeLost, IfGeneration: n.Generation + 1})
	b.expect()
	b.waitsFor("web-1 NodeLost")
	if phase := b.v.Phase(b.v.Member("default", "web", 1)); phase != spec.MemberLost {
		t.Errorf("got the phase %s, want Lost", phase)
	}
	// The set can be scaled down only if the user names the lost member. That member's record stays.
	if err := b.apply(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1}); err == nil {
		t.Fatal("scale-down with a lost member was not refused")
	}
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1, AcceptUnhealthy: []string{"web-1"}})
	b.expect("stop 1 ScaleDown")
	if m := b.v.Member("default", "web", 1); m == nil || m.Desired != state.DesiredGone {
		t.Errorf("got the record %+v for the lost member, want it kept and marked for removal", m)
	}
}

func TestNodeModePortsDoNotCollide(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	port := func(n int) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) {
			s.Network.Mode = spec.NetworkNode
			s.PodManagementPolicy = spec.Parallel
			s.Processes[0].Ports = []spec.Port{{Name: "client", Port: n}}
		}
	}
	b.mustSet(2, "a", port(2379))
	// Both nodes share one host address, so the second cannot be placed.
	b.expect("reserve 0@n1", "start 0")
	b.waitsFor("web-1 NoNode")
}

func TestChosenPortsAreKept(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	err := b.set(2, "a", func(s *spec.StatefulSetSpec) {
		s.Network.Mode = spec.NetworkNode
		s.PodManagementPolicy = spec.Parallel
		s.Processes[0].Ports = []spec.Port{{Name: "client"}}
	})
	if err != nil {
		t.Fatal(err)
	}
	b.settle()
	b.report(spec.MemberRunning, 0, 1)
	was := b.v.Member("default", "web", 1).Ports["client"]
	if was == 0 || was == b.v.Member("default", "web", 0).Ports["client"] {
		t.Fatalf("web-1 has port %d, want a nonzero port that differs from that of web-0", was)
	}
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1})
	b.settle()
	b.report(spec.MemberStopped, 1)
	b.settle()
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2})
	b.settle()
	if got := b.v.Member("default", "web", 1).Ports["client"]; got != was {
		t.Errorf("got port %d, want %d again", got, was)
	}
}

func TestReleasedVolumeIsEmptiedAtItsDeadline(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.running(1)
	b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
	b.settle()
	b.report(spec.MemberStopped, 0)
	b.settle()
	b.do(&state.ReleaseVolume{Namespace: "default", Name: "data-web-0", At: b.now.Add(time.Hour)})
	vol := b.v.Volume("default", "data-web-0")
	b.seeVolume(vol, state.VolumeTrashed, "")
	b.expect()
	b.now = b.now.Add(time.Hour)
	b.expect("EmptyVolume")
}

// Every other node is silent for a moment after an election, and so is a node whose supd restarts.
func TestBriefSilenceDoesNotCrowdANewSet(t *testing.T) {
	t.Parallel()
	besideSilentNodes := func() *fixture {
		b := newFixture(t, "n1", "n2", "n3")
		b.silent["n2"], b.silent["n3"] = true, true
		b.mustSet(3, "a", nil)
		b.expect()
		b.waitsFor("web-1 NodeSilent")
		return b
	}

	b := besideSilentNodes()
	b.silent["n2"] = false
	b.expect()
	b.silent["n3"] = false
	b.expect("reserve 0@n1 1@n2 2@n3", "start 0")

	b = besideSilentNodes()
	b.silent["n2"] = false
	b.do(&state.SetNode{Name: "n3", State: spec.NodeSuspect, IfGeneration: b.v.Node("n3").Generation})
	b.expect("reserve 0@n1 1@n2 2@n1", "start 0")
}

// A node that died a moment ago still looks Ready in the log. A member that started there would be tied to it.
func TestNothingNewOnASilentNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.silent["n1"] = true
	b.mustSet(1, "a", nil)
	b.expect("reserve 0@n2", "start 0")

	b = newFixture(t, "n1", "n2")
	b.mustSet(1, "a", nil)
	b.do(b.plan().Commands[0]) // the member is reserved on n1, which then dies
	b.silent["n1"] = true
	b.expect()
	b.waitsFor("web-0 NodeSilent")
	b.do(&state.SetNode{Name: "n1", State: spec.NodeSuspect, IfGeneration: b.v.Node("n1").Generation})
	b.expect("Place", "start 0")
	if got := b.v.Member("default", "web", 0).Node; got != "n2" {
		t.Errorf("placed on %s, want n2", got)
	}
}
