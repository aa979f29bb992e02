package render

import (
	"os"
	"path/filepath"
	"testing"

	"supd/supervisor/keeper"
)

func TestAMountHidesAFileBehindALink(t *testing.T) {
	t.Parallel()
	base, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	disk, link := filepath.Join(base, "disk"), filepath.Join(base, "link")
	file := filepath.Join(disk, "sh")
	for _, err := range []error{os.Mkdir(disk, 0o755), os.WriteFile(file, nil, 0o755), os.Symlink(disk, link)} {
		if err != nil {
			t.Fatal(err)
		}
	}

	for name, c := range map[string]struct{ path, target, want string }{
		"an unrelated mount":                  {path: link + "/sh", target: base + "/other", want: file},
		"a mount on the destination of links": {path: link + "/sh", target: disk},
		"a mount whose target is a link":      {path: file, target: link},
		"a missing file":                      {path: disk + "/missing", target: base + "/other"},
	} {
		got, visible := visiblePath(c.path, []keeper.Mount{{Target: c.target}})
		if got != c.want || visible != (c.want != "") {
			t.Errorf("%s: got %q (visible: %t), want %q", name, got, visible, c.want)
		}
	}
}
