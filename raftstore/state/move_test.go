package state_test

import (
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func dataOnly(s *spec.StatefulSetSpec) { s.Volumes = s.Volumes[:1] }

func mountsHostPath(readOnly bool) func(*spec.StatefulSetSpec) {
	return func(s *spec.StatefulSetSpec) {
		s.Processes[0].Mounts = []spec.Mount{{HostPath: "/srv", ReadOnly: readOnly}}
	}
}

func TestPreconditionsOfMovesAndRebuilds(t *testing.T) {
	t.Parallel()
	move, rebuild := (*moveBench).move, (*moveBench).rebuild
	for _, c := range []struct {
		name    string
		change  func(*spec.StatefulSetSpec)
		prepare func(*moveBench)
		begin   func(*moveBench, int, string) *state.BeginMove
		to      string
		refusal string // "" if pg-1 may go there
	}{
		{name: "a free node", begin: move, to: "nc"},
		{name: "no node", begin: move, refusal: "requires an ID, a node"},
		{name: "its own node", begin: move, to: "nb", refusal: "already on node nb"},
		{name: "an unknown node", begin: move, to: "nx", refusal: "node nx is not in the cluster"},
		{name: "a suspect node", begin: move, to: "nc", refusal: "node nc is Suspect", prepare: func(b *moveBench) { b.setNode("nc", spec.NodeSuspect) }},
		{name: "a cordoned node", begin: move, to: "nc", refusal: "node nc is cordoned", prepare: func(b *moveBench) { b.do(&state.CordonNode{Name: "nc", Cordon: true}) }},
		{name: "a suspect source", begin: move, to: "nc", refusal: "its node is not responding", prepare: func(b *moveBench) { b.setNode("nb", spec.NodeSuspect) }},
		{name: "a missing label", begin: move, to: "nc", refusal: "does not have the label disk=ssd", change: func(s *spec.StatefulSetSpec) { s.Placement.NodeSelector = map[string]string{"disk": "ssd"} }},
		{name: "a port in use", begin: move, to: "na", refusal: "port 5432 on node na is in use by pg-0", change: func(s *spec.StatefulSetSpec) { s.Network.Mode = spec.NetworkNode }},
		{name: "a writable hostPath", begin: move, to: "nc", refusal: "hostPath /srv", change: mountsHostPath(false)},
		{name: "a read-only hostPath", begin: move, to: "nc", change: mountsHostPath(true)},
		{name: "an init step's writable hostPath", begin: move, to: "nc", refusal: "hostPath /srv", change: func(s *spec.StatefulSetSpec) {
			step := spec.InitStep{Name: "keys"}
			step.Command, step.Mounts = []string{"true"}, []spec.Mount{{Volume: "keys", MountPath: "/keys", HostPath: "/srv"}}
			s.Init = append(s.Init, step)
		}},
		{name: "a second move", begin: move, to: "na", refusal: "already in progress", prepare: func(b *moveBench) { b.do(b.move(1, "nc")) }},
		{name: "a frozen cluster", begin: move, to: "nc", refusal: "frozen", prepare: func(b *moveBench) { b.do(&state.SetFrozen{Frozen: true}) }},
		{name: "a scale-down", begin: move, to: "nc", refusal: "being removed", prepare: func(b *moveBench) { b.do(&state.ScaleSet{Namespace: "default", Name: "pg", Replicas: 1}) }},
		{name: "a volume without a directory", begin: move, to: "nc", refusal: "wal-pg-1 has no directory yet", change: dataOnly, prepare: func(b *moveBench) { b.define(nil) }},
		{name: "a missing directory", begin: move, to: "nc", refusal: "is missing on node nb", prepare: func(b *moveBench) {
			b.seeVolumes(b.volumes(1), state.VolumeReport{Event: state.VolumeTrouble, Reason: spec.ReasonVolumeMissing})
		}},
		{name: "a retained volume that the next start needs", begin: move, to: "nc", refusal: "needs the retained volume wal-pg-1", prepare: func(b *moveBench) {
			b.define(dataOnly)
			b.do(b.stop(1, state.WhyRollout))
			b.stopped(1)
			b.run(1)
			b.define(func(s *spec.StatefulSetSpec) {
				dataOnly(s)
				s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{Partition: 2}
			})
		}},
		{name: "a drain that does not move", begin: (*moveBench).byDrain, to: "nc", refusal: "has ended", prepare: func(b *moveBench) { b.do(&state.DrainNode{Name: "nb"}) }},

		{name: "a rebuild in place", begin: rebuild, to: "nb"},
		{name: "a rebuild in place on a cordoned node", begin: rebuild, to: "nb", prepare: func(b *moveBench) { b.do(&state.CordonNode{Name: "nb", Cordon: true}) }},
		{name: "a rebuild of a failed replica", begin: rebuild, to: "nc", prepare: func(b *moveBench) { b.see(1, state.Observation{Phase: spec.MemberFailed}) }},
		{name: "a rebuild without volumes", begin: rebuild, to: "nb", refusal: "has no volumes", change: func(s *spec.StatefulSetSpec) { s.Volumes = nil }},
		{name: "a rebuild of a primary", begin: rebuild, to: "nb", refusal: "its role is primary", prepare: func(b *moveBench) { b.healthy(1, "primary") }},
		{name: "a rebuild of the role that goes last", begin: rebuild, to: "nb", refusal: "its role is writer", prepare: func(b *moveBench) { b.healthy(1, "writer") }, change: func(s *spec.StatefulSetSpec) {
			s.UpdateStrategy.RollingUpdate = &spec.RollingUpdateOptions{RoleLast: "writer"}
		}},
		{name: "a rebuild of a member that may be the primary", begin: rebuild, to: "nb", refusal: "its role is unknown", prepare: func(b *moveBench) {
			b.healthy(0, "replica")
			b.stopped(1)
		}},
		{name: "a rebuild of a stopped member beside the primary", begin: rebuild, to: "nb", prepare: func(b *moveBench) {
			b.healthy(0, "primary")
			b.stopped(1)
		}},
		{name: "a rebuild of the last healthy member", begin: rebuild, to: "nb", refusal: "no other member", prepare: func(b *moveBench) { b.stopped(0) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := newMoveBench(t, c.change)
			if c.prepare != nil {
				c.prepare(b)
			}
			if err := b.try(c.begin(b, 1, c.to)); (err == nil) != (c.refusal == "") || (err != nil && !strings.Contains(err.Message, c.refusal)) {
				t.Errorf("got %v, want the refusal %q", err, c.refusal)
			}
		})
	}
}

// wantKept checks that the volumes are still on their node, as abandoned ones.
func wantKept(t *testing.T, v *state.View, previous []*state.Volume) {
	t.Helper()
	for _, old := range previous {
		if kept := v.Volume("default", old.AsideName()); kept == nil || kept.Phase != spec.VolumeAbandoned || kept.Node != old.Node {
			t.Errorf("%s is now %+v, want it abandoned on %s", old.Name(), kept, old.Node)
		}
	}
}

func TestAMoveSwitchesAllVolumesOnceTheyAreCopied(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	was, previous := b.member(1), b.volumes(1)
	wantTask := func(due, final bool) {
		t.Helper()
		if task, ok := b.v.CopyTaskOf(b.copies(1)[0]); ok != due || (due && task.Final != final) {
			t.Fatalf("the task is due=%v final=%v, want due=%v final=%v", ok, task.Final, due, final)
		}
	}
	b.do(b.move(1, "nc"))
	wantTask(true, false)
	b.refuses(b.stop(1, state.WhyMove), "Stale")
	b.refuses(&state.ReleaseVolume{Namespace: "default", Name: b.copies(1)[0].Name()}, spec.ReasonVolumeInUse)
	b.refuses(&state.AdoptVolume{Namespace: "default", Name: b.copies(1)[0].Name(), Together: true}, spec.ReasonNotFound)
	b.primed(1)
	b.stopped(0)
	b.refuses(b.stop(1, state.WhyMove), spec.ReasonBudget)
	b.run(0)
	b.do(b.stop(1, state.WhyMove))
	wantTask(false, false)
	b.stopped(1)
	wantTask(true, true)
	b.refuses(b.start(1), "Stale")
	b.seeVolumes(b.copies(1)[:1], state.VolumeReport{Event: state.VolumeCopied, Epoch: was.Epoch})
	wantTask(false, true)
	b.refuses(b.switchOf(1), spec.ReasonStillRunning)
	b.copied(1)
	copies := b.copies(1)
	b.do(b.switchOf(1))

	if m := b.member(1); m.Node != "nc" || m.IP != was.IP || m.Fresh || m.Move != nil || m.LastMove.Cancelled {
		t.Errorf("after the move the member is %+v, want it on nc with its address and its data", m)
	}
	for i, vol := range b.volumes(1) {
		if vol.UID != copies[i].UID || vol.Phase != spec.VolumeBound || !vol.Made || vol.Copy != nil {
			t.Errorf("%s is %+v, want the copy %s", vol.Name(), vol, copies[i].UID)
		}
	}
	wantKept(t, b.v, previous)
	b.run(1)
}

func TestAStartMakesACopyStale(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	b.hold(1)
	b.do(b.move(1, "nc"))
	b.copied(1)
	b.release(1)
	b.run(1)
	b.refuses(b.switchOf(1), spec.ReasonStillRunning)
	b.do(b.stop(1, state.WhyMove))
	b.stopped(1)
	b.refuses(b.switchOf(1), spec.ReasonStillRunning)
	b.copied(1)
	b.do(b.switchOf(1))
}

func TestAFirstPassFollowsAnInterruptedFinalPass(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, dataOnly)
	b.do(b.move(1, "nc"))
	b.primed(1)
	b.hold(1)
	b.seeVolumes(b.copies(1), state.VolumeReport{Event: state.VolumeTrouble, Reason: spec.ReasonCopyInterrupted, Message: "the link is down"})
	b.release(1)
	b.run(1)
	b.refuses(b.stop(1, state.WhyMove), "Stale")
	if task, due := b.v.CopyTaskOf(b.copies(1)[0]); !due || task.Final {
		t.Fatalf("the task is due=%v final=%v, want a first pass", due, task.Final)
	}
	b.primed(1)
	b.do(b.stop(1, state.WhyMove))
}

