package agent

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

// drop removes web with all its records; its directories are retained.
func (w *fixture) drop() {
	w.t.Helper()
	w.apply(&state.DeleteSet{Namespace: "default", Name: "web"})
	m := w.member(0)
	w.apply(&state.StopMember{Namespace: "default", Set: "web", Gone: true, Why: "SetDeleted", IfEpoch: m.Epoch, IfGeneration: m.Generation})
	settle(2 * time.Second)
	m = w.member(0)
	w.apply(&state.DropMember{Namespace: "default", Set: "web", IfEpoch: m.Epoch, IfGeneration: m.Generation})
	w.apply(&state.DropSet{Namespace: "default", Name: "web", IfGeneration: w.View().Set("default", "web").Meta.Generation})
}

// A once step that has run on the data does not run again, even if the set is recreated with another volume, the step is
// renamed, or an older supd has written the claim file.
func TestOnceStepNeverRunsOnOldData(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var mu sync.Mutex // guards ran
		var ran []string
		w.keeper.runs(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
			mu.Lock()
			defer mu.Unlock()
			ran = append(ran, strings.Join(r.Argv[:1], " "))
			return keeper.RunResult{}, os.WriteFile(filepath.Join(r.Argv[1], "row"), nil, 0o600)
		})
		put := func(step string, names ...string) {
			t.Helper()
			w.put(func(s *spec.StatefulSetSpec, tpl *spec.Template) {
				for _, n := range names {
					s.Volumes = append(s.Volumes, spec.VolumeSpec{Name: n, Mode: "0700"})
				}
				tpl.Init = []spec.InitStep{{Name: step, Once: true, Exec: spec.Exec{Command: []string{step, "${volume.data}"}}}}
			}, sleeper("main"))
			w.reserve(1)
			w.start(0)
			settle(2 * time.Second)
			w.want(0, spec.MemberRunning, true)
		}
		only := func(what string, want ...string) {
			t.Helper()
			mu.Lock()
			defer mu.Unlock()
			if !slices.Equal(ran, want) {
				t.Fatalf("%s: ran %v, want %v", what, ran, want)
			}
		}
		defer w.running(nil)()
		put("create", "data")
		only("new", "create")
		w.drop()
		put("create", "data", "log")
		only("with another volume", "create")
		w.drop()
		put("make", "data", "log")
		only("renamed", "create")

		claim := filepath.Join(filepath.Dir(w.View().Volume("default", "data-web-0").Path), "claim")
		old := `{"version":1,"uid":"` + w.View().Volume("default", "data-web-0").UID + `","epoch":3,"node":"n1","once":["create"]}`
		if err := os.WriteFile(claim, []byte(old), 0o600); err != nil {
			t.Fatal(err)
		}
		w.drop()
		put("make", "data", "log", "more")
		only("made by an older version", "create")
	})
}

// A cluster was recreated next to the directories of its predecessor. A member does not start with an empty volume there. It
// reports the old directory, and starts on its data once that is adopted.
func TestOldDataBlocksAnEmptyStart(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		before, err := volumes.Open(volumes.Options{Dir: filepath.Join(w.dir, "volumes"), ClusterID: func() string { return "c0" }})
		if err != nil {
			t.Fatal(err)
		}
		c := volumes.Claim{Namespace: "default", Set: "web", Template: "data", Name: "data-web-0", UID: "01234567-old"}
		d, err := before.Ensure(t.Context(), c)
		if err == nil {
			err = before.Take(c, 900, "n1")
		}
		if err == nil {
			err = before.Begin(c, []string{"data"})
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(d.Data, "row"), nil, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		w.put(withVolume, sleeper("main"))
		w.reserve(1)
		w.start(0) // before the node has reported its directories
		defer w.running(nil)()
		settle(5 * time.Second)
		w.wantReason(0, spec.VolumeFound, "supctl volume adopt data-web-0.01234567")
		if vol := w.View().Volume("default", "data-web-0.01234567"); vol == nil || vol.Phase != spec.VolumeFound || vol.LastEpoch != 900 {
			t.Fatalf("the log has volume %+v, want a Found volume with last epoch 900", vol)
		}
		w.apply(&state.AdoptVolume{Namespace: "default", Name: "data-web-0.01234567"})
		settle(time.Minute)
		w.want(0, spec.MemberRunning, true)
		vol := w.View().Volume("default", "data-web-0")
		if _, err := os.Stat(filepath.Join(vol.Path, "row")); err != nil || vol.UID != c.UID || vol.Phase != spec.VolumeBound {
			t.Errorf("the member runs on volume %+v (Stat error %v), want the adopted one with its data", vol, err)
		}
	})
}
