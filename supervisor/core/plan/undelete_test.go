package plan_test

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// deletes begins a deletion of web that can be undone, and carries it out for the given members.
func (b *fixture) deletes(ordinals ...int) {
	b.t.Helper()
	b.do(&state.DeleteSet{Namespace: "default", Name: "web", Retention: state.Retention{Keep: spec.Duration(time.Hour), Bytes: 1}})
	for _, o := range ordinals {
		if b.settle(); b.member(o) != nil {
			b.report(spec.MemberStopped, o)
		}
	}
	b.settle()
}

func undeleteWeb() *state.Undelete {
	return &state.Undelete{Kind: spec.KindStatefulSet, Namespace: "default", Name: "web"}
}

func TestAStoppedMemberStaysStoppedAfterUndelete(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 3, nil)
	b.do(stopOf("web-1"))
	b.stopsInTurn(1)
	b.deletes(2, 1, 0)
	b.do(undeleteWeb())
	b.expect("reserve 0@n1 1@n1 2@n1", "start 0", "start 2")
	b.report(spec.MemberRunning, 0, 2)
	b.expect()
	b.waitsFor("web-1 StoppedByUser")
	b.do(startOf("web-1"))
	b.expect("start 1")
}

func TestAStoppedMemberStaysStoppedWhenADeletionIsCancelled(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 3, nil)
	b.do(stopOf("web-2"))
	b.stopsInTurn(2)
	b.deletes() // web-2 is removed immediately, and web-1 is stopping
	b.do(undeleteWeb())
	b.report(spec.MemberStopped, 1)
	b.settle()
	b.report(spec.MemberRunning, 1)
	b.expect()
	if m := b.member(2); m.Epoch != 0 || m.Stopped == nil {
		t.Errorf("web-2 has epoch %d and stop %v, want it stopped", m.Epoch, m.Stopped)
	}
}

func TestAKeptStopEndsBeforeTheMemberIsReserved(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 1, nil)
	b.do(stopOf("web-0"))
	b.stopsInTurn(0)
	b.do(stopOf("web"))
	b.deletes(0)
	b.do(undeleteWeb())
	b.expect()
	b.do(startOf("web-0"))
	b.do(startOf("web"))
	b.expect("reserve 0@n1", "start 0")
}

func TestAStopEndsWithAScaleDownOrANewDefinition(t *testing.T) {
	t.Parallel()
	b := onOneNode(t, 2, nil)
	b.do(stopOf("web-1"))
	b.stopsInTurn(1)
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 1, AcceptUnhealthy: []string{"web-1"}})
	b.settle()
	b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2})
	b.expect("reserve 1@n1", "start 1")
	b.report(spec.MemberRunning, 1)
	b.do(stopOf("web-0"))
	b.stopsInTurn(0)
	b.deletes(1, 0)
	b.mustSet(1, "a", nil)
	b.expect("reserve 0@n1", "start 0")
}
