package plan_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// stopOf is an operator's stop of "web" or one of its members.
func stopOf(name string, accept ...string) *state.SetStopped {
	c := startOf(name)
	c.Stopped, c.AcceptUnhealthy = true, accept
	return c
}

func startOf(name string) *state.SetStopped {
	c := &state.SetStopped{Namespace: "default", Set: "web"}
	if _, ordinal, ok := spec.SplitMember(name); ok {
		c.Ordinal = &ordinal
	}
	return c
}

// stopsInTurn expects that these members are stopped one after the other, and nothing else.
func (b *fixture) stopsInTurn(ordinals ...int) {
	b.t.Helper()
	for _, o := range ordinals {
		b.expect(fmt.Sprintf("stop %d Requested", o))
		b.report(spec.MemberStopped, o)
	}
	b.expect()
}

func (b *fixture) refusesWith(c state.Command, says string) {
	b.t.Helper()
	if err := b.apply(c); err == nil || !strings.Contains(err.Message, says) {
		b.t.Fatalf("%s = %v, want a refusal with %q", state.Kind(c), err, says)
	}
}

func TestStopKeepsVolumesWhateverTheRetention(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 3, func(s *spec.StatefulSetSpec) {
		s.PodManagementPolicy = spec.Parallel
		s.VolumeRetention.WhenScaled, s.VolumeRetention.WhenDeleted = spec.Delete, spec.Delete
	})
	b.do(stopOf("web"))
	b.stopsInTurn(2, 1, 0)
	b.now = b.now.Add(365 * 24 * time.Hour)
	b.expect()
	for o := range 3 {
		if vol := b.v.MemberVolumes("default", "web", o); len(vol) != 1 || vol[0].Phase != spec.VolumeBound {
			t.Errorf("volumes of web-%d: %+v, want one that is bound", o, vol)
		}
	}
	b.do(startOf("web"))
	b.expect("start 0", "start 1", "start 2")
}

func TestStopIsGatedByHealth(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 3, nil)
	doubtful := stopOf("web")
	doubtful.Unconfirmed = []string{"web-2"}
	b.refusesWith(doubtful, "web-2: Unconfirmed")
	b.report(spec.MemberFailed, 1)
	b.refusesWith(stopOf("web"), "supctl stop web --accept-unhealthy web-1")
	b.refusesWith(stopOf("web-0"), "supctl stop web-0 --accept-unhealthy web-1")
	b.refusesWith(stopOf("web", "web-7"), "no such member")
	b.do(stopOf("web-1")) // the unhealthy member itself may be stopped
	b.stopsInTurn(1)
	b.refusesWith(stopOf("web-0"), "web-1: StoppedByUser")
	b.do(stopOf("web"))
	b.stopsInTurn(2, 0)
	b.refusesWith(startOf("web-0"), "supctl start web")
	b.do(startOf("web"))
	b.expect("start 0", "start 2") // web-1 has a stop of its own
	b.do(startOf("web-1"))
	b.expect("start 1")
}

func TestStopOfAMemberIsCheckedAgainInItsTurn(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 3)
	b.answers(spec.No, 0)
	b.do(stopOf("web-0"))
	b.expect()
	b.refusesWith(stopOf("web-1"), "web-0") // though web-0 still runs
	b.answers(spec.Yes, 0)
	planned := b.plan().Commands[0]
	b.report(spec.MemberFailed, 2)
	b.refusesWith(planned, "unhealthy")
	b.waitsFor("web-0 StopBlocked")
	b.answers(spec.No, 0)
	b.do(stopOf("web-0", "web-0", "web-2"))
	b.stopsInTurn(0)
}

func TestStopOfASetAsksAllAndOnlyOnce(t *testing.T) {
	t.Parallel()
	b := askingSet(t, 3)
	b.answers(spec.Yes, 1, 2)
	b.answers(spec.No, 0)
	b.do(stopOf("web"))
	b.expect()
	b.answers(spec.Yes, 0)
	b.expect("stop 2 Requested")
	b.report(spec.MemberStopped, 2)
	b.answers(spec.No, 1) // the quorum is at stake
	b.report(spec.MemberFailed, 0)
	b.stopsInTurn(1, 0)
}

