package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// stoppedPair returns a stopped set with web-0 on n1 and web-1 on n2, each with a volume of 1Gi. n3 is empty.
func stoppedPair(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t, "n1", "n2", "n3")
	b.mustSet(2, "a", sizedAt("1Gi"))
	b.runAll()
	b.stopAll()
	return b
}

// snapshotted is stoppedPair with a complete snapshot named "before".
func snapshotted(t *testing.T) *fixture {
	t.Helper()
	b := stoppedPair(t)
	b.do(b.snapshotOf("before"))
	b.finishCopiesOf(0, 1)
	b.lastCopyEnded("")
	return b
}

func sizedAt(size spec.Quantity) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) { s.Volumes[0].Size = size }
}

// runAll starts the set, and reports every start and stop until the planner has nothing left to do.
func (b *fixture) runAll() {
	b.t.Helper()
	b.do(startOf("web"))
	b.followPlans()
}

func (b *fixture) stopAll() {
	b.t.Helper()
	b.do(stopOf("web"))
	b.followPlans()
}

func (b *fixture) followPlans() {
	b.t.Helper()
	for len(b.settle()) > 0 {
		for _, m := range b.v.SetMembers("default", "web") {
			switch {
			case m.Desired == state.DesiredRun:
				b.report(spec.MemberRunning, m.Ordinal)
			case !m.Down():
				b.report(spec.MemberStopped, m.Ordinal)
			}
		}
	}
}

func (b *fixture) snapshotOf(name string) *state.BeginSnapshot {
	return &state.BeginSnapshot{Namespace: "default", Set: "web", Name: name, Operation: fmt.Sprint("op", b.v.Index)}
}

func (b *fixture) restoreOf(name string) *state.BeginRestore {
	return &state.BeginRestore{Namespace: "default", Set: "web", Snapshot: name, Operation: fmt.Sprint("op", b.v.Index)}
}

// finishCopiesOf reports the passes that are due for these members.
func (b *fixture) finishCopiesOf(ordinals ...int) {
	b.t.Helper()
	for _, o := range ordinals {
		for _, vol := range b.v.CopiesOf(b.v.Member("default", "web", o)) {
			r, due := ideal.CopyEvent(b.v, vol, "/copy")
			if !due {
				b.t.Fatalf("no pass is due for volume %s", vol.Name())
			}
			b.do(ideal.Report(b.v.Node(vol.Node), r))
		}
	}
}

// lastCopyEnded checks that the operation has succeeded, or has failed with a cause that contains failure.
func (b *fixture) lastCopyEnded(failure string) {
	b.t.Helper()
	r := b.v.Set("default", "web").LastCopy
	if r.EndedAt.IsZero() || b.v.SetCopyOf("default", "web") != nil || r.Cancelled != (failure != "") || !strings.Contains(r.Failure, failure) {
		b.t.Fatalf("the operation's record is %+v, want one that has ended with failure %q", r, failure)
	}
}

func (b *fixture) inPhase(phase string) (out []*state.Volume) {
	for vol := range b.v.Volumes("default") {
		if vol.Phase == phase {
			out = append(out, vol)
		}
	}
	return out
}

// boundUIDs identifies the directories that the members use.
func (b *fixture) boundUIDs() (uids []string) {
	for _, vol := range b.inPhase(spec.VolumeBound) {
		uids = append(uids, vol.UID)
	}
	return uids
}

func (b *fixture) releaseOf(vol *state.Volume) *state.ReleaseVolume {
	return &state.ReleaseVolume{Namespace: "default", Name: vol.Name(), At: b.now.Add(time.Hour)}
}

func TestSnapshotNeedsAStoppedSetAndAFreeName(t *testing.T) {
	t.Parallel()
	b := snapshotted(t)
	b.refusesWith(b.snapshotOf("before"), "already has a snapshot named before")
	b.refusesWith(b.snapshotOf("Not A Label"), "invalid snapshot name")
	b.refusesWith(b.restoreOf("other"), "not found")
	b.runAll()
	b.refusesWith(b.snapshotOf("second"), "must be stopped")
	b.refusesWith(b.restoreOf("before"), "must be stopped")
	b.do(stopOf("web"))
	b.refusesWith(b.snapshotOf("second"), "has not stopped yet")
	b.followPlans()
	b.do(b.snapshotOf("second"))
	b.refusesWith(b.restoreOf("before"), "a snapshot of the set is in progress")
}

func TestSnapshotIsCompleteOnlyWithItsLastCopy(t *testing.T) {
	t.Parallel()
	b := stoppedPair(t)
	b.do(b.snapshotOf("before"))
	b.finishCopiesOf(0)
	b.expect()
	if got := b.v.Snapshots("default", "web"); len(got) > 0 || b.waits() != "web Copying" {
		t.Fatalf("with one of two copies, got the snapshots %+v and the waits %q, want none and web Copying", got, b.waits())
	}
	b.refusesWith(b.releaseOf(b.inPhase(spec.VolumeCopying)[0]), "unfinished copy")
	b.finishCopiesOf(1)
	s, _ := b.v.SnapshotNamed("default", "web", "before")
	if len(s.Stored) != 2 || s.Revision != b.v.Set("default", "web").Revision {
		t.Fatalf("snapshot = %+v, want two volumes and the set's revision", s)
	}
	b.refusesWith(&state.AdoptVolume{Namespace: "default", Name: s.Stored[0].Name(), Together: true}, "it is Snapshot")
}

