package plan_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A user can abandon a volume that its node reports as missing. The member is asked to stop, and gets a new volume only
// after its node has reported the stop.
func TestMissingVolumeCanBeAbandoned(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2")
	b.running(2)
	m := b.member(1)
	gone := &state.AbandonVolume{Namespace: "default", Name: "data-web-1", Missing: true}
	if err := b.apply(gone); err == nil {
		t.Fatal("a volume that was not reported missing was abandoned")
	}
	old := b.v.Volume("default", "data-web-1")
	b.seeVolume(old, state.VolumeTrouble, spec.ReasonVolumeMissing)
	if err := b.apply(&state.AbandonVolume{Namespace: "default", Name: "data-web-1"}); err == nil || err.Reason != "NodeNotLost" {
		t.Fatalf("abandoning the volume without Missing returned %v, want the reason NodeNotLost", err)
	}
	b.do(gone)
	if v := b.v.Volume("default", "data-web-1."+old.UID[:min(8, len(old.UID))]); v == nil || v.Phase != spec.VolumeAbandoned {
		t.Errorf("got the old volume %+v, want it abandoned under another name", v)
	}
	if m := b.member(1); m.Desired != state.DesiredStop || m.Down() {
		t.Errorf("got the member %+v, want it stopping", m)
	}
	if did := b.settle(); len(did) > 0 {
		t.Errorf("before the member has stopped, the plan did %v, want nothing", did)
	}
	b.report(spec.MemberStopped, 1)
	did := b.settle()
	if strings.Join(did, ", ") != "TakeOver, start 1" || b.member(1).Epoch <= m.Epoch {
		t.Errorf("the plan did %v and left %+v, want a takeover and a start with a higher epoch", did, b.member(1))
	}
	if v := b.v.Volume("default", "data-web-1"); v == nil || v.UID == old.UID || b.member(1).VolumesState != "new" {
		t.Errorf("got the volume %+v, want a new one", v)
	}
}

// A member that needs a new volume is still assigned to its node, but must not count there against itself.
func TestAMemberGetsItsNewVolumeOnItsOwnNodeIfAllOthersAreTaken(t *testing.T) {
	t.Parallel()
	for _, maxPerNode := range []int{0, 1} {
		b := newFixture(t, "n1", "n2", "n3")
		b.running(3)
		b.mustSet(3, "a", func(s *spec.StatefulSetSpec) { s.Placement.MaxPerNode = maxPerNode })
		own := b.member(2).Node
		b.seeVolume(b.v.Volume("default", "data-web-2"), state.VolumeTrouble, spec.ReasonVolumeMissing)
		b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-2", Missing: true})
		b.report(spec.MemberStopped, 2)

		if did := b.settle(); strings.Join(did, ", ") != "TakeOver, start 2" || b.member(2).Node != own {
			t.Errorf("maxPerNode %d: the plan did %v on %s, want a takeover and a start on %s", maxPerNode, did, b.member(2).Node, own)
		}
	}
}

func TestANewVolumeWaitsForABrieflySilentNodeThatSpreadsTheSetBetter(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(2)
	b.seeVolume(b.v.Volume("default", "data-web-1"), state.VolumeTrouble, spec.ReasonVolumeMissing)
	b.do(&state.AbandonVolume{Namespace: "default", Name: "data-web-1", Missing: true})
	b.do(&state.CordonNode{Name: b.member(1).Node, Cordon: true})
	b.report(spec.MemberStopped, 1)

	b.silent["n3"] = true
	b.expect()
	b.silent["n3"] = false
	if b.expect("TakeOver", "start 1"); b.member(1).Node != "n3" {
		t.Errorf("web-1 is on %s, want n3", b.member(1).Node)
	}
}

// A desired ordinal that is not assigned to a node counts as unhealthy. It blocks a scale-down until a user accepts it as
// lost.
func TestUnplacedHoldsScaleDown(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	from := func(start int) func(*spec.StatefulSetSpec) {
		return func(s *spec.StatefulSetSpec) {
			s.PodManagementPolicy, s.Placement.MaxPerNode = spec.Parallel, 2
			s.Ordinals = &spec.Ordinals{Start: start}
		}
	}
	if err := b.set(2, "a", from(1)); err != nil {
		t.Fatal(err)
	}
	b.settle()
	b.report(spec.MemberRunning, 1, 2)
	b.settle()
	if err := b.set(3, "a", from(0)); err != nil {
		t.Fatal(err)
	}
	b.expect()
	down := &state.ScaleSet{Namespace: "default", Name: "web", Replicas: 2}
	if err := b.apply(down); err == nil {
		t.Fatal("the scale-down was accepted although web-0 is not assigned to a node")
	}
	down.AcceptUnhealthy = []string{"web-0"}
	b.do(down)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2", "reserve 0@n1", "start 0")
}

// The wait of a blocked removal names the ordinal that is not assigned to a node.
func TestBlockedRemovalNamesTheUnplacedMember(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.running(2)
	if err := b.set(1, "a", func(s *spec.StatefulSetSpec) {
		s.Ordinals, s.Placement.MaxPerNode = &spec.Ordinals{Start: 2}, 2
	}); err != nil {
		t.Fatal(err)
	}
	b.expect()
	b.waitsFor("web-2 NoNode, web-1 ScaleDownBlocked")
	if w := b.plan().Waits[1]; !strings.Contains(w.Message, "web-2: the member is not assigned to a node yet") {
		t.Errorf("got the message %q, want it to name the unassigned web-2", w.Message)
	}
}
