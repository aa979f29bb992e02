package engine_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

// TestFenceWithoutAKeeper: what is fenced ends with the lease though no keeper lives, and what isn't runs on.
func TestFenceWithoutAKeeper(t *testing.T) {
	t.Parallel()
	for _, how := range []unix.Signal{unix.SIGKILL, unix.SIGTERM} {
		t.Run(how.String(), func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				word, other := uniqueWord(), uniqueWord()
				r.lease(t, 3*time.Second, 3*time.Second)
				s := r.fenced("a", stubborn, word)
				s.StopTimeout = time.Hour
				r.mustStart(s)
				r.logHas("up")
				r.mustStart(r.shell("k", `while :; do sleep 0.05; done`, other))
				if err := r.cmd.Process.Signal(how); err != nil {
					t.Fatal(err)
				}
				_ = r.cmd.Wait() // of a kill it tells
				eventually(t, "all that is fenced is dead", func() bool { return len(copies(t, word)) == 0 })
				if len(copies(t, other)) == 0 {
					t.Error("the one that isn't fenced is dead")
				}
				eventually(t, "the guard has ended", func() bool { return len(guards(t, r)) == 0 })
				r.up()
				r.seeFenced(t, "a")
			})
		})
	}
}

// TestStepWithoutAKeeper: so does an init step.
func TestStepWithoutAKeeper(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		r.lease(t, 3*time.Second, 3*time.Second)
		ended := make(chan error, 1)
		go func() {
			_, err := r.Run(t.Context(), keeper.Run{Member: "a", Process: "main", Epoch: 1, Exec: r.shell("a", stubborn, word).Exec, Fence: true})
			ended <- err
		}()
		eventually(t, "the step runs", func() bool { return len(copies(t, word)) > 0 })
		r.crash()
		if err := <-ended; err == nil {
			t.Error("the step has ended well")
		}
		eventually(t, "all of it is dead", func() bool { return len(copies(t, word)) == 0 })
		r.up()
	})
}

// TestFenceOfAKeeperThatHangs: it is stopped until after the lease's end, and acts for nobody.
func TestFenceOfAKeeperThatHangs(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		r.lease(t, 3*time.Second, 3*time.Second)
		s := r.fenced("a", stubborn, word)
		s.StopTimeout = time.Hour
		r.mustStart(s)
		r.logHas("up")
		if err := r.cmd.Process.Signal(unix.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		eventually(t, "all of it is dead", func() bool { return len(copies(t, word)) == 0 })
		if err := r.cmd.Process.Signal(unix.SIGCONT); err != nil {
			t.Fatal(err)
		}
		if got := r.seeFenced(t, "a"); got.Restarts != 0 {
			t.Errorf("got %+v", got)
		}
	})
}

// TestKeeperAndGuardKilled: where nobody is left to count, what is fenced ends at once, by the kernel, and the rest
// runs on.
func TestKeeperAndGuardKilled(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		for _, later := range []bool{false, true} { // the second keeper goes on with the first one's tether
			r.good(t)
			a, k := r.fenced("a", "exec sleep 1000"), r.shell("k", "exec sleep 1000")
			limited := r.fenced("b", "exec sleep 1000")
			limited.Rlimits = map[string]uint64{"core": 0} // by the stage
			if later {
				a.Epoch, limited.Epoch = 2, 2
			}
			fenced := []int{r.mustStart(a).PID, r.mustStart(limited).PID}
			other := r.mustStart(k).PID
			if later {
				r.crash()
				r.up()
				c := r.fenced("c", "exec sleep 1000")
				eventually(t, "a start", func() bool { return r.Start(t.Context(), c) == nil })
				fenced = append(fenced, r.seeState("c", keeper.Running).PID)
			}
			for _, pid := range append(fenced, other) {
				if !alive(pid) {
					t.Fatalf("process %d has ended too early", pid)
				}
			}
			r.crash() // first, or it would replace its guard
			eventually(t, "no guard is left", func() bool {
				all := guards(t, r)
				for _, pid := range all {
					if err := unix.Kill(pid, unix.SIGKILL); err != nil && !errors.Is(err, unix.ESRCH) {
						t.Fatal(err)
					}
				}
				return len(all) == 0
			})
			eventually(t, "what is fenced is dead", func() bool { return !slices.ContainsFunc(fenced, alive) })
			if !alive(other) {
				t.Error("the one that isn't fenced is dead")
			}
			r.up()
			for _, m := range []string{"a", "b"} {
				if s := r.see(m, "it is held", func(s keeper.Status) bool { return s.Held }); s.Restarts != 0 {
					t.Errorf("got %+v", s)
				}
				if err := r.Stop(t.Context(), m, "main"); err != nil {
					t.Fatal(err)
				}
				r.seeState(m, keeper.Stopped)
			}
		}
	})
}

// TestGuardIsReplaced: a keeper has one guard, its own, whatever becomes of it; an earlier keeper's older deadline ends
// nobody.
func TestGuardIsReplaced(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		// The short lease is renewed at every step, so that only the keeper's restart has to fit into it.
		renew := func() time.Duration { return r.lease(t, 4*time.Second, 4*time.Second) }
		renew()
		st := r.mustStart(r.fenced("a", "exec sleep 1000"))
		one := func(but int) (pid int) {
			eventually(t, "there is one other guard", func() bool {
				renew()
				all := guards(t, r)
				if len(all) == 1 {
					pid = all[0]
				}
				return len(all) == 1 && pid != but
			})
			return pid
		}
		was := one(0)
		if err := unix.Kill(was, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		was = one(was)
		first := renew()
		r.crash()
		r.up()
		one(was)
		r.good(t)
		eventually(t, "the first lease would have ended", func() bool { return sinceBoot(t) > first })
		if got := r.seeState("a", keeper.Running); got.PID != st.PID {
			t.Errorf("got %+v, want %+v", got, st)
		}
	})
}

// guards finds the guards of a fixture's keepers.
func guards(t *testing.T, r *fixture) (pids []int) {
	t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(f)))
		if err != nil {
			t.Fatal(err)
		}
		if args := keeper.Arguments(pid); len(args) > 2 && slices.Equal(args[:3], []string{"supd-keeper", "guard", r.dir}) {
			pids = append(pids, pid)
		}
	}
	return pids
}
