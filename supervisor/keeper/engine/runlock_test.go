package engine_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// step returns an init step that never exits, even if its output is closed.
func step(r *fixture, word string) keeper.Run {
	return keeper.Run{
		Member: "default/web-0", Process: "main", Epoch: 1, Timeout: time.Hour, Lock: filepath.Join(filepath.Dir(r.dir), "lock.main"),
		Exec: keeper.Exec{Argv: []string{"/bin/sh", "-c", "trap '' PIPE; echo up; while :; do sleep 1000; done", word}, Umask: -1},
	}
}

// begin starts a step. end cancels the step and waits for its result.
func begin(t *testing.T, r *fixture, run keeper.Run) (end func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { _, err := r.Run(ctx, run); done <- err }()
	return func() error { cancel(); return <-done }
}

// The keeper is killed while an init step runs. The next attempt must not run alongside that step, because two steps in
// one directory would corrupt it.
func TestStepOutlivesItsKeeper(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		end := begin(t, r, step(r, word))
		eventually(t, "the step runs", func() bool { return len(copies(t, word)) == 1 })
		r.crash()
		_ = end() // returns an error, because the keeper was killed
		before := copies(t, word)
		if len(before) != 1 {
			t.Fatalf("after the crash: got processes %v, want one", before)
		}
		t.Cleanup(func() {
			for _, pid := range before {
				_ = unix.Kill(-pid, unix.SIGKILL) // it has usually exited already
			}
		})
		r.up()
		next := step(r, word)
		next.Argv[2] = "exit 7"
		if r.cgroup == "" { // the keeper kills no process on a guess, so it refuses until the lock is free
			if _, err := r.Run(t.Context(), next); !errors.Is(err, keeper.ErrLocked) {
				t.Fatalf("Run while the first step runs: got %v, want ErrLocked", err)
			}
			for _, pid := range before {
				if err := unix.Kill(-pid, unix.SIGKILL); err != nil {
					t.Fatal(err)
				}
			}
		}
		eventually(t, "nothing is left", func() bool { return len(copies(t, word)) == 0 })
		var res keeper.RunResult
		eventually(t, "the next attempt runs", func() bool {
			var err error
			res, err = r.Run(t.Context(), next)
			if err != nil && !errors.Is(err, keeper.ErrLocked) {
				t.Fatal(err)
			}
			return err == nil
		})
		if res.Code != 7 {
			t.Errorf("got %+v, want status 7", res)
		}
	})
}

// An epoch cannot be abandoned while its init step runs. Once it is abandoned, no further step runs in it.
func TestStepKeepsTheEpoch(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		run := step(r, word)
		end := begin(t, r, run)
		eventually(t, "the step runs", func() bool { return len(copies(t, word)) == 1 })
		if err := r.GiveUp(t.Context(), run.Member, 1); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("GiveUp while a step runs: got %v, want ErrBusy", err)
		}
		if _, err := r.Run(t.Context(), run); !errors.Is(err, keeper.ErrLocked) {
			t.Errorf("a second step: got %v, want ErrLocked", err)
		}
		s := r.shell(run.Member, "exec sleep 1000")
		s.Lock = run.Lock
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrLocked) && !errors.Is(err, keeper.ErrBusy) && r.cgroup == "" {
			t.Errorf("Start while a step runs: got %v, want ErrLocked or ErrBusy", err)
		}
		_ = end() // canceled
		if r.cgroup != "" {
			// With cgroups, the Start above may have succeeded.
			if err := r.Stop(t.Context(), run.Member, "main"); err != nil && !errors.Is(err, keeper.ErrNotFound) {
				t.Fatal(err)
			}
		}
		eventually(t, "GiveUp succeeds", func() bool { return r.GiveUp(t.Context(), run.Member, 1) == nil })
		if left := copies(t, word); len(left) != 0 {
			t.Errorf("GiveUp succeeded while processes %v run", left)
		}
		if _, err := r.Run(t.Context(), run); !errors.Is(err, keeper.ErrStaleEpoch) {
			t.Errorf("a step in an abandoned epoch: got %v, want ErrStaleEpoch", err)
		}
	})
}

// A step's leftovers are killed when it exits, so that they cannot write alongside the member.
func TestStepsChildrenDieWithIt(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		run := step(r, word)
		run.Argv[2] = `setsid sh -c 'while :; do sleep 1000; done' "$0" >/dev/null 2>&1 & exit 0`
		if _, err := r.Run(t.Context(), run); err != nil {
			t.Fatal(err)
		}
		if left := copies(t, word); len(left) != 0 {
			t.Errorf("processes %v still run after the step", left)
		}
		s := r.shell(run.Member, "exec sleep 1000")
		s.Lock = run.Lock
		r.mustStart(s)
	})
}

// The member closes its lock, a user moves it to another cgroup, and the keeper is killed. The next keeper still adopts
// the process, by its PID and start time.
func TestMovedOutOfItsCgroup(t *testing.T) {
	t.Parallel()
	r := newCgroupFixture(t)
	i, err := r.Hello(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	word := uniqueWord()
	st := r.mustStart(r.shell("default/web-0", `exec bash -c 'exec 731>&-; echo up; while :; do sleep 1000; done' "$1"`, word))
	r.logHas("up")
	eventually(t, "one copy", func() bool { return len(copies(t, word)) == 1 })
	elsewhere := filepath.Join(filepath.Dir(i.Cgroup), filepath.Base(i.Cgroup)+"-elsewhere")
	if err := os.Mkdir(elsewhere, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { eventually(t, "the cgroup is empty", func() bool { return os.Remove(elsewhere) == nil }) })
	b, err := os.ReadFile(filepath.Join(i.Cgroup, "default_web-0", "main", "cgroup.procs"))
	if err != nil {
		t.Fatal(err)
	}
	for pid := range strings.FieldsSeq(string(b)) {
		if err := os.WriteFile(filepath.Join(elsewhere, "cgroup.procs"), []byte(pid), 0o644); err != nil {
			t.Fatal(err)
		}
		n, err := strconv.Atoi(pid)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = unix.Kill(n, unix.SIGKILL) }) // it has usually exited already
	}
	r.crash()
	r.up()
	got := r.seeState("default/web-0", keeper.Running)
	if got.PID != st.PID || !got.Adopted || !alive(st.PID) {
		t.Errorf("got %+v, want process %d adopted", got, st.PID)
	}
	if n := copies(t, word); len(n) != 1 {
		t.Errorf("got processes %v, want one", n)
	}
	if err := r.Stop(t.Context(), "default/web-0", "main"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the process is dead", func() bool { return !alive(st.PID) })
}
