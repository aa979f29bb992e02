package state_test

import (
	"log"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// retainWAL removes the volume wal from the definition, and restarts member 1 without it.
func (b *moveBench) retainWAL() {
	b.define(dataOnly)
	b.hold(1)
	b.release(1)
	b.run(1)
}

func moveWAL(operation string) *state.BeginRetainedMove {
	return &state.BeginRetainedMove{Namespace: "default", Volume: "wal-pg-1", Operation: operation, To: "nc"}
}

// retainedMoveStory continues a story with a cancelled and a completed move of an imported volume.
func retainedMoveStory(before []state.Command) []state.Command {
	b := &moveBench{v: state.New(), fatalf: log.Panicf}
	for _, c := range before {
		_ = b.try(c) // story.results records the refusals
	}
	b.report("nb", state.Report{Strays: []state.StrayVolume{{Namespace: "default", Set: "old", Template: "data", UID: "imported", Cluster: spec.FromImport, Path: "/old"}}})
	b.do(&state.AdoptVolume{Namespace: "default", Name: "data-old-0.imported"})

	b.do(&state.BeginRetainedMove{Namespace: "default", Volume: "data-old-0", Operation: "first", To: "nc"})
	b.do(&state.CancelRetainedMove{Namespace: "default", Set: "old", Operation: "first"})
	b.do(&state.BeginRetainedMove{Namespace: "default", Volume: "data-old-0", Operation: "second", To: "nc"})
	b.seeVolumes(b.v.RetainedCopies("default", "old", 0), state.VolumeReport{Event: state.VolumeCopied, Path: "/copy"})
	return b.log[len(before):]
}

func TestMoveOfARetainedVolumeIsCancelledByTheEntryThatDisturbsIt(t *testing.T) {
	t.Parallel()
	for cause, disturb := range map[string]func(*moveBench){
		"uses volume wal-pg-1 again": func(b *moveBench) { b.define(nil) },
		"was released":               func(b *moveBench) { b.do(&state.ReleaseVolume{Namespace: "default", Name: "wal-pg-1", At: at(1000)}) },
		"node nc is cordoned":        func(b *moveBench) { b.do(&state.CordonNode{Name: "nc", Cordon: true}) },
		"node nb is Lost":            func(b *moveBench) { b.setNode("nb", spec.NodeSuspect, spec.NodeLost) },
	} {
		b := newMoveBench(t, nil)
		b.retainWAL()
		b.do(moveWAL("move"))
		copies := b.v.RetainedCopies("default", "pg", 1)
		disturb(b)
		b.seeVolumes(copies, state.VolumeReport{Event: state.VolumeCopied, Path: "/late"})

		vol := b.v.Volume("default", "wal-pg-1")
		if vol.UID != "wal1" || vol.LastMove == nil || !strings.Contains(vol.LastMove.Failure, cause) {
			t.Errorf("got %+v with the move %+v, want the original directory and the cause %q", vol, vol.LastMove, cause)
		}
	}
}

func TestRetainedVolumeMovesIndependentlyOfItsMember(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	b.refuses(moveWAL("bound"), spec.ReasonCannotMove)
	b.retainWAL()
	b.do(moveWAL("move"))
	b.readyToSwitch(b.move(1, "nc"))
	b.do(b.switchOf(1))

	b.do(&state.SetFrozen{Frozen: true})
	b.seeVolumes(b.v.RetainedCopies("default", "pg", 1), state.VolumeReport{Event: state.VolumeCopied, Path: "/copy"})
	if vol := b.v.Volume("default", "wal-pg-1"); vol.Node != "nb" {
		t.Errorf("the volume has moved to %s in a frozen cluster", vol.Node)
	}

	b.do(&state.SetFrozen{})
	b.define(nil)
	if vol := b.v.Volume("default", "wal-pg-1"); vol.Path != "/copy" || vol.Phase != spec.VolumeBound {
		t.Errorf("got %+v, want the copy bound to its member", vol)
	}
}
