package engine_test

import (
	"bufio"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// smallDisk mounts a file system for the logs.
func (r *fixture) smallDisk(fstype, options string) {
	t := r.t.(*testing.T)
	t.Helper()
	needRoot(t)
	if err := os.MkdirAll(r.logs, 0o750); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("none", r.logs, fstype, 0, options); err != nil {
		t.Skipf("cannot mount a %s: %v", fstype, err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(r.logs, unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// A full log disk blocks neither the keeper nor a member, whether it writes to a pipe or to a file.
func TestFullDiskDoesNotBlock(t *testing.T) {
	t.Parallel()
	outputs(t, func(t *testing.T, output string) {
		r := newFixture(t, "")
		r.smallDisk("tmpfs", "size=1m")
		ballast := filepath.Join(r.logs, "ballast")
		if err := os.WriteFile(ballast, make([]byte, 700<<10), 0o600); err != nil {
			t.Fatal(err)
		}
		kept := keeper.LogPath(r.logs, "main") + ".3"
		if err := os.WriteFile(kept, make([]byte, 100<<10), 0o600); err != nil {
			t.Fatal(err)
		}
		tokens, give := tokenFile(t)
		s, done := r.writer(output, 50000, tokens) // 2.9 MB
		r.mustStart(s)
		give()
		r.wrote(done, 50000)
		if output == keeper.OutputPipe {
			r.see("a", "a message about dropped output", func(s keeper.Status) bool { return strings.Contains(s.Message, "no space left") })
			if _, err := os.Stat(kept); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("stat of the earlier log: got %v, want it deleted to free space", err)
			}
			r.mustUpgrade() // the count of dropped bytes survives an upgrade
		}
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		if err := unix.Mount("none", r.logs, "tmpfs", unix.MS_REMOUNT, "size=100m"); err != nil {
			t.Fatal(err)
		}
		give()
		r.wrote(done, 100000)
		r.logHas(string(numbered(nil, 99999)))
		if output == keeper.OutputPipe {
			r.logHas(" bytes of output were dropped here: no space left on device]\n")
			r.see("a", "an empty message", func(s keeper.Status) bool { return s.Message == "" })
		}
	})
}

// A member starts even if no log can be created. A member with a pipe gets its log once that is possible.
func TestNoDiskForALog(t *testing.T) {
	t.Parallel()
	outputs(t, func(t *testing.T, output string) {
		r := newFixture(t, "")
		r.smallDisk("tmpfs", "nr_inodes=1")
		s := r.shell("a", `while :; do echo tick; sleep 0.1; done`)
		s.Output = output
		st := r.mustStart(s)
		if st.State != keeper.Running || !strings.Contains(st.Message, "no space left") {
			t.Errorf("got %+v, want it running with a message about the missing log", st)
		}
		if output == keeper.OutputFile {
			return
		}
		if err := unix.Mount("none", r.logs, "tmpfs", unix.MS_REMOUNT, "nr_inodes=100"); err != nil {
			t.Fatal(err)
		}
		r.logHas("tick")
		r.see("a", "an empty message", func(s keeper.Status) bool { return s.Message == "" })
	})
}

// On a file system without hole punching, the log is truncated at its limit and the status explains that.
func TestFileSystemWithoutHoles(t *testing.T) {
	t.Parallel()
	outputs(t, func(t *testing.T, output string) {
		r := newFixture(t, "")
		r.smallDisk("ramfs", "")
		tokens, give := tokenFile(t)
		s, done := r.writer(output, 20000, tokens)
		s.LogMax = smallLog
		r.mustStart(s)
		give()
		r.wrote(done, 20000)
		r.see("a", "a message about hole punching", func(s keeper.Status) bool { return strings.Contains(s.Message, "does not support hole punching") })
		eventually(t, "the log is emptied", func() bool {
			st, err := os.Stat(keeper.LogPath(r.logs, "main"))
			return err == nil && st.Size() <= smallLog
		})
	})
}

func TestTruncatedAndRemovedLogs(t *testing.T) {
	t.Parallel()
	outputs(t, func(t *testing.T, output string) {
		r := newFixture(t, "")
		tokens, give := tokenFile(t)
		s, done := r.writer(output, 10, tokens)
		r.mustStart(s)
		l, err := keeper.OpenLog(r.logs, "main", keeper.LogOptions{Follow: true})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		lines := bufio.NewReader(l)
		read := func(from, to int) {
			t.Helper()
			for i := from; i < to; i++ {
				line, err := lines.ReadString('\n')
				if err != nil {
					t.Fatal(err)
				}
				if n := isNumbered(t, strings.TrimSuffix(line, "\n")); n != i {
					t.Fatalf("line %d, want %d", n, i)
				}
			}
		}
		give()
		read(0, 10)
		path := keeper.LogPath(r.logs, "main")
		if err := os.Truncate(path, 0); err != nil {
			t.Fatal(err)
		}
		if line, err := lines.ReadString('\n'); err != nil || !strings.HasPrefix(line, "[supd: the log was truncated here, ") {
			t.Fatalf("got %q, %v, want a notice of the truncation", line, err)
		}
		give()
		read(10, 20)
		if got := r.log(keeper.LogOptions{}); !strings.HasPrefix(got, string(numbered(nil, 10))) {
			t.Errorf("after the truncation the log is %q, want it to begin with line 10", got)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		give()
		r.wrote(done, 30)
		if output == keeper.OutputPipe { // the output continues in a new file
			r.logHas(string(numbered(nil, 29)))
			return
		}
		r.see("a", "a message about the removed log", func(s keeper.Status) bool { return strings.Contains(s.Message, "removed") })
		r.crash()
		r.up()
		r.see("a", "the same message from the next keeper", func(s keeper.Status) bool { return strings.Contains(s.Message, "removed") })
	})
}
