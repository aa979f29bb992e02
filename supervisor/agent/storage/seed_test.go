package storage

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/node/images"
	"supd/supervisor/spec"
)

func readTree(t *testing.T, dir string) tree {
	t.Helper()
	files := tree{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(content)
		return err
	}))
	return files
}

// imageWith returns the root of an image that has the files in /vol.
func imageWith(t *testing.T, files tree) string {
	t.Helper()
	root := filepath.Join(t.TempDir(), images.RootDir)
	files.write(t, filepath.Join(root, "vol"))
	return root
}

func dirWith(t *testing.T, files tree) (_ seededDir, hostPath string) {
	t.Helper()
	dir := seededDir{base: t.TempDir(), mount: spec.Mount{MountPath: "/vol", SubPath: "main/vol"}}
	return dir, files.write(t, filepath.Join(dir.base, dir.mount.SubPath))
}

func TestSeededFilesFollowTheImage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		old, present, next, want tree
		refusal                  string
	}{
		"unchanged files are replaced, added and removed": {
			old:     tree{"version": "v1", "gone/a.so": "\x00", "kind": "file"},
			present: tree{"version": "v1", "gone/a.so": "\x00", "kind": "file"},
			next:    tree{"version": "v2", "new/b.so": "\x00", "kind/of": "directory"},
			want:    tree{"version": "v2", "new/b.so": "\x00", "kind/of": "directory"},
		},
		"the member's changes stay": {
			old:     tree{"version": "v1", "edited": "v1", "deleted": "v1", "dir/old": "v1"},
			present: tree{"version": "v1", "edited": "me", "own.so": "\x00", "taken": "me", "dir/old": "v1", "dir/own": "me"},
			next:    tree{"version": "v2", "edited": "v2", "deleted": "v2", "taken": "v2", "dir": "v2"},
			want:    tree{"version": "v2", "edited": "me", "own.so": "\x00", "taken": "me", "dir/own": "me"},
		},
		"a database from the image stays whole": {
			old:     tree{"control": "\x001", "table": "\x001"},
			present: tree{"control": "\x00m", "table": "\x001"},
			next:    tree{"control": "\x002", "table": "\x002"},
			refusal: "/vol/control",
		},
		"a database that the member created gets no files": {
			present: tree{"control": "\x00m"},
			next:    tree{"control": "\x002", "table": "\x002"},
			refusal: "/vol/control",
		},
		"a database whose changes are in its journal stays": {
			old:     tree{"db": "\x001"},
			present: tree{"db": "\x001", "db-wal": "\x00m"},
			next:    tree{"db": "\x002"},
			refusal: "/vol/db",
		},
	} {
		dir, hostPath := dirWith(t, c.present)
		next := imageWith(t, c.next)
		if c.refusal != "" {
			c.want = c.present
		}

		err := dir.update(next, imageWith(t, c.old))
		if (err != nil) != (c.refusal != "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got error %v, want a refusal that names %q", name, err, c.refusal)
		}
		check(t, dir.update(next, next)) // the next start
		if got := readTree(t, hostPath); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSeededFilesFollowARollbackOnAnotherNode(t *testing.T) {
	t.Parallel()
	first, second := imageWith(t, tree{"version": "v1"}), imageWith(t, tree{"version": "v2"})
	dir, hostPath := dirWith(t, tree{"version": "v1"})

	for _, image := range []string{first, second, first} {
		check(t, dir.update(image, image)) // without a previous layer, only the record knows the earlier image
		if got, want := readTree(t, hostPath), readTree(t, filepath.Join(image, "vol")); !maps.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSeededFilesAreNotWrittenThroughALink(t *testing.T) {
	t.Parallel()
	outside := tree{"version": "v1"}.write(t, t.TempDir())
	dir, hostPath := dirWith(t, nil)
	check(t, os.Symlink(outside, filepath.Join(hostPath, "plugins")))

	check(t, dir.update(imageWith(t, tree{"plugins/version": "v2", "plugins/new": "v2"}), imageWith(t, tree{"plugins/version": "v1"})))
	if got, want := readTree(t, outside), (tree{"version": "v1"}); !maps.Equal(got, want) {
		t.Errorf("the link's target has %q, want %q", got, want)
	}
}
