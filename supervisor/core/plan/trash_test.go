package plan_test

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// disk reports an event of a volume's directory, as its node would.
func (b *fixture) disk(name, event string) {
	b.t.Helper()
	v := b.v.Volume("default", name)
	if v == nil {
		b.t.Fatalf("there is no volume %s", name)
	}
	b.do(ideal.Report(b.v.Node(v.Node), ideal.VolumeEvent(v, event, "/"+v.UID)))
}

// deleting returns a set of three members whose retention policy deletes volumes.
func deleting(t *testing.T) *fixture {
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.mustSet(3, "a", func(s *spec.StatefulSetSpec) {
		s.VolumeRetention = spec.VolumeRetention{WhenScaled: spec.Delete, WhenDeleted: spec.Delete}
	})
	b.disk("data-web-2", state.VolumeMade)
	return b
}

// remove scales the set down, and completes the removal of web-2.
func (b *fixture) remove(replicas int) {
	b.t.Helper()
	b.scale(replicas)
	b.expect("stop 2 ScaleDown")
	b.report(spec.MemberStopped, 2)
	b.expect("drop 2")
}

func TestDeletionByDefinitionGoesThroughTheTrash(t *testing.T) {
	t.Parallel()
	b := deleting(t)
	b.remove(2)
	b.disk("data-web-2", state.VolumeTrashed)
	v := b.v.Volume("default", "data-web-2")
	if v.Phase != spec.VolumeReleasing || !v.ReleaseAt.Equal(b.now.Add(plan.DefaultTrashKeep)) {
		t.Fatalf("the directory is %s until %s, want it in the trash for %s", v.Phase, v.ReleaseAt, plan.DefaultTrashKeep)
	}
	b.expect()
	b.do(&state.UndoRelease{Namespace: "default", Name: "data-web-2"})
	b.scale(3)
	b.expect() // web-2 waits until its volume is restored
	b.disk("data-web-2", state.VolumeRestored)
	b.expect("reserve 2@"+v.Node, "start 2")
	if again := b.v.Volume("default", "data-web-2"); again.UID != v.UID || again.Phase != spec.VolumeBound {
		t.Errorf("web-2 has %s (%s), want its directory %s back", again.UID, again.Phase, v.UID)
	}
}

// A scale-up gets a new volume immediately, as in Kubernetes, and the old one can still be restored.
func TestScaleUpDoesNotWaitForTheTrash(t *testing.T) {
	t.Parallel()
	b := deleting(t)
	old := b.v.Volume("default", "data-web-2")
	b.remove(2)
	b.scale(3)
	b.expect("reserve 2@"+old.Node, "start 2")
	b.report(spec.MemberRunning, 2)
	b.settle()
	fresh := b.v.Volume("default", "data-web-2")
	if fresh.UID == old.UID || fresh.Returned {
		t.Fatalf("web-2 has the released volume %+v, want a new one", fresh)
	}
	b.disk("data-web-2", state.VolumeMade)
	aside := b.v.Aside("default", "data-web-2")
	if len(aside) != 1 || aside[0].UID != old.UID || aside[0].Name() != "data-web-2."+old.UID[:min(8, len(old.UID))] {
		t.Fatalf("got %+v set aside, want the old volume under a name with its UID", aside)
	}
	name := aside[0].Name()
	b.disk(name, state.VolumeTrashed)
	b.do(&state.UndoRelease{Namespace: "default", Name: name})
	b.disk(name, state.VolumeRestored)
	if v := b.v.Volume("default", name); v == nil || v.Phase != spec.VolumeRetained {
		t.Fatalf("%s, which web-2 does not need, is %+v, want it retained", name, v)
	}
	// The old volume gets its name back when the newer one is released.
	b.remove(2)
	if v := b.v.Volume("default", "data-web-2"); v == nil || v.UID != old.UID || v.Phase != spec.VolumeRetained {
		t.Fatalf("data-web-2 is %+v, want the old directory", v)
	}
	b.scale(3)
	b.expect("reserve 2@"+old.Node, "start 2")
	if v := b.v.Volume("default", "data-web-2"); v.UID != old.UID || v.Phase != spec.VolumeBound {
		t.Errorf("web-2 has %+v, want the old directory", v)
	}
	if left := b.v.Aside("default", "data-web-2"); len(left) != 1 || left[0].UID != fresh.UID || !left[0].InTrash() {
		t.Errorf("got %+v set aside, want the newer volume in the trash", left)
	}
}

