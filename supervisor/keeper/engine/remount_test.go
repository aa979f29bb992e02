package engine_test

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

// mountedMember is a member with mounts on host files that a test replaces.
type mountedMember struct {
	*fixture
	host string // stands for the host's /etc and /var/lib
	own  string // the directory with the sources of the mounts
	pid  int
}

func newMountedMember(t *testing.T) *mountedMember {
	t.Helper()
	return newMountedMemberAt(t, t.TempDir())
}

func newMountedMemberAt(t *testing.T, host string) *mountedMember {
	t.Helper()
	needRoot(t)
	s := &mountedMember{fixture: newFixture(t, ""), host: host, own: t.TempDir()}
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
func (s *mountedMember) sees(t *testing.T) {
	t.Helper()
	for _, path := range []string{"/etc/hosts", "/etc/resolv", "/lib/db/whose", "/lib/db/sub/whose"} {
		eventually(t, "the member sees its own "+path, func() bool {
			b, err := os.ReadFile(fmt.Sprintf("/proc/%d/root%s%s", s.pid, s.host, path))
			return err == nil && string(b) == "member"
		})
	}
}

// replaceFile replaces a file by renaming a new one over it, as sed -i and editors do.
func replaceFile(path string) error {
	return errors.Join(os.WriteFile(path+".new", []byte("host"), 0o644), os.Rename(path+".new", path))
}

// A member keeps its mounts however the host replaces, moves or removes the mount points.
func TestMountsSurviveHostChanges(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(host string) error{
		"a file replaced": func(h string) error { return replaceFile(h + "/etc/hosts") },
		"a file moved away": func(h string) error {
			return errors.Join(os.Rename(h+"/etc/hosts", h+"/etc/hosts~"), os.WriteFile(h+"/etc/hosts", []byte("host"), 0o644))
		},
		"a file removed":             func(h string) error { return os.Remove(h + "/etc/hosts") },
		"a link's target replaced":   func(h string) error { return replaceFile(h + "/run/stub") },
		"a link replaced":            func(h string) error { return errors.Join(os.Remove(h+"/etc/resolv"), replaceFile(h+"/etc/resolv")) },
		"an empty directory removed": func(h string) error { return os.Remove(h + "/lib/db") },
		"a directory recreated": func(h string) error {
			return errors.Join(os.Remove(h+"/lib/db"), ignoreExists(os.Mkdir(h+"/lib/db", 0o755)))
		},
		"a parent directory moved": func(h string) error {
			return errors.Join(os.Rename(h+"/lib", h+"/old"), ignoreExists(os.Mkdir(h+"/lib", 0o755)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newMountedMember(t)
			if err := change(s.host); err != nil {
				t.Fatal(err)
			}
			s.sees(t)
			if left, err := os.ReadDir(s.host + "/lib/db"); err != nil || len(left) > 0 {
				t.Errorf("the host's directory contains %v, %v, want it empty", left, err)
			}
		})
	}
}

// ignoreExists drops the error of a directory that the keeper has already recreated.
func ignoreExists(err error) error {
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	return err
}

// No write of a member reaches the host's directory under its mount, even while the host keeps removing that directory.
func TestNothingIsWrittenBelowAMount(t *testing.T) {
	t.Parallel()
	s := newMountedMember(t)
	writer := s.shell("w", `while :; do echo x > "$1"/w; done 2>/dev/null`, s.host+"/lib/db")
	writer.Mounts = []keeper.Mount{{Source: s.own + "/data", Target: s.host + "/lib/db"}}
	s.mustStart(writer)
	eventually(t, "the member writes", func() bool { _, err := os.Stat(s.own + "/data/w"); return err == nil })
	for range waittest.Seeds(300) {
		eventually(t, "the directory is there again", func() bool { _, err := os.Stat(s.host + "/lib/db"); return err == nil })
		if err := os.Remove(s.host + "/lib/db"); err != nil {
			t.Fatalf("cannot remove the host's directory, which should be empty: %v", err)
		}
	}
	s.sees(t)
	eventually(t, "the parent directory contains only the mount point", func() bool { // the writer's mount may still be being restored
		left, err := os.ReadDir(s.host + "/lib")
		return err == nil && len(left) == 1 && left[0].Name() == "db"
	})
}

// If the host mounts a file system above a member's mounts, the member sees that file system and keeps its own mounts.
func TestMountsSurviveAHostMountAbove(t *testing.T) {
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
	s := newMountedMemberAt(t, shared)
	if err := unix.Mount("none", s.host+"/lib", "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(s.host+"/lib/new", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s.sees(t)
	if _, err := os.Stat(fmt.Sprintf("/proc/%d/root%s/lib/new", s.pid, s.host)); err != nil {
		t.Errorf("the member does not see the host's new file: %v", err)
	}
}

// The next keeper restores mounts too, after a crash and after an upgrade. That includes mounts that were lost while no
// keeper was running.
func TestMountsAreKeptByTheNextKeeper(t *testing.T) {
	t.Parallel()
	s := newMountedMember(t)
	s.crash()
	if err := os.Remove(s.host + "/lib/db"); err != nil {
		t.Fatal(err)
	}
	s.up()
	s.sees(t)
	s.mustUpgrade()
	if err := replaceFile(s.host + "/etc/hosts"); err != nil {
		t.Fatal(err)
	}
	s.sees(t)
}
