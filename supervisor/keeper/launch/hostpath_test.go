package launch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHostPathTypes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.Symlink(t.TempDir(), filepath.Join(dir, "out")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ path, part, hostType, want string }{
		{"a/b", "", "Directory", "expected a path of type Directory, but it does not exist"},
		{"a/b", "c/d", HostAny, ""},
		{"a/b/c/d", "", "Directory", ""},
		{"a/b", "", "FileOrCreate", "not of type File"},
		{"a/f", "", "FileOrCreate", ""},
		{"a/f", "", HostAny, ""},
		{"a/f", "", "Socket", "not of type Socket"},
		{".", "out/x", "Directory", "out"},
	} {
		m := Mount{Source: filepath.Join(dir, c.path, c.part), HostType: c.hostType}
		if c.part != "" {
			m.Beneath = filepath.Join(dir, c.path)
		}
		err := prepareHostPaths(&Exec{Mounts: []Mount{m}})
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: got %v, want %q", c, err, c.want)
		}
	}
}
