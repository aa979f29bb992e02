package agent

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A file that the definition no longer has is deleted at the next start, even if the member was deleted and recreated. Files
// that supd did not write, or that were changed since, are kept.
func TestDroppedFilesAreDeleted(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		put := func(names ...string) {
			t.Helper()
			main := sleeper("main")
			for _, n := range names {
				main.Files = append(main.Files, spec.File{Path: "${volume.data}/conf.d/" + n, Content: "of " + n})
			}
			w.put(withVolume, main)
		}
		defer w.running(nil)()
		put("kept", "gone", "changed", "there")
		w.reserve(1)
		w.start(0)
		settle(2 * time.Second)
		dir := filepath.Join(w.View().Volume("default", "data-web-0").Path, "conf.d")
		write := func(name, text string) {
			t.Helper()
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		has := func(what string, want ...string) {
			t.Helper()
			entries, err := os.ReadDir(dir)
			var got []string
			for _, e := range entries {
				got = append(got, e.Name())
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: got files %v (error %v), want %v", what, got, err, want)
			}
		}
		write("own", "the member's")
		write("later", "of later")
		write("changed", "by the member")
		put("kept", "later")
		w.stop(0)
		settle(time.Second)
		w.start(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		has("after a start", "changed", "kept", "later", "own")
		w.drop()
		put()
		w.reserve(1)
		w.start(0)
		settle(2 * time.Second)
		has("back from a deletion", "changed", "later", "own")
	})
}

// If supd restarts with another data directory, a member that uses the old path is stopped, and then starts with the new path.
func TestMovedDataRestartsMember(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		end := w.oneRunning(withVolume, sleeper("main"))
		end()
		old := w.dir
		w.dir = filepath.Join(t.TempDir(), "moved")
		if err := os.Rename(old, w.dir); err != nil {
			t.Fatal(err)
		}
		w.keeper.did()
		defer w.running(nil)()
		settle(2 * time.Second)
		if m := w.want(0, spec.MemberStopped, false); m.Seen.Reason != spec.ReasonDataMoved {
			t.Fatalf("got stop reason %s, want DataMoved", m.Seen.Reason)
		}
		w.start(0)
		settle(2 * time.Second)
		w.want(0, spec.MemberRunning, true)
		if path := w.View().Volume("default", "data-web-0").Path; !strings.HasPrefix(path, w.dir) {
			t.Errorf("the log has the volume at %s, want a path in the new directory", path)
		}
	})
}

// A member with a private /tmp still finds a volume whose path is below /tmp.
func TestPrivateTmpHidesNoVolume(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		if !strings.HasPrefix(w.dir, "/tmp/") {
			t.Skip("the test's directory is not below /tmp")
		}
		main := sleeper("main")
		main.PrivateTmp = true
		defer w.oneRunning(withVolume, main)()
		data := w.View().Volume("default", "data-web-0").Path
		if got := w.keeper.startOf("default/web-0", "main").Mounts; !slices.Contains(got, keeper.Mount{Source: data, Target: data}) {
			t.Errorf("%s is not among %v", data, got)
		}
	})
}