func TestARebuildKeepsThePreviousVolumes(t *testing.T) {
	t.Parallel()
	for _, to := range []string{"nb", "nc"} {
		b := newMoveBench(t, nil)
		previous, begin := b.volumes(1), b.rebuild(1, to)
		b.readyToSwitch(begin)
		b.do(b.switchOf(1))
		if m := b.member(1); m.Node != to || !m.Fresh || m.VolumesState != "new" {
			t.Errorf("after the rebuild on %s the member is %+v, want it there and marked as fresh", to, m)
		}
		if empty := b.volumes(1); len(empty) != 2 || slices.ContainsFunc(empty, func(v *state.Volume) bool { return !v.OnlyReserved() || v.Node != to }) {
			t.Errorf("after the rebuild on %s the volumes are %+v, want two new ones", to, empty)
		}
		wantKept(t, b.v, previous)
		b.run(1)
		b.refuses(begin, "Stale")
		b.do(b.move(1, "na"))
		b.do(b.cancelOf(1))
		b.refuses(begin, "Invalid") // its switch could never succeed
	}
}

func TestObstaclesPreventASwitch(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, obstacle string
		rebuild        bool
		happens        func(*moveBench)
	}{
		{name: "a deletion", obstacle: "being removed", happens: func(b *moveBench) { b.do(&state.DeleteSet{Namespace: "default", Name: "pg"}) }},
		{name: "a cordon", obstacle: "node nc is cordoned", happens: func(b *moveBench) { b.do(&state.CordonNode{Name: "nc", Cordon: true}) }},
		{name: "an added volume", obstacle: "have changed", happens: func(b *moveBench) { b.define(nil) }},
		{name: "a failed copy", obstacle: "the disk is full", happens: func(b *moveBench) {
			b.seeVolumes(b.copies(1), state.VolumeReport{Event: state.VolumeCopyFailed, Reason: spec.ReasonCopyFailed, Message: "the disk is full"})
		}},
		{name: "an abandoned source", obstacle: "data-pg-1 was abandoned", happens: func(b *moveBench) {
			b.setNode("nb", spec.NodeSuspect, spec.NodeLost)
			b.do(&state.AbandonVolume{Namespace: "default", Name: "data-pg-1"})
		}},
		{name: "a forgotten source", obstacle: "member's node is no longer", happens: func(b *moveBench) {
			b.setNode("nb", spec.NodeSuspect, spec.NodeLost)
			b.do(&state.ForgetNode{Name: "nb", ID: "nb.1"})
		}},
		{name: "a forgotten destination whose name is reused", obstacle: "node of the new volumes", happens: func(b *moveBench) {
			b.setNode("nc", spec.NodeSuspect, spec.NodeLost)
			b.do(&state.ForgetNode{Name: "nc", ID: "nc.1"})
			b.do(&state.RegisterNode{Node: state.Node{Name: "nc", ID: "nc.2", Run: "r1", Machine: "m"}})
		}},
		{name: "the failure of the last other member", rebuild: true, obstacle: "no other member", happens: func(b *moveBench) { b.stopped(0) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			b := newMoveBench(t, dataOnly)
			begin := b.move(1, "nc")
			begin.Rebuild = c.rebuild
			b.readyToSwitch(begin)
			c.happens(b)
			if why := b.v.MoveObstacle(b.member(1)); !strings.Contains(why, c.obstacle) {
				t.Errorf("the obstacle is %q, want %q", why, c.obstacle)
			}
			b.refuses(b.switchOf(1), "Stale")
			b.do(b.cancelOf(1))
			if m := b.member(1); m.Move != nil || !m.LastMove.Cancelled || len(b.copies(1)) > 0 {
				t.Errorf("after the cancellation the member is %+v with the copies %+v, want a cancelled move and no copies", m, b.copies(1))
			}
		})
	}
}

