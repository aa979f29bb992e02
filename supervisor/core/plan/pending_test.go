package plan_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// fencedCluster returns a fixture with three nodes that promise fences.
func fencedCluster(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3")
	for _, name := range []string{"n1", "n2", "n3"} {
		b.registerAt(name, state.OwnLevel())
	}
	return b
}

// registerAt registers a node again, with a promise to fence and the given level.
func (b *fixture) registerAt(name string, level state.Level) {
	b.t.Helper()
	b.do(&state.RegisterNode{Node: state.Node{Name: name, ID: name + ".1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Fences: true, Level: level}})
}

// movable defines fenced members without volumes that are asked before they stop.
func movable(s *spec.StatefulSetSpec) {
	asking(s)
	s.Volumes, s.OnNodeLoss, s.PodManagementPolicy = nil, spec.Fence, spec.Parallel
}

func recreated(s *spec.StatefulSetSpec) {
	movable(s)
	s.UpdateStrategy.Type = spec.Recreate
}

// answersFenced reports members as ready and fenced, with a mayStop answer.
func (b *fixture) answersFenced(answer string, ordinals ...int) {
	b.t.Helper()
	b.observe(func(s *state.Observation) { s.Fenced, s.MayStop = true, &spec.Consent{Answer: answer} }, ordinals...)
}

// refusing returns three movable members, one on each node, that all refuse to be stopped.
func refusing(t *testing.T) *fixture {
	t.Helper()
	b := fencedCluster(t)
	b.mustSet(3, "a", movable)
	b.settle()
	b.answersFenced(spec.No, 0, 1, 2)
	b.settle()
	return b
}

func TestRepairContinuesWhileAChangeWaitsForConsent(t *testing.T) {
	t.Parallel()
	changes := map[string]func(*fixture){
		"stop of the set":  func(b *fixture) { b.do(stopOf("web")) },
		"stop of a member": func(b *fixture) { b.do(stopOf("web-2")) },
		"scale-down":       func(b *fixture) { b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2}) },
		"drain":            func(b *fixture) { b.do(&state.DrainNode{Name: "n3"}) },
		"restart":          func(b *fixture) { b.do(&state.Restart{Namespace: "default", Set: "web"}) },
		"Recreate":         func(b *fixture) { b.mustSet(3, "b", recreated) },
		"scale-down and stop": func(b *fixture) {
			b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2})
			b.do(stopOf("web"))
		},
	}
	failures := map[string]func(*fixture){
		"node loss": func(b *fixture) {
			b.lose("n2")
			b.expect("TakeOver", "start 1")
		},
		"reboot": func(b *fixture) {
			b.report(spec.MemberStopped, 1)
			b.expect("start 1")
		},
		"delete member": func(b *fixture) {
			b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 1})
			b.report(spec.MemberStopped, 1)
			b.expect("start 1")
		},
	}
	for name, change := range changes {
		for failure, failAndRecover := range failures {
			t.Run(name+", "+failure, func(t *testing.T) {
				t.Parallel()
				b := refusing(t)
				revision := b.member(1).Revision
				change(b)
				b.expect()
				failAndRecover(b)
				if got := b.member(1).Revision; got != revision {
					t.Errorf("web-1 restarted with revision %s, want %s like the other members", got, revision)
				}
			})
		}
	}
}

func TestAPendingStopBeginsAfterTheRepair(t *testing.T) {
	t.Parallel()
	b := refusing(t)
	b.do(stopOf("web"))
	b.report(spec.MemberStopped, 1)
	late := b.plan().Commands[0]
	b.answersFenced(spec.Yes, 0, 2)
	b.expect("stop 2 Requested")
	b.refusesWith(late, "stay stopped")
	b.report(spec.MemberStopped, 2)
	b.expect("stop 1 Requested", "stop 0 Requested")
}

func TestRecreateProceedsAfterTheRepair(t *testing.T) {
	t.Parallel()
	b := refusing(t)
	b.mustSet(3, "b", recreated)
	b.report(spec.MemberStopped, 1)
	b.expect("start 1")
	b.answersFenced(spec.Yes, 0, 1, 2)
	b.expect("stop 2 Rollout", "stop 1 Rollout", "stop 0 Rollout")
	b.report(spec.MemberStopped, 1, 2)
	b.expect()
	b.report(spec.MemberStopped, 0)
	b.expect("start 0", "start 1", "start 2")
	if got, want := b.member(1).Revision, b.v.Set("default", "web").Revision; got != want {
		t.Errorf("web-1 has revision %s, want %s", got, want)
	}
}

func TestAMembersOwnStopLeavesTheStopOfItsSetPending(t *testing.T) {
	t.Parallel()
	b := refusing(t)
	b.do(stopOf("web"))
	b.do(stopOf("web-1", "web-1"))
	b.stopsInTurn(1)
	if !b.v.StopPending(b.v.Set("default", "web")) {
		t.Error("the stop of the set has begun without the consent of web-0 and web-2")
	}
}

func TestAPendingStopHoldsUpAScaleDown(t *testing.T) {
	t.Parallel()
	b := refusing(t)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2})
	b.do(stopOf("web"))
	b.answersFenced(spec.Yes, 2)
	b.expect()
	if got := b.waits(); !strings.Contains(got, "web-2 ScaleDownBlocked") {
		t.Errorf("got the waits %q, want them to include web-2 ScaleDownBlocked", got)
	}
	b.do(startOf("web"))
	b.expect("stop 2 ScaleDown")
}

func TestDeletionDoesNotWaitForConsent(t *testing.T) {
	t.Parallel()
	b := refusing(t)
	b.do(stopOf("web"))
	b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
	b.expect("stop 2 SetDeleted", "stop 1 SetDeleted", "stop 0 SetDeleted")
}

// An older node refuses every start during a stop, so a newer one must neither propose nor accept such an entry.
func TestNoRepairDuringAStopBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	b := refusing(t)
	b.do(stopOf("web"))
	b.report(spec.MemberStopped, 1)
	start, ok := b.plan().Commands[0].(*state.StartMember)
	if !ok {
		t.Fatal("the plan does not start web-1")
	}
	b.registerAt("n1", state.LevelWithout(state.RepairDuringStop))
	b.expect()
	start.StopPending = false
	b.refusesWith(start, "stay stopped")
}

func TestMembersThatAreStoppedTogetherAreAskedInTurn(t *testing.T) {
	t.Parallel()
	b := refusing(t)
	b.answersFenced(spec.Yes, 0, 1, 2)
	b.do(stopOf("web-0", "web-1"))
	b.do(stopOf("web-1", "web-0"))
	b.expect("stop 1 Requested")
	b.report(spec.MemberStopped, 1)
	b.answersFenced(spec.No, 0) // the quorum is at stake now
	b.expect()
	b.answersFenced(spec.Yes, 0)
	b.stopsInTurn(0)
}
