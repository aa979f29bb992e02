package plan_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

func kept(s *spec.StatefulSetSpec) {
	movable(s)
	s.OnNodeLoss = spec.Keep
}

// stillFenced returns three members that were started with onNodeLoss Fence, in a set that now says Keep.
func stillFenced(t *testing.T) *fixture {
	t.Helper()
	b := refusing(t)
	b.mustSet(3, "a", kept)
	b.expect()
	return b
}

func TestAMemberThatIsStillFencedIsTakenOver(t *testing.T) {
	t.Parallel()
	b := stillFenced(t)
	b.lose("n2")
	b.expect("TakeOver", "start 1")
	if b.member(1).Fence {
		t.Error("the next start is fenced although the set says Keep")
	}
	b.answers(spec.No, 1)
	b.lose(b.member(1).Node)
	epoch := b.member(1).Epoch
	if b.settle(); b.member(1).Epoch != epoch {
		t.Error("web-1 was taken over although its start was not fenced")
	}
}

func TestAMemberThatIsStillFencedIsRemovedFromALostNode(t *testing.T) {
	t.Parallel()
	b := stillFenced(t)
	b.do(&state.DeleteSet{Namespace: "default", Name: "web"})
	b.lose("n3")
	b.expect("stop 2 SetDeleted", "stop 1 SetDeleted", "stop 0 SetDeleted", "drop 2")
}

// A fence does not count under Keep in an entry of an older leader, or while the cluster has an older node.
func TestAFenceUnderKeepCountsOnlyIfAllNodesAgree(t *testing.T) {
	t.Parallel()
	b := stillFenced(t)
	b.lose("n2")
	takeOver, ok := b.plan().Commands[0].(*state.TakeOver)
	if !ok {
		t.Fatal("the plan does not take web-1 over")
	}
	takeOver.StillFenced = false
	b.refusesWith(takeOver, "may still be running")
	b.registerAt("n1", state.LevelWithout(state.LastingFences))
	b.expect()
}

func TestAChangeToFenceCountsOnceTheNodeReportsIt(t *testing.T) {
	t.Parallel()
	b := fencedCluster(t)
	b.mustSet(3, "a", kept)
	b.settle()
	b.answers(spec.No, 0, 1, 2)
	b.settle()
	b.lose("n3")
	before := b.v
	b.mustSet(3, "a", movable)
	if got := preview.NodeLossWarnings(before, b.v, "default", "web"); len(got) != 1 || !strings.HasSuffix(got[0], "cannot fail over: web-2") {
		t.Errorf("warnings are %q, want one about web-2", got)
	}
	b.answersFenced(spec.No, 1)
	b.lose("n2")
	b.expect("TakeOver", "start 1")
}
