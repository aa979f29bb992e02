package agent

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

// reshape changes the volumes of web.
func (w *fixture) reshape(names ...string) {
	w.t.Helper()
	s := w.View().Set("default", "web")
	tpl := w.View().Revision("default", "web", s.Revision).Template
	tpl.Shape = nil
	sp := s.Spec.Clone()
	sp.Volumes = nil
	for _, n := range names {
		sp.Volumes = append(sp.Volumes, spec.VolumeSpec{Name: n, Mode: "0700"})
	}
	w.apply(&state.PutSet{Namespace: "default", Name: "web", UID: "again", Spec: sp, Template: tpl, Rules: state.RulesNow})
}

// A once step does not run again when a volume is added, because initializing a database again would destroy it. The directory
// of a dropped volume is retained, and returns with its contents.
func TestAddedAndDroppedVolumes(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withInit(spec.InitStep{Name: "create", Once: true, Exec: spec.Exec{Command: []string{"create", "${volume.data}"}}}), sleeper("main"))
		w.reserve(1)
		var mu sync.Mutex // guards ran
		ran := 0
		w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
			mu.Lock()
			defer mu.Unlock()
			ran++
			return keeper.RunResult{}, nil
		})
		end := w.running(nil)
		again := func() {
			t.Helper()
			w.stop(0)
			settle(time.Second)
			w.start(0)
			settle(2 * time.Second)
			w.want(0, spec.MemberRunning, true)
		}
		w.start(0)
		settle(2 * time.Second)

		w.reshape("logs", "data")
		settle(time.Second)
		if v := w.View().Volume("default", "logs-web-0"); v == nil || v.Made {
			t.Fatalf("before the next start: got volume %+v, want it recorded but not created", v)
		}
		end()
		end = w.running(nil) // a new daemon adopts the running member, which lacks the new volume
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if got := w.keeper.did(); slices.ContainsFunc(got, func(s string) bool { return s == "stop default/web-0 main" }) {
			t.Fatalf("got keeper calls %v, want no stop", got)
		}
		lock := w.keeper.startOf("default/web-0", "main").Lock

		again()
		logs := w.View().Volume("default", "logs-web-0")
		if !logs.Made || logs.Phase != spec.VolumeBound {
			t.Fatalf("after the next start: got volume %+v, want it created and Bound", logs)
		}
		if ran != 1 {
			t.Errorf("the once step ran %d times, want once", ran)
		}
		if got := w.keeper.startOf("default/web-0", "main").Lock; got != lock {
			t.Errorf("the lock moved from %s to %s", lock, got)
		}
		if err := os.WriteFile(logs.Path+"/kept", nil, 0o600); err != nil {
			t.Fatal(err)
		}

		w.reshape("data")
		settle(time.Second)
		again()
		if v := w.View().Volume("default", "logs-web-0"); v.Phase != spec.VolumeRetained {
			t.Fatalf("the dropped volume is %s, want Retained", v.Phase)
		}
		w.reshape("data", "logs")
		again()
		if _, err := os.Stat(logs.Path + "/kept"); err != nil || w.View().Volume("default", "logs-web-0").UID != logs.UID {
			t.Errorf("the volume has not got its old directory back (Stat error %v)", err)
		}
		if ran != 1 {
			t.Errorf("the once step ran %d times, want once", ran)
		}
		end()
	})
}

func TestDiskErrorsAreReasons(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		errno  syscall.Errno
		reason volumes.Reason
	}{{syscall.ENOSPC, volumes.ErrFull}, {syscall.EROFS, volumes.ErrReadOnly}} {
		inBubble(t, func(t *testing.T, w *fixture) {
			w.put(withVolume, sleeper("main"))
			w.reserve(1)
			w.setFault(func(string, string) error { return c.errno })
			defer w.running(nil)()
			w.start(0)
			settle(2 * time.Second)
			w.want(0, spec.MemberFailed, false)
			w.wantReason(0, string(c.reason), "data-web-0")
			if vol := w.View().Volume("default", "data-web-0"); vol.Reason != string(c.reason) || vol.Made {
				t.Errorf("the volume has reason %q, want %s", vol.Reason, c.reason)
			}
			w.said()
			settle(5 * time.Minute)
			if n := len(w.said()); n > 2 {
				t.Errorf("got %d reports of the same failure, want at most 2", n)
			}
			w.setFault(nil)
			settle(time.Minute)
			w.want(0, spec.MemberRunning, true)
			if vol := w.View().Volume("default", "data-web-0"); vol.Reason != "" || !vol.Made {
				t.Errorf("the volume still has reason %q, want none", vol.Reason)
			}
		})
	}
}

func TestMissingVolumeIsNeverRecreated(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(withVolume, sleeper("main"))
		w.reserve(1)
		w.start(0)
		defer w.running(nil)()
		settle(2 * time.Second)
		w.stop(0)
		settle(time.Second)
		volumeDir := filepath.Dir(w.View().Volume("default", "data-web-0").Path)
		if err := os.Rename(volumeDir, volumeDir+".away"); err != nil {
			t.Fatal(err)
		}
		w.start(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, string(volumes.ErrMissing), "")
		if err := os.Rename(volumeDir+".away", volumeDir); err != nil {
			t.Fatal(err)
		}
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
	})
}

// A takeover assumes that such a volume has no directory.
func TestLateStartCreatesNoVolumeThatWasAddedAfterItsOrder(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		w.put(nil, sleeper("main"))
		w.reserve(1)
		w.start(0)
		w.put(withVolume, sleeper("main"))

		defer w.running(nil)()
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if added := w.View().Volume("default", "data-web-0"); !added.Follows() {
			t.Errorf("got %+v, want a volume without a directory", added)
		}
	})
}
