package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/uplink"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestReportsAreRetried(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"))()
		w.setCut(true)
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(5 * time.Second)
		if n := w.member(0).Seen.Restarts; n != 0 {
			t.Fatalf("the log has %d restarts without a leader, want 0", n)
		}
		w.setCut(false)
		settle(3 * time.Second)
		if n := w.member(0).Seen.Restarts; n != 1 {
			t.Errorf("the log has %d restarts, want 1", n)
		}
	})
}

// If a program crashes and is ready again before its node has reported the crash, the member counts as ready since the restart,
// and the change takes one log entry.
func TestReadinessCountsFromTheNewestStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneStarting(nil, sleeper("main"))()
		settle(time.Minute)
		w.said()
		for range 2 {
			died := time.Now()
			if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
				t.Fatal(err)
			}
			settle(100 * time.Millisecond)
			if m := w.want(0, spec.MemberRunning, true); m.ReadySince.Before(died) {
				t.Errorf("the member is ready since %s, want a time after the crash at %s", m.ReadySince, died)
			}
			if n := len(w.said()); n != 1 {
				t.Errorf("the crash took %d reports, want 1", n)
			}
			settle(time.Minute)
			w.said()
		}
	})
}

// A probe's first message may no longer describe the problem, so a new cause is reported after a delay.
func TestNewestCauseIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		proc := sleeper("main")
		proc.Readiness = &spec.Probe{Exec: []string{"/bin/check"}}
		w.put(nil, proc)
		w.reserve(1)
		var says atomic.Value
		says.Store("can't connect")
		n := 0
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			n++
			return keeper.RunResult{Code: 1, Output: fmt.Appendf(nil, "%s, try %d", says.Load(), n)}, nil
		})
		defer w.running(nil)()
		w.start(0)
		settle(15 * time.Second)
		w.wantReason(0, "NotReady", "can't connect")
		w.said()
		settle(time.Minute)
		if got := w.said(); len(got) != 0 {
			t.Errorf("messages that differ only in their numbers caused %d reports, want none", len(got))
		}
		says.Store("this host is not allowed")
		settle(uplink.PauseMessage + 15*time.Second)
		w.wantReason(0, "NotReady", "this host is not allowed")
		if got := w.said(); len(got) != 1 {
			t.Errorf("one new cause took %d reports, want 1", len(got))
		}
	})
}

func TestRefusedReportRegistersAgain(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"))()
		run := w.View().Node("n1").Run
		// Another run briefly takes over the node's name, as after a restore of the log.
		w.apply(&state.RegisterNode{Node: w.self("another")})
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(3 * time.Second)
		if got := w.View().Node("n1").Run; got == "another" {
			t.Errorf("the node's run is still %q, want the agent (formerly %q) to register again", got, run)
		}
		if n := w.member(0).Seen.Restarts; n != 1 {
			t.Errorf("the log has %d restarts, want 1", n)
		}
	})
}

// If the daemon exits before it has reported a start, the next daemon reports it.
func TestNextRunReportsEarlierStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withVolume, sleeper("main"))
		w.reserve(1)
		w.setDeaf(true)
		end := w.running(nil)
		w.start(0)
		settle(2 * time.Second)
		end()
		if w.member(0).Seen.Phase != "" || w.View().Volume("default", "data-web-0").Made {
			t.Fatal("the start was reported although the leader accepts no reports")
		}
		w.setDeaf(false)
		w.keeper.did()
		defer w.running(nil)()
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if vol := w.View().Volume("default", "data-web-0"); !vol.Made || vol.Phase != spec.VolumeBound {
			t.Errorf("got volume phase %s and made=%v, want Bound and true", vol.Phase, vol.Made)
		}
		if got := w.keeper.did(); len(got) != 0 {
			t.Errorf("got keeper calls %v, want none", got)
		}
	})
}

func TestAnAbandonedVolumeWithoutADirectoryCanBeReleased(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(withVolume, sleeper("main"))()
		w.stop(0)
		settle(time.Second)

		vol := w.View().Volume("default", "data-web-0")
		if err := os.RemoveAll(filepath.Dir(vol.Path)); err != nil {
			t.Fatal(err)
		}
		w.start(0)
		settle(2 * time.Second)
		w.apply(&state.AbandonVolume{Namespace: "default", Name: vol.Name(), Missing: true})
		settle(2 * time.Second)

		name := vol.Name() + "." + vol.UID[:min(8, len(vol.UID))]
		w.apply(&state.ReleaseVolume{Namespace: "default", Name: name, At: time.Now()})
		settle(2 * time.Second)
		w.apply(&state.EmptyVolume{Namespace: "default", Name: name, UID: vol.UID, IfGeneration: w.View().Volume("default", name).Generation})
		settle(2 * time.Second)
		if left := w.View().Volume("default", name); left != nil {
			t.Errorf("the record is still there: %+v", left)
		}
	})
}

func TestReleasedVolumes(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withVolume, sleeper("main"))
		w.reserve(2)
		w.start(0)
		w.start(1)
		defer w.running(nil)()
		settle(2 * time.Second)
		w.apply(&state.DeleteSet{Namespace: "default", Name: "web"})
		for i := range 2 {
			m := w.member(i)
			w.apply(&state.StopMember{Namespace: "default", Set: "web", Ordinal: i, Gone: true, Why: "SetDeleted", IfEpoch: m.Epoch, IfGeneration: m.Generation})
			settle(time.Second)
			m = w.member(i)
			w.apply(&state.DropMember{Namespace: "default", Set: "web", Ordinal: i, IfEpoch: m.Epoch, IfGeneration: m.Generation})
		}
		vol := func(i int) *state.Volume { return w.View().Volume("default", spec.VolumeName("data", "web", i)) }
		path := []string{vol(0).Path, vol(1).Path}
		for i := range 2 {
			w.apply(&state.ReleaseVolume{Namespace: "default", Name: vol(i).Name(), At: time.Now().Add(time.Hour)})
		}
		settle(time.Second)
		for i := range 2 {
			if _, err := os.Stat(path[i]); !os.IsNotExist(err) || !vol(i).Trashed {
				t.Fatalf("volume %d: got trashed=%v and Stat error %v, want the directory moved to the trash", i, vol(i).Trashed, err)
			}
		}
		w.apply(&state.UndoRelease{Namespace: "default", Name: vol(1).Name()})
		settle(2 * time.Hour)
		if _, err := os.Stat(path[1]); err != nil || vol(1).Phase != spec.VolumeRetained {
			t.Errorf("after UndoRelease: got phase %s and Stat error %v, want a Retained volume with its directory", vol(1).Phase, err)
		}
		if !vol(0).Trashed || vol(0).Emptying {
			t.Errorf("the volume was emptied before the log requested it: %+v", vol(0))
		}
		w.apply(&state.EmptyVolume{Namespace: "default", Name: vol(0).Name(), UID: vol(0).UID, IfGeneration: vol(0).Generation})
		settle(time.Second)
		if vol(0) != nil {
			t.Errorf("the record is still there: %+v", vol(0))
		}
	})
}
