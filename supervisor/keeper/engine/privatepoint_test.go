package engine_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"supd/supervisor/keeper"
)

// otherUser owns the directories of another team.
const otherUser = 65533

// teamHost is a directory that stands for the host, with a volume and a file to mount.
type teamHost struct {
	*fixture
	root, volume, file string
}

func newTeamHost(t *testing.T) teamHost {
	t.Helper()
	needRoot(t)
	dir := t.TempDir()
	h := teamHost{newFixture(t, ""), dir + "/host", dir + "/volume", dir + "/file"}
	mkdirs(t, h.root+"/srv/data/old", h.root+"/lib/postgresql/base", h.volume)
	err := errors.Join(os.Chmod(filepath.Dir(dir), 0o755), os.Chmod(dir, 0o755),
		os.WriteFile(h.volume+"/whose", []byte("volume\n"), 0o644), os.WriteFile(h.file, []byte("file\n"), 0o644),
		os.WriteFile(h.root+"/srv/data/note", []byte("note\n"), 0o644), os.Symlink("note", h.root+"/srv/data/link"),
		os.Symlink("srv/data", h.root+"/alias"), os.Chmod(h.root+"/srv/data/old", 0o777),
		os.Chown(h.root+"/lib/postgresql", otherUser, otherUser))
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// team returns a function that makes an Exec belong to a team, with these mounts. Another team has two hostPaths, of
// which one exists.
func (h teamHost) team(mounts ...keeper.Mount) func(*keeper.Exec) {
	return func(e *keeper.Exec) {
		e.SetUser, e.UID, e.GID, e.Mounts = true, nobody, nobody, mounts
		e.Confined, e.ForeignPaths = true, []string{h.root + "/alias", h.root + "/opt/later/data"}
	}
}

func wantMissing(t *testing.T, path string) {
	t.Helper()
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s was created on the host (%v)", path, err)
	}
}

func TestMountPointsStayOutOfOthersDirectories(t *testing.T) {
	t.Parallel()
	h := newTeamHost(t)
	for _, c := range []struct{ name, source, target, read, created string }{
		{"in a hostPath", h.volume, "/srv/data/export/deep", "/whose", "/srv/data/export"},
		{"through a link", h.file, "/alias/file", "", "/srv/data/file"},
		{"above a missing hostPath", h.file, "/opt/later", "", "/opt"},
		{"in another user's directory", h.file, "/lib/postgresql/conf", "", "/lib/postgresql/conf"},
		{"below another user's directory", h.volume, "/lib/postgresql/base/x", "/whose", "/lib/postgresql/base/x"},
	} {
		for _, staged := range []bool{false, true} {
			got := h.run("cat "+h.root+c.target+c.read, func(e *keeper.Exec) {
				h.team(keeper.Mount{Source: c.source, Target: h.root + c.target})(e)
				if staged {
					e.Rlimits, e.Isolated, e.ReadOnlyPaths = map[string]uint64{"core": 0}, true, []string{"/"}
				}
			})
			if want := filepath.Base(c.source) + "\n"; got != want {
				t.Errorf("%s: the member reads %q, want %q", c.name, got, want)
			}
			wantMissing(t, h.root+c.created)
		}
	}
}

// The rest of a mirrored directory looks and works as on the host. The mirror refuses new entries, because they would
// be lost.
func TestMirrorShowsTheDirectory(t *testing.T) {
	t.Parallel()
	h := newTeamHost(t)
	data := h.root + "/srv/data"
	got := h.run("cd "+data+"; ls; cat link; echo x >old/written", h.team(keeper.Mount{Source: h.volume, Target: data + "/export"}))
	if want := "export\nlink\nnote\nold\nnote\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	if _, err := os.Stat(data + "/old/written"); err != nil {
		t.Errorf("a write below the mirror did not reach the host: %v", err)
	}
	h.run("true", h.team(keeper.Mount{Source: h.file, Target: h.root + "/taken"}))
	got = h.writable(func(e *keeper.Exec) { e.Mounts = []keeper.Mount{{Source: h.volume, Target: h.root + "/taken"}} }, h.root)
	if want := h.root + " no\n"; got != want {
		t.Errorf("root writes into a mirror: got %q, want %q", got, want)
	}
}