func TestACancelledMoveDiscardsOnlyItsCopies(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	live := b.volumes(1)
	b.readyToSwitch(b.move(1, "nc"))
	copies, late := b.copies(1), b.switchOf(1)
	b.do(&state.SetFrozen{Frozen: true})
	b.do(b.cancelOf(1))
	b.do(&state.SetFrozen{})
	b.refuses(late, "Stale")
	for _, old := range copies {
		if vol := b.v.Volume("default", old.Name()); !vol.InTrash() || vol.ReleaseAt.After(b.v.Cluster.Now) {
			t.Errorf("the copy is %+v, want it released immediately", vol)
		}
		b.refuses(&state.UndoRelease{Namespace: "default", Name: old.Name()}, "TooLate")
	}
	if !slices.Equal(b.volumes(1), live) {
		t.Errorf("the member's volumes are %+v, want them unchanged", b.volumes(1))
	}
	b.run(1)
}

func TestAnAdoptionCancelsARebuild(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	first := b.volumes(1)
	b.readyToSwitch(b.move(1, "nc"))
	b.do(b.switchOf(1))
	b.run(1)
	b.do(b.rebuild(1, "nc"))
	b.do(&state.AdoptVolume{Namespace: "default", Name: first[0].AsideName(), Together: true})
	b.refuses(b.move(1, "na"), spec.ReasonCannotMove)
	b.stopped(1)
	if m := b.member(1); m.Move != nil || m.Node != "nb" || b.volumes(1)[0].UID != first[0].UID || b.volumes(1)[1].UID != first[1].UID {
		t.Errorf("the member is %+v on %+v, want it back on its first volumes", m, b.volumes(1))
	}
}

