package render

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/test/racetest"
	"supd/volumes"
)

// memberDir creates a data directory that the member owns and can reach.
func memberDir(t *testing.T, sub string) string {
	t.Helper()
	// Only root can enter t.TempDir.
	dir, err := os.MkdirTemp("", "supd-race-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	data := filepath.Join(dir, "data")
	for _, f := range []func() error{
		func() error { return os.Chmod(dir, 0o711) },
		func() error { return os.MkdirAll(filepath.Join(data, sub), 0o755) },
		func() error { return os.Chown(data, racetest.UID, racetest.UID) },
		func() error { return os.Chown(filepath.Join(data, sub), racetest.UID, racetest.UID) },
	} {
		if err := f(); err != nil {
			t.Fatal(err)
		}
	}
	return data
}

const raceRounds = 3000

// Root writes a member's file while the member repeatedly swaps a directory in its path for a link out of the volume.
// The file is either directly in the volume, or in a subPath that is mounted elsewhere.
func TestFileWriteResistsSymlinkRace(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		path   string
		mounts func(data string) []keeper.Mount
	}{
		"volume": {path: "DATA/sub/shadow"},
		"part of a volume": {path: "/conf/shadow", mounts: func(data string) []keeper.Mount {
			return []keeper.Mount{{Source: filepath.Join(data, "sub"), Beneath: data, Target: "/conf"}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			canary := racetest.Canary(t, "shadow", "hosts")
			data := memberDir(t, "sub")
			path := c.path
			if path[0] != '/' {
				path = data + path[len("DATA"):]
			}
			var mounts []keeper.Mount
			if c.mounts != nil {
				mounts = c.mounts(data)
			}
			rd := Renderer{Part: reconcile.Part{Template: &spec.Template{}}}
			base, rel, ok := rd.ownPlace(path, map[string]volumes.Dir{"data": {Data: data}}, mounts)
			if !ok {
				t.Fatalf("%s is not in any of the member's directories", path)
			}
			flips, stop := racetest.Flip(t, filepath.Join(data, "sub"), canary)
			wrote := 0
			for i := range raceRounds {
				f := File{
					Name: path, Base: base, Rel: rel, Content: fmt.Appendf(nil, "round %d", i), Mode: 0o600, UID: racetest.UID, GID: racetest.UID,
				}
				if f.Write() == nil {
					wrote++
				}
			}
			stop()
			t.Logf("%d of %d writes succeeded during %d swaps", wrote, raceRounds, flips())
			if wrote == 0 || flips() == 0 {
				t.Error("there was no race: want at least one successful write and one swap")
			}
		})
	}
}

// Root creates a subPath while the member repeatedly swaps a directory in its path for a link out of the volume.
func TestSubPathResistsSymlinkRace(t *testing.T) {
	t.Parallel()
	canary := racetest.Canary(t, "new")
	data := memberDir(t, "sub")
	flips, stop := racetest.Flip(t, filepath.Join(data, "sub"), canary)
	made := 0
	for i := range raceRounds {
		if MakeSubPath(data, fmt.Sprintf("sub/new-%d/deep", i), racetest.UID, racetest.UID) == nil {
			made++
		}
	}
	stop()
	t.Logf("%d of %d subPaths were created during %d swaps", made, raceRounds, flips())
	if made == 0 || flips() == 0 {
		t.Error("there was no race: want at least one created subPath and one swap")
	}
}

// A file with another hard link may belong to another user, so it is replaced instead of changed in place.
func TestHardLinkedFileIsReplaced(t *testing.T) {
	t.Parallel()
	canary := racetest.Canary(t, "shadow")
	data := filepath.Join(filepath.Dir(canary), "data") // the same file system
	if err := os.Mkdir(data, 0o700); err != nil {
		t.Fatal(err)
	}
	f := File{Name: "f", Base: data, Rel: "f", Content: []byte("canary"), Mode: 0o644, UID: racetest.UID, GID: racetest.UID}
	if err := os.Link(filepath.Join(canary, "shadow"), filepath.Join(data, "f")); err != nil {
		t.Fatal(err)
	}
	if err := f.Write(); err != nil {
		t.Fatal(err)
	}
	if st, err := os.Stat(filepath.Join(data, "f")); err != nil || st.Mode() != 0o644 {
		t.Errorf("got mode %v and error %v, want mode 0644", st.Mode(), err)
	}
}

func TestFilesAreNeverWrittenThroughLinks(t *testing.T) {
	t.Parallel()
	dir, outside := t.TempDir(), t.TempDir()
	victim := filepath.Join(outside, "victim")
	if err := os.WriteFile(victim, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, make := range map[string]func() error{
		"file":   func() error { return os.Symlink(victim, filepath.Join(dir, "a.conf")) },
		"parent": func() error { return os.Symlink(outside, filepath.Join(dir, "etc")) },
	} {
		if err := make(); err != nil {
			t.Fatal(err)
		}
		rel := map[string]string{"file": "a.conf", "parent": "etc/victim"}[name]
		f := File{Name: rel, Base: dir, Rel: rel, Content: []byte("new"), Mode: 0o600, UID: -1, GID: -1}
		err := f.Write()
		if name == "parent" && err == nil {
			t.Error("the write succeeded through a link that leads out of the volume, want an error")
		}
		if b, err := os.ReadFile(victim); err != nil || string(b) != "precious" {
			t.Fatalf("%s: got %q and error %v from the file outside the volume, want it unchanged", name, b, err)
		}
	}
	if err := MakeSubPath(dir, "etc/sub", -1, -1); !errors.As(err, new(*failure.Error)) {
		t.Errorf("got %v for a subPath through a link, want a refusal", err)
	}
}