func TestStepsPlannedBeforeAStopOrStartAreRefused(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"web", "web-0"} {
		b := onOneNode(t, 1, nil)
		b.report(spec.MemberStopped, 0)
		repair := b.plan().Commands[0]
		b.do(stopOf(name, "web-0"))
		b.refusesWith(repair, "stopped")
		stop := b.plan().Commands[0]
		b.do(startOf(name))
		b.refusesWith(stop, name)
	}
}

func TestWhileASetIsStopped(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, nil)
	b.do(stopOf("web"))
	b.stopsInTurn(1, 0)
	b.refusesWith(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1, AcceptUnhealthy: []string{"web-0", "web-1"}}, "supctl start web")
	b.refusesWith(&state.Restart{Namespace: "default", Set: "web"}, "supctl start web")
	b.refusesWith(&state.DeleteMember{Namespace: "default", Set: "web"}, "supctl start web")
	b.mustSet(3, "b", nil)
	b.do(&state.DrainNode{Name: "n1"})
	if !b.v.Drained(b.v.Node("n1")) {
		t.Error("a node with only stopped members does not count as drained immediately")
	}
	b.do(&state.CordonNode{Name: "n1"})
	b.expect()
	b.do(startOf("web"))
	b.expect("reserve 2@n1", "start 0", "start 1")
	if got, want := b.member(0).Revision, b.v.Set("default", "web").Revision; got != want {
		t.Errorf("web-0 starts with revision %s, want %s", got, want)
	}
}

func TestAStoppedSetCanBeDeleted(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, nil)
	b.do(stopOf("web"))
	b.stopsInTurn(0)
	b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
	b.expect("stop 0 SetDeleted", "drop 0", "DropSet")
}

func TestAStoppedMemberUsesUpTheBudget(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.do(stopOf("web-1"))
	b.mustSet(3, "b", nil)
	b.do(&state.DrainNode{Name: "n1"})
	b.stopsInTurn(1)
	b.waitsFor("web-1 StoppedByUser, web-0 DrainBudget, web-2 Budget")
	b.refusesWith(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2}, "supctl start web-1")
	b.refusesWith(&state.Restart{Namespace: "default", Set: "web", Ordinals: []int{1}}, "supctl start web-1")
	b.do(startOf("web-1"))
	b.expect("start 1")
}

func TestAStoppedMemberStaysStoppedOnAnotherNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.mustSet(1, "a", noVolumes)
	b.settle()
	b.do(stopOf("web-0"))
	b.stopsInTurn(0)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("Place")
	b.do(&state.CordonNode{Name: "n1"})
	b.lose("n2")
	b.expect("TakeOver")
	b.do(startOf("web-0"))
	b.expect("start 0")
}

func TestAMemberStoppedBeforeItsFirstStart(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.mustSet(2, "a", nil)
	b.settle()
	b.do(stopOf("web-1", "web-0"))
	b.report(spec.MemberRunning, 0)
	b.expect()
	b.do(startOf("web-1"))
	b.expect("start 1")
}

func TestStopWaitsForALostNodeUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.do(stopOf("web"))
	b.lose("n3")
	b.expect("stop 2 Requested")
	b.do(stopOf("web", "web-2"))
	b.stopsInTurn(1, 0)
	b.do(startOf("web"))
	b.expect("start 0", "start 1") // web-2 may still run
}

func TestStartDuringTheLastStopBootstraps(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, nil)
	b.do(stopOf("web"))
	b.expect("stop 1 Requested")
	b.report(spec.MemberStopped, 1)
	b.expect("stop 0 Requested")
	b.do(startOf("web"))
	b.expect()
	b.report(spec.MemberStopped, 0)
	b.expect("start 0", "start 1")
	if !b.member(0).Bootstrap {
		t.Error("web-0 does not bootstrap the set")
	}
}

