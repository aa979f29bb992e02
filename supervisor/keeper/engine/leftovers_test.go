package engine_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/flock"
)

// A program that daemonizes does not escape supervision. The exit of its main process counts as an exit, its leftovers
// are killed before the next start, and the status explains the problem.
func TestDaemonizing(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"child":       `sh -c 'echo up; while :; do sleep 0.05; done' "$1" &`,
		"double fork": `(setsid sh -c 'echo up; while :; do sleep 0.05; done' "$1" &)`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				word := uniqueWord()
				r.mustStart(r.shell("a", script+`
while ! grep -q up "$2"; do sleep 0.01; done; exit 0`, word, keeper.LogPath(r.logs, "main")))
				s := r.see("a", "restarts with pauses", func(s keeper.Status) bool { return s.Restarts >= 3 && s.State == keeper.Backoff })
				if s.LastExit.Code != 0 || (r.cgroup != "" && !strings.Contains(s.Message, "foreground")) {
					t.Errorf("got %+v, want exit code 0 and, with cgroups, the advice to run in the foreground", s)
				}
				if err := r.Stop(t.Context(), "a", "main"); err != nil {
					t.Fatal(err)
				}
				r.seeState("a", keeper.Stopped)
				if left := copies(t, word); len(left) > 0 {
					t.Errorf("processes %v still run after the stop", left)
				}
			})
		})
	}
}

// An exit with status 0 is not reported as daemonizing, even while a Run of the same process is active.
func TestExit0IsNoDaemon(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		done := filepath.Join(t.TempDir(), "done")
		r.mustStart(r.shell("a", `while ! [ -e "$1" ]; do sleep 0.01; done; exit 0`, done))
		beside := make(chan error, 1)
		go func() {
			_, err := r.Run(t.Context(), keeper.Run{Member: "a", Process: "main", Exec: keeper.Exec{
				Argv: []string{"/bin/sh", "-c", `echo > "$0"; exec sleep 1000`, done}, Env: []string{"PATH=/usr/bin:/bin"}, Umask: -1,
			}})
			beside <- err
		}()
		s := r.see("a", "a restart", func(s keeper.Status) bool { return s.Restarts >= 2 && s.State == keeper.Backoff })
		if strings.Contains(s.Message, "foreground") {
			t.Errorf("got %+v, want no advice to run in the foreground", s)
		}
		if r.cgroup == "" { // without cgroups, only its timeout ends the Run
			return
		}
		if err := <-beside; err != nil {
			t.Error(err)
		}
	})
}

// The test holds a copy of the member's lock, as a child of the keeper does until its exec is complete.
func TestCopyOfALockIsReportedOnlyIfItLasts(t *testing.T) {
	t.Parallel()
	needRoot(t)
	both(t, func(t *testing.T, r *fixture) {
		started := r.mustStart(r.shell("a", "exec sleep 1000"))
		lock := copyLock(t, started.PID)

		killed := time.Now()
		if err := unix.Kill(started.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.see("a", "a message about the lock", func(s keeper.Status) bool { return strings.Contains(s.Message, "lock file") })
		if got, least := time.Since(killed), 250*time.Millisecond; got < least {
			t.Errorf("the keeper reported the lock after %s, want at least %s of pauses", got, least)
		}

		if err := flock.Release(lock); err != nil {
			t.Fatal(err)
		}
		if got := r.seeState("a", keeper.Running); got.Restarts != 1 || strings.Contains(got.Message, "lock file") {
			t.Errorf("got %+v, want one restart and no message about the lock", got)
		}
	})
}

// copyLock duplicates the descriptor of a process's lock.
func copyLock(t *testing.T, pid int) *os.File {
	t.Helper()
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(process)

	lock, err := unix.PidfdGetfd(process, proc.LockFD, 0)
	if err != nil {
		t.Fatal(err)
	}
	return os.NewFile(uintptr(lock), "lock")
}

// Without cgroups, GiveUp finds a running member whose record was lost through its lock.
func TestGiveUpAsksLocks(t *testing.T) {
	t.Parallel()
	for _, own := range []bool{true, false} {
		t.Run(fmt.Sprintf("keeper's own lock %t", own), func(t *testing.T) {
			t.Parallel()
			r := newFixture(t, "")
			s := r.shell("ns/a-0", "exec sleep 1000")
			other := r.shell("ns/a-01", "exec sleep 1000") // its name begins with that of the first member
			var locks []string
			if !own {
				s.Lock = filepath.Join(t.TempDir(), "lock.main")
				locks = []string{s.Lock, filepath.Join(t.TempDir(), "never-made")}
			}
			st := r.mustStart(s)
			r.mustStart(other)
			r.crash()
			for _, ext := range []string{".json", ".life"} {
				if err := os.Remove(filepath.Join(r.dir, "records", "ns_a-0@main"+ext)); err != nil {
					t.Fatal(err)
				}
			}
			r.up()
			if err := r.GiveUp(t.Context(), "ns/a-0", 1, locks...); !errors.Is(err, keeper.ErrBusy) || !strings.Contains(err.Error(), fmt.Sprint(st.PID)) {
				t.Errorf("got %v, want ErrBusy that names process %d", err, st.PID)
			}
			if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
			eventually(t, "the process exits", func() bool { return !alive(st.PID) })
			if err := r.GiveUp(t.Context(), "ns/a-0", 1, locks...); err != nil {
				t.Errorf("GiveUp after the process has exited: %v", err)
			}
			if err := r.GiveUp(t.Context(), "ns/a-0", 2, "lock"); !errors.Is(err, keeper.ErrInvalid) {
				t.Errorf("GiveUp with a relative lock path: got %v, want ErrInvalid", err)
			}
		})
	}
}
