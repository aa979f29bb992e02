package agent

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// unfetchable fails before any connection is made.
var unfetchable = spec.Artifact{Name: "app", URL: "ftp://files.invalid/app"}

func TestAMemberSeesItsArtifactReadOnly(t *testing.T) {
	for _, isolated := range []bool{false, true} {
		inBubble(t, func(t *testing.T, w *fixture) {
			key := unfetchable.Key("default")
			dir := filepath.Join(w.dir, "artifacts", key)
			if err := os.MkdirAll(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			main := spec.Process{Name: "main", Exec: spec.Exec{Command: []string{"${artifact.app}/app"}}}
			defer w.oneRunning(func(_ *spec.StatefulSetSpec, tpl *spec.Template) {
				tpl.Artifacts, tpl.Isolated = []spec.Artifact{unfetchable}, isolated
			}, main)()
			w.want(0, spec.MemberRunning, true)
			s, mount := w.keeper.startOf("default/web-0", "main"), keeper.Mount{Source: dir, Target: dir, ReadOnly: true, IfPossible: !isolated}
			if s.Argv[0] != dir+"/app" || !slices.Contains(s.Env, "SUP_ARTIFACT_APP="+dir) || !slices.Contains(s.Mounts, mount) {
				t.Errorf("isolated=%v: the keeper starts %+v, want the artifact at %s", isolated, s.Exec, dir)
			}
			if d, ok := w.View().Node("n1").Artifacts[key]; !ok || d.Failure != "" {
				t.Errorf("got downloads %v, want a successful one", w.View().Node("n1").Artifacts)
			}
		})
	}
}

func TestAMemberDoesNotStartWithoutItsArtifact(t *testing.T) {
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneStarting(func(_ *spec.StatefulSetSpec, tpl *spec.Template) { tpl.Artifacts = []spec.Artifact{unfetchable} }, sleeper("main"))()
		settle(10 * time.Second)
		w.want(0, spec.MemberFailed, false)
		w.wantReason(0, spec.ReasonArtifactFailed, "failed to download artifact app: the request to ftp://files.invalid failed")
		if got := w.View().Node("n1").Artifacts; got[unfetchable.Key("default")].Failure == "" {
			t.Errorf("the node reports %v, want a failure", got)
		}
		w.put(nil, sleeper("main"))
		w.stop(0)
		settle(2 * time.Second)
		w.start(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if got := w.View().Node("n1").Artifacts; got != nil {
			t.Errorf("got downloads %v, want none", got)
		}
	})
}