func TestStartIsAColdStartWithoutLeaveHooks(t *testing.T) {
	t.Parallel()
	b := hookedSet(t, 2, spec.HookPosition, spec.HookOnLeave, spec.HookAfterLeave)
	b.do(stopOf("web"))
	b.stopsInTurn(1, 0)
	b.do(stopOf("web-1"))
	b.do(startOf("web"))
	b.expect("hold 0")
	b.position(0, 5)
	b.expect() // web-1 may have the newest data
	b.do(startOf("web-1"))
	b.expect("hold 1")
	b.position(1, 9)
	b.expect("let go [0 1], first 1")
}

// The test mixes stops with other actions of users and with host failures. Apply must accept each planned command, no
// stopped member may start, no desired volume may be released, and all members must be healthy in the end.
func TestStopsInRandomWalks(t *testing.T) {
	t.Parallel()
	for seed := range uint64(waittest.Seeds(40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			b := hookedSet(t, 3, []string{spec.HookPosition, spec.HookOnLeave}[seed%2])
			names := []string{"web", "web-0", "web-1", "web-2"}
			for range 60 {
				b.disturb(r, names)
				before := b.v
				b.stepByStep()
				for _, m := range before.SetMembers("default", "web") {
					if now := b.member(m.Ordinal); before.StopOf(m) != nil && (now.Epoch != m.Epoch || (m.Held && !now.Held)) {
						t.Fatalf("%s was started during a stop", m.Name())
					}
					if vol := b.v.MemberVolumes("default", "web", m.Ordinal); len(vol) != 1 || vol[0].Phase != spec.VolumeBound {
						t.Fatalf("got the volumes of %s as %+v, want one that is bound", m.Name(), vol)
					}
				}
				b.obey(r.IntN(3))
			}
			for n := range b.v.Nodes() {
				if n.State != spec.NodeReady {
					b.do(&state.SetNode{Name: n.Name, State: spec.NodeReady, IfGeneration: n.Generation})
				}
				b.do(&state.CordonNode{Name: n.Name})
			}
			for _, name := range names {
				b.do(startOf(name))
			}
			for i := range 45 {
				b.stepByStep()
				b.obey(i % 3)
			}
			if unhealthy := b.v.Unhealthy(b.v.Set("default", "web"), nil, b.v.Healthy); len(unhealthy) > 0 {
				t.Errorf("after the walk, %v are unhealthy, want none; waits: %s", unhealthy, b.waits())
			}
		})
	}
}

// stepByStep applies the first command of each plan, until there is none. Later ones may be stale by their turn.
func (b *fixture) stepByStep() {
	b.t.Helper()
	for range 100 {
		p := b.plan()
		if len(p.Commands) == 0 {
			return
		}
		b.do(p.Commands[0])
	}
	b.t.Fatal("the planner still proposes commands after 100 plans")
}

// disturb does one thing at random. Refusals are part of the walk.
func (b *fixture) disturb(r *rand.Rand, names []string) {
	m := b.member(r.IntN(3))
	n := b.v.Node(m.Node)
	if r.IntN(10) == 0 && n.State == spec.NodeReady {
		b.report(spec.MemberStopped, m.Ordinal) // its host has rebooted
		return
	}
	commands := []state.Command{
		stopOf(names[r.IntN(4)], names[1+r.IntN(4):]...), stopOf(m.Name()), startOf("web"), startOf(m.Name()),
		&state.Restart{Namespace: "default", Set: "web"}, &state.DeleteMember{Namespace: "default", Set: "web", Ordinal: m.Ordinal},
		&state.DrainNode{Name: n.Name}, &state.CordonNode{Name: n.Name}, &state.CordonNode{Name: n.Name},
		&state.SetNode{Name: n.Name, State: []string{spec.NodeSuspect, spec.NodeReady, spec.NodeReady}[r.IntN(3)], IfGeneration: n.Generation},
	}
	_ = b.apply(commands[r.IntN(len(commands))])
}

// obey reports that a member's node has done what the log wants.
func (b *fixture) obey(o int) {
	switch m := b.member(o); {
	case b.v.Node(m.Node).State != spec.NodeReady, m.MayStart():
	case m.Stopping():
		b.report(spec.MemberStopped, o)
	case m.Held:
		b.position(o, int64(o))
	default:
		b.report(spec.MemberRunning, o)
	}
}
