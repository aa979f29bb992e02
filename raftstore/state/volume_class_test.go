package state_test

import (
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// offer registers a node of this version with storage classes.
func (b *moveBench) offer(node string, classes ...string) {
	n := *b.v.Node(node)
	n.Level, n.StorageClasses = state.OwnLevel(), classes
	b.do(state.Register(n))
}

func (b *moveBench) wantClasses(ordinal int, want ...string) {
	if got := xslices.Map(b.volumes(ordinal), func(v *state.Volume) string { return v.StorageClass }); !slices.Equal(got, want) {
		b.fatalf("the volumes of pg-%d are in the classes %q, want %q", ordinal, got, want)
	}
}

func dataIsFast(s *spec.StatefulSetSpec) { s.Volumes[0].StorageClass = "fast" }

func TestOnlyMovesAndRebuildsChangeAClass(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	b.offer("na")
	b.offer("nb", "default", "fast")
	b.offer("nc", "fast")
	b.define(dataIsFast)
	b.wantClasses(1, "", "")
	if b.v.Set("default", "pg").Outdated(b.member(1)) {
		t.Error("the new class has made the member outdated, want no restart")
	}

	b.refuses(b.move(1, "na"), spec.ReasonCannotMove)
	b.refuses(b.rebuild(0, "na"), spec.ReasonCannotMove)
	b.readyToSwitch(b.move(1, "nb"))
	b.do(b.switchOf(1))
	b.wantClasses(1, "fast", "default")

	b.run(1)
	b.refuses(b.move(1, "nb"), spec.ReasonCannotMove)
	b.readyToSwitch(b.rebuild(1, "nc"))
	b.do(b.switchOf(1))
	b.wantClasses(1, "fast", "")
}

func TestOlderNodeNeverDropsAClass(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	put := &state.PutSet{Spec: spec.StatefulSetSpec{Volumes: []spec.VolumeSpec{{Name: "data", StorageClass: "fast"}}}}
	if _, err := b.v.Fit(put); err == nil || !strings.Contains(err.Message, "storageClass") {
		t.Errorf("beside older nodes, got the error %v, want a refusal of storageClass", err)
	}

	b.offer("na", "fast")
	older := state.Node{Name: "nd", ID: "nd.1", Run: "r1", Machine: "m", Level: state.LevelWithout(state.StorageClasses)}
	b.refuses(state.Register(older), spec.ReasonNodeTooOld)
}

func TestCopyInAnUnavailableClassDoesNotCount(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	b.offer("na")
	b.offer("nb", "default")
	b.offer("nc")
	old := b.volumes(1)[0].AsideName()
	b.readyToSwitch(b.move(1, "nb"))
	b.do(b.switchOf(1))

	for _, unavailable := range [][]string{nil, {"default"}} {
		n := *b.v.Node("nb")
		n.UnavailableClasses = unavailable
		b.do(state.Register(n))
		if only, clause := b.v.OnlyCopy(b.v.Volume("default", old)); only != (unavailable != nil) {
			t.Errorf("with the unavailable classes %q, got %q, want the opposite", unavailable, clause)
		}
	}
}

// withDiskOnTwoNodes runs pg-1 in a class of nb, and lets nc find its first volumes too.
func withDiskOnTwoNodes(t *testing.T, volumes int) (*moveBench, *state.AdoptVolume) {
	b := newMoveBench(t, nil)
	b.offer("na")
	b.offer("nb", "default")
	b.offer("nc", "default")
	b.readyToSwitch(b.move(1, "nb"))
	b.do(b.switchOf(1))
	b.run(1)

	b.report("nc", state.Report{Strays: xslices.Map(b.volumes(1)[:volumes], func(v *state.Volume) state.StrayVolume {
		return state.StrayVolume{
			Namespace: v.Namespace, Set: v.Set, Template: v.Template, Ordinal: v.Ordinal, UID: v.UID,
			Cluster: b.v.Cluster.ID, StorageClass: v.StorageClass, Path: "/moved",
		}
	})})
	return b, &state.AdoptVolume{Namespace: "default", Name: b.volumes(1)[0].Name(), Together: true}
}

func TestOnlyAStoppedMemberFollowsADiskThatItsNodeLacks(t *testing.T) {
	t.Parallel()
	b, adopt := withDiskOnTwoNodes(t, 2)
	b.refuses(adopt, spec.ReasonNotFound)
	b.offer("nb")
	b.refuses(adopt, spec.ReasonVolumeInUse)

	end := spec.RunMark{Epoch: b.member(1).Epoch, Ended: true}
	b.stopped(1)
	b.seeVolumes(b.volumes(1), state.VolumeReport{Event: state.VolumeRan, Run: end})
	before := b.volumes(1)
	b.do(adopt)
	for i, v := range b.volumes(1) {
		if b.member(1).Node != "nc" || v.Node != "nc" || v.Run != end || v.PathInMember() != before[i].PathInMember() {
			t.Errorf("got %+v for the member on %s, want both on nc, with the same mark and path in the member", v, b.member(1).Node)
		}
	}
}

func TestAMemberDoesNotFollowOnlyOneOfItsVolumes(t *testing.T) {
	t.Parallel()
	b, adopt := withDiskOnTwoNodes(t, 1)
	b.offer("nb")
	b.stopped(1)
	b.refuses(adopt, spec.ReasonVolumesApart)
}

func TestAStartOutdatesTheDiskOnAnotherNode(t *testing.T) {
	t.Parallel()
	b, adopt := withDiskOnTwoNodes(t, 2)
	b.seeVolumes(b.volumes(1), state.VolumeReport{Event: state.VolumeRan, Run: spec.RunMark{Epoch: b.member(1).Epoch}})
	b.offer("nb")
	b.stopped(1)
	b.refuses(adopt, spec.ReasonNotFound)
}

func TestAMovedDiskKeepsItsRoleOnlyAfterAReportedStop(t *testing.T) {
	t.Parallel()
	role := state.VolumeRole{Term: 1}
	for hasEnded, want := range map[bool]state.VolumeRole{true: role, false: {Diverged: true}} {
		b, adopt := withDiskOnTwoNodes(t, 2)
		b.offer("nb")
		b.stopped(1)
		vol := b.volumes(1)[0]
		vol.Role, vol.Run.Ended = role, hasEnded // no other test shares this View
		b.do(adopt)
		if got := b.volumes(1)[0].Role; got != want {
			t.Errorf("with a reported stop: %t, got the role %+v, want %+v", hasEnded, got, want)
		}
	}
}
