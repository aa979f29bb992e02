package state_test

import (
	"fmt"
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// beforeStrictRecords is the Level of the last version that matched volume records by name.
var beforeStrictRecords = state.Level{
	Commands: state.OwnLevel().Commands,
	Fields:   state.FirstFields + slices.Index(state.Fields(), "ReleaseVolume wholeSnapshot"),
}

const (
	claimOfPg1 = "data-pg-1"
	olderOfPg1 = "data-pg-1.data1"
)

func (b *moveBench) registerAll(level state.Level) {
	for _, old := range slices.Collect(b.v.Nodes()) {
		n := *old
		n.Level = level
		b.do(&state.RegisterNode{Node: n})
	}
}

// removePg1 scales the set down to one member.
func (b *moveBench) removePg1() {
	b.do(&state.ScaleSet{Namespace: "default", Name: "pg", Replicas: 1, AcceptUnhealthy: []string{"pg-1"}})
	stop := b.stop(1, state.WhyScaleDown)
	stop.Gone = true
	b.do(stop)
	b.stopped(1)
	m := b.member(1)
	b.do(&state.DropMember{Namespace: "default", Set: "pg", Ordinal: 1, IfEpoch: m.Epoch, IfGeneration: m.Generation})
}

// addPg1 scales the set up again. A new directory gets the UID "newer".
func (b *moveBench) addPg1() {
	b.do(&state.ScaleSet{Namespace: "default", Name: "pg", Replicas: 2})
	slot := state.Slot{Ordinal: 1, UID: "pg1", Node: "nb", IP: "127.64.0.181", VolumeUIDs: map[string]string{"data": "newer"}}
	b.do(&state.Reserve{Namespace: "default", Set: "pg", IfGeneration: b.v.Set("default", "pg").Meta.Generation, Slots: []state.Slot{slot}, Aside: true})
	b.run(1)
}

func releaseOfVolume(name string) *state.ReleaseVolume {
	return &state.ReleaseVolume{Namespace: "default", Name: name, At: at(3600)}
}

func (b *moveBench) seeNamed(name, event string) {
	b.seeVolumes([]*state.Volume{b.v.Volume("default", name)}, state.VolumeReport{Event: event})
}

func (b *moveBench) restoreCluster(saved *state.View) {
	c, err := state.NewRestore(saved, fmt.Sprint(b.v.Index), b.v.Cluster.Incarnation)
	if err != nil {
		b.fatalf("%v", err)
	}
	b.do(c)
}

// wantRecords checks the names and phases under which a directory is recorded.
func (b *moveBench) wantRecords(uid string, want ...string) {
	var got []string
	for vol := range b.v.Volumes("") {
		if vol.UID == uid {
			got = append(got, vol.Name()+" "+vol.Phase)
		}
	}
	if !slices.Equal(got, want) {
		b.fatalf("directory %s has the records %q, want %q", uid, got, want)
	}
}

// withOlderVolume returns a cluster in which pg-1 runs on a newer directory, and its first one is back from the trash.
func withOlderVolume(t *testing.T, level state.Level) *moveBench {
	b := newMoveBench(t, dataOnly)
	b.registerAll(level)
	b.removePg1()
	b.do(releaseOfVolume(claimOfPg1))
	b.addPg1()
	b.do(&state.UndoRelease{Namespace: "default", Name: olderOfPg1})
	b.seeNamed(olderOfPg1, state.VolumeRestored)
	return b
}

// restoredAfterRename restores a cluster snapshot in which the running directory of pg-1 had another name.
func restoredAfterRename(t *testing.T, level state.Level) *moveBench {
	b := withOlderVolume(t, level)
	saved := b.v
	b.removePg1()
	b.do(releaseOfVolume(claimOfPg1))
	b.addPg1()
	b.restoreCluster(saved)
	return b
}

func TestClusterRestoreFindsARenamedVolume(t *testing.T) {
	t.Parallel()
	restoredAfterRename(t, state.OwnLevel()).wantRecords("data1", "data-pg-1 Bound")
}

func TestClusterRestoreUndoesTheReleaseOfARenamedVolume(t *testing.T) {
	t.Parallel()
	b := withOlderVolume(t, state.OwnLevel())
	saved := b.v
	b.do(&state.AdoptVolume{Namespace: "default", Name: olderOfPg1, Together: true})
	b.stopped(1)
	b.run(1)
	b.removePg1()
	b.do(releaseOfVolume(claimOfPg1))
	if missing := b.v.MissingAfterRestore(saved); len(missing) > 0 {
		t.Errorf("the restore would report %q, want no missing volume", missing)
	}

	b.restoreCluster(saved)
	b.seeNamed(claimOfPg1, state.VolumeRestored)
	b.wantRecords("data1", "data-pg-1 Retained")
}

func TestUpgradeRemovesASecondRecord(t *testing.T) {
	t.Parallel()
	for _, phase := range []string{spec.VolumeRetained, spec.VolumeReleasing} {
		b := restoredAfterRename(t, beforeStrictRecords)
		if phase == spec.VolumeReleasing {
			b.do(releaseOfVolume(olderOfPg1))
		}
		b.wantRecords("data1", "data-pg-1 Bound", olderOfPg1+" "+phase)

		b.registerAll(state.OwnLevel())
		b.wantRecords("data1", "data-pg-1 Bound")
	}
}

func TestUpgradeBringsBackADirectoryThatItsSecondRecordHasTrashed(t *testing.T) {
	t.Parallel()
	b := restoredAfterRename(t, beforeStrictRecords)
	b.do(releaseOfVolume(olderOfPg1))
	b.hold(1)
	b.seeNamed(olderOfPg1, state.VolumeTrashed)

	b.registerAll(state.OwnLevel())
	if due := b.v.Volume("default", olderOfPg1).DueEvent(); due != state.VolumeRestored {
		t.Fatalf("the node's next step is %q, want %q", due, state.VolumeRestored)
	}
	b.refuses(releaseOfVolume(olderOfPg1), spec.ReasonVolumeInUse)
	b.seeNamed(olderOfPg1, state.VolumeRestored)
	b.wantRecords("data1", "data-pg-1 Bound")
}

// abandonOlder abandons the older directory of pg-1 during an outage of its node.
func (b *moveBench) abandonOlder() {
	b.setNode("nb", spec.NodeSuspect, spec.NodeLost)
	b.do(&state.AbandonVolume{Namespace: "default", Name: olderOfPg1})
	b.setNode("nb", spec.NodeReady)
}

func TestAVolumeThatWasSetAsideAndAbandonedGetsItsClaimName(t *testing.T) {
	t.Parallel()
	for _, abandonedAt := range []state.Level{beforeStrictRecords, state.OwnLevel()} {
		b := withOlderVolume(t, abandonedAt)
		b.abandonOlder()
		b.registerAll(state.OwnLevel())

		b.do(&state.AdoptVolume{Namespace: "default", Name: olderOfPg1, Together: true})
		b.stopped(1)
		b.wantRecords("data1", "data-pg-1 Bound")
		b.wantRecords("newer", "data-pg-1.newer Abandoned")
	}
}

func TestUpgradeFreesAVolumeThatWasAdoptedWithoutItsClaimName(t *testing.T) {
	t.Parallel()
	b := withOlderVolume(t, beforeStrictRecords)
	b.abandonOlder()
	adopt := &state.AdoptVolume{Namespace: "default", Name: olderOfPg1, Together: true}
	b.do(adopt)
	b.stopped(1)
	b.wantRecords("data1", olderOfPg1+" Bound")

	b.registerAll(state.OwnLevel())
	b.do(adopt)
	b.wantRecords("data1", "data-pg-1 Bound")
}

func TestAdoptionWaitsForAVolumeToLeaveTheTrash(t *testing.T) {
	t.Parallel()
	b := withOlderVolume(t, state.OwnLevel())
	b.do(releaseOfVolume(olderOfPg1))
	b.do(&state.UndoRelease{Namespace: "default", Name: olderOfPg1})
	b.refuses(&state.AdoptVolume{Namespace: "default", Name: olderOfPg1, Together: true}, spec.ReasonVolumeReturning)
}