// One member's mount point does not keep another from mounting the other kind at that path.
func TestMountPointsOfTwoKinds(t *testing.T) {
	t.Parallel()
	h := newTeamHost(t)
	file := func(path string) keeper.Mount { return keeper.Mount{Source: h.file, Target: h.root + path} }
	volume := func(path string) keeper.Mount { return keeper.Mount{Source: h.volume, Target: h.root + path} }
	for _, c := range []struct {
		first, second keeper.Mount
		read, want    string
	}{
		{file("/a"), volume("/a"), "/a/whose", "volume\n"},
		{file("/b"), volume("/b/below"), "/b/below/whose", "volume\n"},
		{volume("/c/below"), file("/c"), "/c", "file\n"},
	} {
		h.run("true", h.team(c.first))
		if got := h.run("cat "+h.root+c.read, h.team(c.second)); got != c.want {
			t.Errorf("%s after %s: got %q, want %q", c.second.Target, c.first.Target, got, c.want)
		}
	}
	run := keeper.Run{Member: "a", Process: "main", Exec: h.shell("", "true").Exec}
	h.team(volume("/srv/data/note/sub"))(&run.Exec)
	want := h.root + "/srv/data/note must be a directory, but on this node it is a file"
	if _, err := h.Run(t.Context(), run); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("a file of the host is in the way: got %v, want %q", err, want)
	}
}

// A mount point directly in "/" can be private too, and the keeper's thread and the host keep their root.
func TestPrivateMountPointInTheRoot(t *testing.T) {
	t.Parallel()
	h := newTeamHost(t)
	target := "/" + uniqueWord()
	for _, isolated := range []bool{false, true} {
		s := h.shell(fmt.Sprint("m-", isolated), "exec sleep 1000")
		h.team(keeper.Mount{Source: h.volume, Target: target})(&s.Exec)
		s.ForeignPaths, s.Isolated, s.NoNewPrivs = []string{target}, isolated, true
		pid := h.mustStart(s).PID
		if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/root%s/whose", pid, target)); err != nil || string(b) != "volume\n" {
			t.Errorf("the member reads %q, %v, want its volume", b, err)
		}
		session := keeper.Session{Member: s.Member, Process: "main", Argv: []string{"/bin/cat", target + "/whose"}}
		if got := h.mustExec(session, ""); got.out != "volume\n" {
			t.Errorf("a session gets %+v, want the member's volume", got)
		}
		h.run("test ! -e "+target, func(e *keeper.Exec) { e.NoNewPrivs = true })
		wantMissing(t, target)
	}
}

// If the other team replaces its directory, the private mount point is restored in the mount namespace and not on the
// host.
func TestPrivateMountPointIsRestored(t *testing.T) {
	t.Parallel()
	h := newTeamHost(t)
	data := h.root + "/srv/data"
	s := h.shell("a", "exec sleep 1000")
	h.team(keeper.Mount{Source: h.volume, Target: data + "/export"})(&s.Exec)
	s.ForeignPaths = []string{data}
	pid := h.mustStart(s).PID
	if err := os.Rename(data, data+".old"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the member sees its volume again", func() bool {
		_, err := os.Stat(fmt.Sprintf("/proc/%d/root%s/export/whose", pid, data))
		return err == nil
	})
	wantMissing(t, data)
}

// A mount point that was left on the host does not keep a later hostPath from belonging to its member's user.
func TestHostPathClaimsAnUnusedMountPoint(t *testing.T) {
	t.Parallel()
	h := newTeamHost(t)
	h.run("true", h.team(keeper.Mount{Source: h.volume, Target: h.root + "/export"}))
	for path, want := range map[string]string{"/export": "yes", "/lib": "no"} {
		got := h.writable(h.team(keeper.Mount{Source: h.root + path, Target: h.root + "/out", HostType: "DirectoryOrCreate"}), h.root+"/out")
		if !strings.HasSuffix(got, want+"\n") {
			t.Errorf("is the hostPath %s writable: got %q, want %s", path, got, want)
		}
	}
}