func TestRestoreSwitchesAllMembersTogether(t *testing.T) {
	t.Parallel()
	b := snapshotted(t)
	b.mustSet(2, "a", sizedAt("2Gi"))
	b.runAll()
	b.stopAll()
	for round := 1; round <= 2; round++ {
		before, c := b.boundUIDs(), b.restoreOf("before")
		b.do(c)
		b.finishCopiesOf(0)
		b.expect()
		b.refusesWith(&state.SwitchVolumes{Namespace: "default", Set: "web", Operation: c.Operation}, "cannot finish now")
		b.finishCopiesOf(1)
		b.expect("SwitchVolumes")
		b.lastCopyEnded("")
		for _, vol := range b.inPhase(spec.VolumeBound) {
			if slices.Contains(before, vol.UID) || vol.Size != "2Gi" || vol.Snapshot != nil {
				t.Errorf("volume after the restore = %+v, want a new directory with the current size", vol)
			}
		}
		if bound, kept, old := len(b.boundUIDs()), len(b.inPhase(spec.VolumeSnapshot)), len(b.inPhase(spec.VolumeAbandoned)); bound != 2 || kept != 2 || old != 2*round {
			t.Errorf("after restore %d, got %d bound, %d snapshot and %d abandoned volumes, want 2, 2 and two for each restore", round, bound, kept, old)
		}
	}
}

func TestInterruptedSnapshotOrRestoreChangesNoVolume(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, cause string
		restoreOnly bool
		interrupt   func(b *fixture)
	}{
		{"start", "the set was started", false, func(b *fixture) { b.do(startOf("web")) }},
		{"start before the last report", "the set was started", false, func(b *fixture) {
			vol := b.v.CopiesOf(b.v.Member("default", "web", 1))[0]
			r, _ := ideal.CopyEvent(b.v, vol, "/copy")
			b.do(startOf("web"))
			b.do(ideal.Report(b.v.Node(vol.Node), r))
		}},
		{"lost node", "node n2 is Lost", false, func(b *fixture) { b.lose("n2") }},
		{"deleted set", "being deleted", false, func(b *fixture) { b.do(&state.DeleteSet{Namespace: "default", Name: "web"}) }},
		{"failed copy", "disk is full", false, func(b *fixture) {
			r := ideal.VolumeEvent(b.v.CopiesOf(b.v.Member("default", "web", 1))[0], state.VolumeCopyFailed, "")
			r.Reason, r.Message = spec.ReasonCopyFailed, "the disk is full"
			b.do(ideal.Report(b.v.Node("n2"), r))
		}},
		{"released source", "was released", true, func(b *fixture) { b.do(b.releaseOf(b.inPhase(spec.VolumeSnapshot)[0])) }},
		{"scale-up", "no volumes for member web-2", true, func(b *fixture) { b.do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 3}) }},
	} {
		for _, restore := range slices.Compact([]bool{c.restoreOnly, true}) {
			t.Run(fmt.Sprint(c.name, "/restore=", restore), func(t *testing.T) {
				t.Parallel()
				b := snapshotted(t)
				before := b.boundUIDs()
				if restore {
					b.do(b.restoreOf("before"))
				} else {
					b.do(b.snapshotOf("second"))
				}
				b.finishCopiesOf(0)
				c.interrupt(b)
				p := b.plan()
				if len(p.Commands) != 1 || line(p.Commands[0]) != "CancelCopy" {
					t.Fatalf("the plan is %+v, want only a cancellation", p.Commands)
				}
				b.do(p.Commands[0])
				b.lastCopyEnded(c.cause)
				if _, taken := b.v.SnapshotNamed("default", "web", "second"); taken || !slices.Equal(b.boundUIDs(), before) {
					t.Errorf("bound volumes are %v, want %v and no new snapshot", b.boundUIDs(), before)
				}
			})
		}
	}
}

// The last report cannot complete the snapshot, and no further report follows.
func TestSnapshotEndsAfterAnObstacleThatThePlannerMissed(t *testing.T) {
	t.Parallel()
	b := stoppedPair(t)
	b.do(b.snapshotOf("before"))
	b.finishCopiesOf(0)
	b.lose("n1")
	b.finishCopiesOf(1)
	b.do(&state.SetNode{Name: "n1", State: spec.NodeReady, Reason: "back", IfGeneration: b.v.Node("n1").Generation})
	b.expect("CancelCopy")
	b.lastCopyEnded("a node was Lost")
}

