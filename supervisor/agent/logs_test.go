package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A missing log is reported as deleted if its process has run, and otherwise as not written yet.
func TestMissingLogIsExplained(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		var a *Agent
		w.made = func(made *Agent) { a = made }
		w.put(withVolume, sleeper("main"))
		w.reserve(1)
		defer w.running(nil)()
		settle(time.Second)
		missing := func(o api.LogOptions, want string) {
			t.Helper()
			_, err := a.Logs(t.Context(), "default", "web-0", o)
			if spec.CodeOf(err) != spec.CodeNotFound || !strings.Contains(err.Error(), want) {
				t.Errorf("with %+v: got %v, want %q", o, err, want)
			}
		}
		missing(api.LogOptions{}, "has no log on node n1 yet")
		w.start(0)
		settle(time.Second)
		path := keeper.LogPath(render.LogDir(a.opts.DataDir, reconcile.Key{Namespace: "default", Set: "web", Ordinal: 0}), "main")
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte("one\n"), 0o600); err != nil { // as the keeper does
			t.Fatal(err)
		}
		r, err := a.Logs(t.Context(), "default", "web-0", api.LogOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		missing(api.LogOptions{}, "was deleted or moved on node n1")
		missing(api.LogOptions{Previous: true}, "Either the process was never restarted or its logs were deleted")
	})
}