// The switch and the next start are in the lost part of the log, so the copy has the newest data.
func TestARecoveryKeepsTheDirectoryOfACopy(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, dataOnly)
	previous := b.volumes(1)
	b.do(b.move(1, "nc"))
	copied, lostEpoch := b.copies(1)[0], b.v.Cluster.Epoch+1
	b.v = b.v.Recovered("2", "test", b.v.Cluster.Now)
	if vol := b.v.Volume("default", copied.Name()); vol != nil || b.member(1).Move != nil {
		t.Fatalf("after the recovery the copy is %+v and the move %+v, want neither", vol, b.member(1).Move)
	}
	b.report("nc", state.Report{Rules: state.FoundRulesNow, Found: []state.FoundVolume{
		{Namespace: "default", Set: "pg", Template: "data", Ordinal: 1, UID: copied.UID, Path: "/copy", Epoch: lostEpoch},
	}})
	if m, vol := b.member(1), b.volumes(1)[0]; m.Node != "nc" || vol.UID != copied.UID || vol.Phase != spec.VolumeBound {
		t.Errorf("the member is on %s with %+v, want it on the copy", m.Node, vol)
	}
	wantKept(t, b.v, previous)
}

func TestDrainMovesMembersOneAtATime(t *testing.T) {
	t.Parallel()
	b := newMoveBench(t, nil)
	b.readyToSwitch(b.move(1, "na"))
	b.do(b.switchOf(1))
	b.run(1)
	drain := &state.DrainNode{Name: "na", Move: &state.MoveLimits{MaxDowntime: seconds(60)}}
	b.refuses(&state.DrainNode{Name: "na", Move: &state.MoveLimits{}}, "Invalid")
	b.do(drain)
	b.refuses(b.stop(0, state.WhyDrain), "Stale")
	b.stopped(0)
	b.run(0) // the member is repaired on the draining node

	b.do(b.byDrain(1, "nb"))
	b.refuses(b.byDrain(0, "nc"), "Stale")
	b.do(b.cancelOf(1))
	b.refuses(b.byDrain(1, "nb"), "Stale")
	b.do(drain)
	for o, to := range []string{"nc", "nb"} {
		b.readyToSwitch(b.byDrain(o, to))
		if b.v.Drained(b.v.Node("na")) {
			t.Fatalf("the node counts as drained before pg-%d has left", o)
		}
		b.do(b.switchOf(o))
		b.run(o)
	}
	if !b.v.Drained(b.v.Node("na")) {
		t.Error("the node does not count as drained although both members have left")
	}
}
