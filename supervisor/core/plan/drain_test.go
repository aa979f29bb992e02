package plan_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// onOneNode brings up a set whose members are all on n1.
func onOneNode(t *testing.T, replicas int, change func(*spec.StatefulSetSpec)) *fixture {
	t.Helper()
	b := newFixture(t, "n1")
	b.mustSet(replicas, "a", change)
	for o := range replicas {
		b.settle()
		b.report(spec.MemberRunning, o)
	}
	b.settle()
	return b
}

func noVolumes(s *spec.StatefulSetSpec) { s.Volumes = nil }

// The highest member is stopped first. It stays assigned to the node and is unavailable, so the next member waits. The
// budget does not protect unhealthy members. An uncordon starts all stopped members together.
func TestDrainKeepsTheBudget(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 3, nil)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 2 Drain")
	b.waitsFor("web-2 Stopping, web-1 DrainBudget, web-0 DrainBudget")
	b.report(spec.MemberStopped, 2)
	b.expect()
	b.waitsFor("web-2 Drained, web-1 DrainBudget, web-0 DrainBudget")
	b.report(spec.MemberFailed, 0)
	b.expect("stop 0 Drain")
	b.report(spec.MemberStopped, 0)
	b.expect()
	if b.v.Drained(b.v.Node("n1")) {
		t.Error("the node counts as drained while web-1 is running")
	}
	b.do(&state.CordonNode{Name: "n1"})
	b.expect("start 0", "start 2")
}

// A budget of two lets the drain stop two members together.
func TestDrainWithAWideBudget(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 3, func(s *spec.StatefulSetSpec) {
		s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{MaxUnavailable: "2"}
	})
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 2 Drain", "stop 1 Drain")
	b.report(spec.MemberStopped, 2)
	b.report(spec.MemberStopped, 1)
	b.expect()
}

// A set of one member has a budget of one, so the drain stops that member.
func TestDrainStopsTheOnlyMember(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, nil)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 0 Drain")
	b.report(spec.MemberStopped, 0)
	b.expect()
	if !b.v.Drained(b.v.Node("n1")) {
		t.Error("the node does not count as drained after its last member has stopped")
	}
}

// A rollout and a drain share the budget, and the rollout does not also restart a drained member.
func TestDrainAndRolloutShareTheBudget(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "b", nil)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 0 Drain")
	b.report(spec.MemberStopped, 0)
	b.expect()
	b.waitsFor("web-0 Drained, web-2 Budget")
	b.do(&state.CordonNode{Name: "n1"})
	b.expect("start 0")
	b.report(spec.MemberRunning, 0)
	b.expect("stop 2 Rollout")
}

// A member without volumes starts on another node, but only after it has stopped.
func TestDrainedMemberStartsElsewhere(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, noVolumes)
	b.do(&state.RegisterNode{Node: state.Node{Name: "n2", ID: "n2.1", HostIP: "127.0.0.1", Machine: "m", Run: "r"}})
	was := b.v.Member("default", "web", 1)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 1 Drain")
	b.expect()
	b.report(spec.MemberStopped, 1)
	b.expect("Place", "start 1")
	m := b.v.Member("default", "web", 1)
	if m.Node != "n2" || m.IP != was.IP || m.UID != was.UID || m.Epoch <= was.Epoch {
		t.Errorf("got the member %+v, want it on n2 with a higher epoch and the identity of %+v", m, was)
	}
	b.report(spec.MemberRunning, 1)
	b.expect("stop 0 Drain")
	b.report(spec.MemberStopped, 0)
	b.expect("Place", "start 0")
	if !b.v.Drained(b.v.Node("n1")) {
		t.Error("the node does not count as drained after its last member has left")
	}
	b.do(&state.CordonNode{Name: "n1"})
	b.expect() // no member moves back
}

// Without another node, a drained member reports a wait, and starts again after the uncordon.
func TestDrainedMemberWaitsWithoutAnotherNode(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, noVolumes)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 0 Drain")
	b.report(spec.MemberStopped, 0)
	b.expect()
	b.waitsFor("web-0 NoNode")
	b.do(&state.CordonNode{Name: "n1"})
	b.expect("start 0")
}

