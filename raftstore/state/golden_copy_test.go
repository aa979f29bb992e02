package state_test

import (
	"log"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// copyStory continues a story with a move, a snapshot, a restore, a rebuild and a drain that moves members.
func copyStory(before []state.Command) []state.Command {
	b := &moveBench{v: state.New(), fatalf: log.Panicf}
	for _, c := range before {
		_ = b.try(c) // story.results records the refusals
	}
	b.create(dataOnly)

	b.refuses(b.move(1, "nb"), spec.ReasonCannotMove)
	b.do(b.move(1, "nc"))
	b.refuses(b.stop(1, state.WhyMove), "Stale")
	b.primed(1)
	b.do(b.stop(1, state.WhyMove))
	b.stopped(1)
	b.refuses(b.switchOf(1), spec.ReasonStillRunning)
	b.copied(1)
	b.do(b.switchOf(1))
	b.run(1)

	snapshot := &state.BeginSnapshot{Namespace: "default", Set: "pg", Name: "before", Operation: "snapshot"}
	b.refuses(snapshot, spec.ReasonCannotCopy)
	b.do(&state.SetStopped{Namespace: "default", Set: "pg", Stopped: true})
	for _, o := range []int{1, 0} {
		b.do(b.stop(o, state.WhyRequested))
		b.stopped(o)
	}
	b.do(snapshot)
	b.copied(0)
	b.copied(1)
	b.do(&state.BeginRestore{Namespace: "default", Set: "pg", Snapshot: "before", Operation: "restore", Full: true})
	restore := &state.SwitchVolumes{Namespace: "default", Set: "pg", Operation: "restore"}
	b.copied(0)
	b.refuses(restore, "Stale")
	b.copied(1)
	b.do(restore)
	b.do(&state.SetStopped{Namespace: "default", Set: "pg"})
	b.run(0)
	b.run(1)

	b.readyToSwitch(b.rebuild(1, "nc"))
	b.do(b.switchOf(1))
	b.run(1)

	b.do(&state.DrainNode{Name: "na", Move: &state.MoveLimits{BWLimit: 1 << 20, MaxDowntime: seconds(60)}})
	b.do(b.byDrain(0, "nb"))
	b.seeVolumes(b.copies(0), state.VolumeReport{Event: state.VolumeCopyFailed, Reason: spec.ReasonCopyFailed, Message: "the disk is full"})
	cancel := b.cancelOf(0)
	cancel.Failure = "the disk is full"
	b.do(cancel)
	b.refuses(cancel, "Stale")
	b.do(b.move(1, "nb")) // this move is still in progress when the story ends
	return b.log[len(before):]
}