// regrownBesideTrash returns a set that wants web-2 again, while that member's earlier volume, name, is in the trash.
func regrownBesideTrash(t *testing.T, name string) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3")
	b.running(3)
	b.disk(name, state.VolumeMade)
	b.remove(2)
	b.do(&state.ReleaseVolume{Namespace: "default", Name: name, At: b.now.Add(time.Hour)})
	b.disk(name, state.VolumeTrashed)
	b.scale(3)
	return b
}

// Undoing a release never makes a member start on older data than it had last.
func TestAnOlderDirectoryLeavesTheNameToANewer(t *testing.T) {
	t.Parallel()
	const name = "data-web-2"
	b := regrownBesideTrash(t, name)
	b.settle()
	b.report(spec.MemberRunning, 2)
	b.disk(name, state.VolumeMade)
	newer := b.v.Volume("default", name).UID
	b.remove(2)
	older := b.v.Aside("default", name)[0].Name()
	b.do(&state.UndoRelease{Namespace: "default", Name: older})
	b.disk(older, state.VolumeRestored)
	if v := b.v.Volume("default", name); v == nil || v.UID != newer || v.Phase != spec.VolumeRetained {
		t.Errorf("%s is %+v, want the newer directory %s", name, v, newer)
	}
	if v := b.v.Volume("default", older); v == nil || v.Phase != spec.VolumeRetained {
		t.Errorf("%s is %+v, want it retained", older, v)
	}
	b.do(&state.ReleaseVolume{Namespace: "default", Name: name, At: b.now.Add(time.Hour)})
	if v := b.v.Volume("default", name); v == nil || v.UID == newer {
		t.Errorf("with the newer one released %s is %+v, want the older", name, v)
	}
}

// The member of an abandoned volume waits for a new one. It would otherwise be told to start on an older directory, possibly of another node.
func TestAnOlderDirectoryDoesNotTakeTheNameOfAnAbandonedOne(t *testing.T) {
	t.Parallel()
	const name = "data-web-2"
	b := regrownBesideTrash(t, name)
	b.converge()
	older := b.v.Aside("default", name)[0].Name()

	newer := b.v.Volume("default", name)
	b.seeVolume(newer, state.VolumeTrouble, spec.ReasonVolumeMissing)
	b.do(&state.AbandonVolume{Namespace: "default", Name: name, Missing: true})
	b.do(&state.UndoRelease{Namespace: "default", Name: older})
	b.disk(older, state.VolumeRestored)
	if v := b.v.Volume("default", name); v != nil {
		t.Fatalf("after the undo, %s is %+v, want the name to stay free", name, v)
	}

	abandoned := name + "." + newer.UID[:min(8, len(newer.UID))]
	b.do(&state.ReleaseVolume{Namespace: "default", Name: abandoned, At: b.now.Add(time.Hour)})
	if v := b.v.Volume("default", name); v != nil {
		t.Errorf("after the release of the abandoned volume, %s is %+v, want the name to stay free", name, v)
	}
}

// An older node cannot set a volume aside, so a scale-up waits for the trash.
func TestScaleUpWaitsForTheTrashBesideAnOlderNode(t *testing.T) {
	t.Parallel()
	b := deleting(t)
	b.do(&state.RegisterNode{Node: state.Node{Name: "n4", ID: "n4.1", HostIP: "127.0.0.1", Machine: "m", Run: "r"}})
	b.remove(2)
	b.scale(3)
	b.expect()
	if got := b.waits(); got == "" {
		t.Error("the plan has no wait for web-2")
	}
	if b.now = b.now.Add(plan.DefaultTrashKeep + time.Second); len(b.settle()) != 0 {
		t.Error("the plan acted on a volume that is not in the trash yet")
	}
}

// VolumesState, which a member's templates can read, changes from new to returned at the second start.
func TestVolumesAreReturnedOnceUsed(t *testing.T) {
	t.Parallel()
	b := newFixture(t, "n1")
	b.running(1)
	if got := b.member(0).VolumesState; got != "new" {
		t.Errorf("at the first start, VolumesState is %s, want new", got)
	}
	b.do(&state.DeleteMember{Namespace: "default", Set: "web", Ordinal: 0})
	b.report(spec.MemberStopped, 0)
	b.expect("start 0")
	if got := b.member(0).VolumesState; got != "returned" {
		t.Errorf("at the second start, VolumesState is %s, want returned", got)
	}
}