// The drain stops no member on a silent node, because the member may still be serving clients.
func TestDrainWaitsForASilentNode(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, nil)
	b.do(&state.SetNode{Name: "n1", State: spec.NodeSuspect, Reason: "silent", IfGeneration: b.v.Node("n1").Generation})
	b.do(&state.DrainNode{Name: "n1"})
	b.expect()
	b.waitsFor("web-0 NodeLost, web-0 NodeLost")
}

// A host that boots during its drain starts no members.
func TestDrainedHostStartsNothingAfterABoot(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, nil)
	b.do(&state.DrainNode{Name: "n1"})
	b.report(spec.MemberStopped, 0) // the host went down without a stop request
	b.expect("stop 0 Drain")
	b.expect()
	if !b.v.Drained(b.v.Node("n1")) {
		t.Error("the node does not count as drained although its member is down")
	}
}

// A set cannot be scaled down while a drain keeps a member down, unless the user accepts that member as unhealthy.
func TestScaleDownWhileDrained(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, nil)
	b.do(&state.DrainNode{Name: "n1"})
	b.expect("stop 1 Drain")
	b.report(spec.MemberStopped, 1)
	if err := b.apply(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1}); err == nil || err.Reason != "Unhealthy" {
		t.Errorf("a scale-down with a drained member returned %v, want the reason Unhealthy", err)
	}
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1, AcceptUnhealthy: []string{"web-1"}})
	b.expect("stop 1 ScaleDown", "drop 1", "stop 0 Drain") // the budget is free again
}

// While the cluster is frozen, the plan has no commands, and its waits describe the postponed steps.
func TestFrozenClusterOnlyReportsWaits(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.running(2)
	b.do(&state.SetFrozen{Frozen: true})
	b.do(&state.Restart{Namespace: "default", Set: "web"})
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 3})
	b.expect()
	b.waitsFor("web Frozen, web-1 Frozen, web-0 Budget")
	// The plan that users see for one set has the same waits.
	if p := plan.MakeSet(b.v, b.v.Set("default", "web"), b.now, plan.Facts{UID: func() string { return "u" }}); len(p.Commands) > 0 || len(p.Waits) != 3 {
		t.Errorf("MakeSet returned %+v, want no commands and three waits", p)
	}
	b.do(&state.SetStopping{Stopping: true}) // a freeze does not delay a shutdown
	b.expect("stop 1 Shutdown")
	b.do(&state.SetStopping{})
	b.report(spec.MemberStopped, 1)
	b.expect()
	b.do(&state.SetFrozen{})
	b.expect("reserve 2@n1", "start 1")
}

// The broken member may need the repair of its host, and the older drain waits for that member.
func TestBrokenMemberIsDrainedOutOfOrderIfThatFinishesTheDrain(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.report(spec.MemberFailed, 1)
	b.do(&state.DrainNode{Name: "n1"})
	b.do(&state.DrainNode{Name: "n2"})
	b.expect("stop 1 Drain")
}

// A member that is already stopping for a restart cannot start again once its node is being drained.
func TestStatusNamesDrainsThatWaitForEachOther(t *testing.T) {
	t.Parallel()
	w := scenario{replicas: 3, hasSecondSet: true, options: shaped(inParallel)}.begin(t)
	older, newer := w.member(0).Node, w.member(2).Node
	w = w.after(event{"two drains begin during a restart", func(w *world) {
		w.submit(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 2})
		w.submit(&state.DrainNode{Name: older})
		w.submit(&state.DrainNode{Name: newer})
	}})

	want := fmt.Sprintf("the drains of %s and %s wait for each other", older, newer)
	if got := fmt.Sprintf("%+v", w.problems()); !strings.Contains(got, want) {
		t.Errorf("got the problems %s, want %q", got, want)
	}
}

func TestAssignedPortsLetMembersShareAnyNode(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.do(&state.RegisterNode{Node: state.Node{Name: "n2", ID: "n2.1", HostIP: "127.0.0.2", Machine: "m", Run: "r"}})
	for ordinal := range 2 {
		b.putOther("web", ordinal+1, spec.NetworkNode)
		b.report(spec.MemberRunning, ordinal)
	}
	b.settle()

	b.do(&state.DrainNode{Name: "n2"})
	b.expect("stop 1 Drain")
	b.report(spec.MemberStopped, 1)
	b.expect("Place", "start 1")
}