func TestRestoreReturnsAMovedMember(t *testing.T) {
	t.Parallel()
	b := snapshotted(t)
	b.do(&state.BeginMove{Namespace: "default", Set: "web", Ordinal: 1, Operation: "move", To: "n3", Limits: state.MoveLimits{MaxDowntime: spec.Duration(time.Minute)}})
	b.refusesWith(b.restoreOf("before"), "a move of member web-1 is in progress")
	b.finishCopiesOf(1)
	b.expect("SwitchVolumes")
	b.do(&state.CordonNode{Name: "n2", Cordon: true})
	b.refusesWith(b.restoreOf("before"), "node n2 is cordoned")
	b.do(&state.CordonNode{Name: "n2"})
	b.lose("n3") // the snapshot does not depend on the member's present node
	b.do(b.restoreOf("before"))
	b.finishCopiesOf(0, 1)
	b.expect("SwitchVolumes")
	if m, vol := b.v.Member("default", "web", 1), b.v.Volume("default", "data-web-1"); m.Node != "n2" || vol.Node != "n2" {
		t.Errorf("web-1 is on %s and its volume on %s, want both on n2", m.Node, vol.Node)
	}
}

func TestRestoreNeedsTheSameMembersVolumesAndNodes(t *testing.T) {
	t.Parallel()
	resize := func(n int) func(*fixture) {
		return func(b *fixture) {
			b.runAll()
			b.mustSet(n, "a", sizedAt("1Gi"))
			b.followPlans()
			b.stopAll()
		}
	}
	for says, change := range map[string]func(*fixture){
		"no volumes for member web-2":               resize(3),
		"member web-1, which the set no longer has": resize(1),
		"node n2 is Lost":                           func(b *fixture) { b.lose("n2") },
		"does not include volume wal-web-0": func(b *fixture) {
			b.mustSet(2, "a", func(s *spec.StatefulSetSpec) { s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: "wal"}) })
		},
	} {
		t.Run(says, func(t *testing.T) {
			t.Parallel()
			b := snapshotted(t)
			change(b)
			b.refusesWith(b.restoreOf("before"), says)
		})
	}
}

func TestReleasedSnapshotCanBeBroughtBack(t *testing.T) {
	t.Parallel()
	b := snapshotted(t)
	vol := b.inPhase(spec.VolumeSnapshot)[0]
	b.do(b.releaseOf(vol))
	b.seeVolume(vol, state.VolumeTrashed, "")
	b.refusesWith(b.restoreOf("before"), "only 1 of its 2 volumes")
	b.do(&state.UndoRelease{Namespace: "default", Name: vol.Name()})
	b.seeVolume(vol, state.VolumeRestored, "")
	c := b.restoreOf("before")
	b.do(c)

	discarded := b.inPhase(spec.VolumeCopying)[0]
	b.do(&state.CancelCopy{Namespace: "default", Set: "web", Operation: c.Operation})
	b.refusesWith(&state.UndoRelease{Namespace: "default", Name: discarded.Name()}, "operation was cancelled")
}

// admitted applies a user's command as the server would.
func (b *fixture) admitted(c state.Command, by policy.Author) error {
	e := state.Entry{At: b.now, Cmd: c}
	if err := policy.Admit(b.v, &e, by); err != nil {
		return err
	}
	next, res := b.v.Apply(b.v.Index+1, e)
	if b.v = next; res.Err != nil {
		return res.Err
	}
	return nil
}

func TestSnapshotsAndRestoresRespectTheQuota(t *testing.T) {
	t.Parallel()
	b := snapshotted(t)
	b.do(&state.PutNamespace{Name: "default", UID: "ns", Spec: spec.NamespaceSpec{Quota: spec.Quota{Storage: "5Gi"}}})
	expect := func(c state.Command, by policy.Author, refusal string) {
		t.Helper()
		if err := b.admitted(c, by); (err == nil) != (refusal == "") || (err != nil && !strings.Contains(err.Error(), refusal)) {
			t.Fatalf("%s = %v, want the refusal %q", state.Kind(c), err, refusal)
		}
	}
	restore := func(by policy.Author) {
		t.Helper()
		expect(b.restoreOf("before"), by, "")
		b.finishCopiesOf(0, 1)
		b.expect("SwitchVolumes")
	}
	expect(b.snapshotOf("second"), policy.Limited, "quota.storage is 5Gi, but the sets request 6Gi")
	restore(policy.Limited)
	const leftovers = "must delete old volumes first"
	expect(b.restoreOf("before"), policy.Limited, leftovers)
	restore(policy.Operator)
	old := b.inPhase(spec.VolumeAbandoned)
	for _, vol := range old {
		b.do(b.releaseOf(vol))
	}
	expect(b.restoreOf("before"), policy.Limited, leftovers)
	for _, vol := range old {
		b.do(&state.ReleaseVolume{Namespace: "default", Name: vol.Name(), At: b.now})
	}
	restore(policy.Limited)

	first := b.inPhase(spec.VolumeSnapshot)
	for _, vol := range first {
		b.do(b.releaseOf(vol))
	}
	expect(b.snapshotOf("second"), policy.Limited, leftovers)
	expect(b.snapshotOf("second"), policy.Operator, "")
	expect(&state.UndoRelease{Namespace: "default", Name: first[0].Name()}, policy.Limited, "")
	expect(&state.UndoRelease{Namespace: "default", Name: first[1].Name()}, policy.Limited, "quota.storage")
}
