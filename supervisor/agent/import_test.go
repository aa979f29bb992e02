package agent

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

// An imported directory soon appears in the log, and its member starts on it without running the once step.
func TestImportedDirectoryIsFound(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"while supd runs", "before supd starts", "in a recovered cluster"} {
		t.Run(when, func(t *testing.T) {
			t.Parallel()
			inBubble(t, func(t *testing.T, w *fixture) {
				w.keeper.runs(func(context.Context, keeper.Run) (keeper.RunResult, error) {
					t.Error("the once step ran on imported data")
					return keeper.RunResult{}, nil
				})
				if when == "in a recovered cluster" {
					w.back(w.View().Recovered("i2", "test", time.Now()))
				}
				if when != "before supd starts" {
					defer w.running(nil)()
					settle(10 * time.Second)
				}
				importRow(t, w.dir)
				if when == "before supd starts" {
					defer w.running(nil)()
				}
				settle(2 * time.Second)
				const name = "data-web-0.01234567"
				if vol := w.View().Volume("default", name); vol == nil || vol.Phase != spec.VolumeFound || vol.LastUse() != "imported with supd import" {
					t.Fatalf("the log has volume %+v, want a Found volume that was imported", vol)
				}

				w.apply(&state.SetFrozen{}) // a recovery freezes the cluster
				w.apply(&state.AdoptVolume{Namespace: "default", Name: name})
				w.put(func(s *spec.StatefulSetSpec, tpl *spec.Template) {
					withVolume(s, tpl)
					tpl.Init = []spec.InitStep{{Name: "create", Once: true, Exec: spec.Exec{Command: []string{"create", "${volume.data}"}}}}
				}, sleeper("main"))
				w.reserve(1)
				w.start(0)
				settle(5 * time.Second)
				w.want(0, spec.MemberRunning, true)
				if _, err := os.Stat(filepath.Join(w.View().Volume("default", "data-web-0").Path, "row")); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// importRow does what supd import does, with a directory that holds one file.
func importRow(t *testing.T, dataDir string) {
	t.Helper()
	source := t.TempDir()
	pool, err := volumes.Open(volumes.Options{Dir: filepath.Join(dataDir, "volumes")})
	if err == nil {
		err = os.WriteFile(filepath.Join(source, "row"), nil, 0o600)
	}
	if err == nil {
		_, err = pool.Import(volumes.Import{Source: source, Claim: volumes.Claim{Namespace: "default", Set: "web", Template: "data", Name: "data-web-0", UID: "0123456789abcdef"}})
	}
	if err != nil {
		t.Fatal(err)
	}
}
