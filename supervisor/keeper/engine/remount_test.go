package engine_test

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// sight is a member with mounts on a host's files, which a test replaces.
type sight struct {
	*fixture
	host string // stands for the host's /etc and /var/lib
	own  string // what is mounted from
	pid  int
}

func newObserved(t *testing.T) *sight {
	t.Helper()
	return newObservedAt(t, t.TempDir())
}

func newObservedAt(t *testing.T, host string) *sight {
	t.Helper()
	needRoot(t)
	s := &sight{fixture: newFixture(t, ""), host: host, own: t.TempDir()}
	mkdirs(t, s.host+"/etc", s.host+"/run", s.host+"/lib/db", s.own+"/data/sub", s.own+"/more")
	for path, text := range map[string]string{
		s.host + "/etc/hosts": "host", s.host + "/run/stub": "host", s.own + "/hosts": "member", s.own + "/resolv": "member",
		s.own + "/data/whose": "member", s.own + "/more/whose": "member",
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("../run/stub", s.host+"/etc/resolv"); err != nil {
		t.Fatal(err)
	}
	start := s.shell("a", "exec sleep 1000")
	start.Mounts = []keeper.Mount{
		{Source: s.own + "/hosts", Target: s.host + "/etc/hosts"},
		{Source: s.own + "/resolv", Target: s.host + "/etc/resolv"},
		{Source: s.own + "/data", Target: s.host + "/lib/db"},
		{Source: s.own + "/more", Target: s.host + "/lib/db/sub"},
	}
	s.mustStart(start)
	s.pid = s.seeState("a", keeper.Running).PID
	s.sees(t)
	return s
}

// sees waits until all of the member's mounts are there.
func (s *sight) sees(t *testing.T) {
	t.Helper()
	for _, path := range []string{"/etc/hosts", "/etc/resolv", "/lib/db/whose", "/lib/db/sub/whose"} {
		eventually(t, "the member sees its own "+path, func() bool {
			b, err := os.ReadFile(fmt.Sprintf("/proc/%d/root%s%s", s.pid, s.host, path))
			return err == nil && string(b) == "member"
		})
	}
}

// anew writes a file as sed -i and editors do.
func anew(path string) error {
	return errors.Join(os.WriteFile(path+".new", []byte("host"), 0o644), os.Rename(path+".new", path))
}

// TestMountsOutliveWhatTheyStandOn: whatever the host does to the files and directories below, a member sees its own.
func TestMountsOutliveWhatTheyStandOn(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(host string) error{
		"a file replaced": func(h string) error { return anew(h + "/etc/hosts") },
		"a file moved away": func(h string) error {
			return errors.Join(os.Rename(h+"/etc/hosts", h+"/etc/hosts~"), os.WriteFile(h+"/etc/hosts", []byte("host"), 0o644))
		},
		"a file removed":             func(h string) error { return os.Remove(h + "/etc/hosts") },
		"what a link leads to":       func(h string) error { return anew(h + "/run/stub") },
		"a link replaced":            func(h string) error { return errors.Join(os.Remove(h+"/etc/resolv"), anew(h+"/etc/resolv")) },
		"an empty directory removed": func(h string) error { return os.Remove(h + "/lib/db") },
		"a directory made anew":      func(h string) error { return errors.Join(os.Remove(h+"/lib/db"), ignore(os.Mkdir(h+"/lib/db", 0o755))) },
		"a directory above moved": func(h string) error {
			return errors.Join(os.Rename(h+"/lib", h+"/old"), ignore(os.Mkdir(h+"/lib", 0o755)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newObserved(t)
			if err := change(s.host); err != nil {
				t.Fatal(err)
			}
			s.sees(t)
			if left, err := os.ReadDir(s.host + "/lib/db"); err != nil || len(left) > 0 {
				t.Errorf("in the host's own directory: %v, %v", left, err)
			}
		})
	}
}

// ignore lets somebody else have made a directory before.
func ignore(err error) error {
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	return err
}

// TestNothingIsWrittenBelowAMount while the host removes its directory again and again, and a program writes all the
// time.
func TestNothingIsWrittenBelowAMount(t *testing.T) {
	t.Parallel()
	s := newObserved(t)
	writer := s.shell("w", `while :; do echo x > "$1"/w; done 2>/dev/null`, s.host+"/lib/db")
	writer.Mounts = []keeper.Mount{{Source: s.own + "/data", Target: s.host + "/lib/db"}}
	s.mustStart(writer)
	eventually(t, "it writes", func() bool { _, err := os.Stat(s.own + "/data/w"); return err == nil })
	for range 300 {
		eventually(t, "the directory is there again", func() bool { _, err := os.Stat(s.host + "/lib/db"); return err == nil })
		if err := os.Remove(s.host + "/lib/db"); err != nil {
			t.Fatalf("something is in the host's directory: %v", err)
		}
	}
	s.sees(t)
	left, err := os.ReadDir(s.host + "/lib")
	if err != nil || len(left) != 1 {
		t.Errorf("left beside it: %v, %v", left, err)
	}
}

// TestMountsOutliveWhatTheHostMountsAbove: members see what the host mounts, but for what is theirs.
func TestMountsOutliveWhatTheHostMountsAbove(t *testing.T) {
	t.Parallel()
	needRoot(t)
	shared := t.TempDir()
	for _, err := range []error{unix.Mount(shared, shared, "", unix.MS_BIND, ""), unix.Mount("", shared, "", unix.MS_SHARED, "")} {
		if err != nil {
			t.Skipf("no mounts here: %v", err)
		}
	}
	t.Cleanup(func() {
		if err := unix.Unmount(shared, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	s := newObservedAt(t, shared)
	if err := unix.Mount("none", s.host+"/lib", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.host+"/lib/new", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s.sees(t)
	if _, err := os.Stat(fmt.Sprintf("/proc/%d/root%s/lib/new", s.pid, s.host)); err != nil {
		t.Errorf("beside its own mounts the member sees the host's files: %v", err)
	}
}

// TestMountsAreKeptByTheNextKeeper, whether it replaces the last one in place or finds what that has left, and also
// what was taken away while none ran.
func TestMountsAreKeptByTheNextKeeper(t *testing.T) {
	t.Parallel()
	s := newObserved(t)
	s.crash()
	if err := os.Remove(s.host + "/lib/db"); err != nil {
		t.Fatal(err)
	}
	s.up()
	s.sees(t)
	s.mustUpgrade()
	if err := anew(s.host + "/etc/hosts"); err != nil {
		t.Fatal(err)
	}
	s.sees(t)
}
