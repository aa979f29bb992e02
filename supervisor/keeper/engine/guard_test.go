package engine_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

// guardedLease lapses after six seconds, in which a busy machine can start the processes and remove their keeper.
const guardedLease = 9 * time.Second

// Fenced processes end with the lease even if no keeper is running. Other processes keep running.
func TestFenceWithoutAKeeper(t *testing.T) {
	t.Parallel()
	for _, how := range []unix.Signal{unix.SIGKILL, unix.SIGTERM} {
		t.Run(how.String(), func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				word, other := uniqueWord(), uniqueWord()
				r.lease(t, guardedLease, guardedLease)
				s := r.fenced("a", stubborn, word)
				s.StopTimeout = time.Hour
				r.mustStart(s)
				r.logHas("up")
				r.mustStart(r.shell("k", `while :; do sleep 0.05; done`, other))
				if err := r.cmd.Process.Signal(how); err != nil {
					t.Fatal(err)
				}
				_ = r.cmd.Wait() // returns an error after SIGKILL
				eventually(t, "all that is fenced is dead", func() bool { return len(copies(t, word)) == 0 })
				if len(copies(t, other)) == 0 {
					t.Error("the process that is not fenced was killed")
				}
				eventually(t, "the guard has ended", func() bool { return len(guards(t, r)) == 0 })
				r.up()
				r.seeFenced(t, "a")
			})
		})
	}
}

// A fenced init step ends with the lease even if no keeper is running.
func TestStepWithoutAKeeper(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		r.lease(t, guardedLease, guardedLease)
		ended := make(chan error, 1)
		go func() {
			_, err := r.Run(t.Context(), keeper.Run{Member: "a", Process: "main", Epoch: 1, Exec: r.shell("a", stubborn, word).Exec, Fence: true})
			ended <- err
		}()
		eventually(t, "the step runs", func() bool { return len(copies(t, word)) > 0 })
		r.crash()
		if err := <-ended; err == nil {
			t.Error("Run succeeded although the keeper was killed")
		}
		eventually(t, "all of its processes are dead", func() bool { return len(copies(t, word)) == 0 })
		r.up()
	})
}

// The guard kills fenced processes if the keeper is stopped until after the lease has expired.
func TestFenceOfAKeeperThatHangs(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		r.lease(t, guardedLease, guardedLease)
		s := r.fenced("a", stubborn, word)
		s.StopTimeout = time.Hour
		r.mustStart(s)
		r.logHas("up")
		if err := r.cmd.Process.Signal(unix.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		eventually(t, "all of its processes are dead", func() bool { return len(copies(t, word)) == 0 })
		if err := r.cmd.Process.Signal(unix.SIGCONT); err != nil {
			t.Fatal(err)
		}
		if got := r.seeFenced(t, "a"); got.Restarts != 0 {
			t.Errorf("got %+v, want no restart", got)
		}
	})
}

// When both the keeper and the guard are killed, the kernel immediately kills the fenced processes. Other processes
// keep running.
func TestKeeperAndGuardKilled(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		for _, later := range []bool{false, true} { // the second keeper takes over the first one's tether
			r.good(t)
			a, k := r.fenced("a", "exec sleep 1000"), r.shell("k", "exec sleep 1000")
			limited := r.fenced("b", "exec sleep 1000")
			limited.Rlimits = map[string]uint64{"core": 0} // an rlimit forces a start through the stage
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
			eventually(t, "the fenced processes are dead", func() bool { return !slices.ContainsFunc(fenced, alive) })
			if !alive(other) {
				t.Error("the process that is not fenced was killed")
			}
			r.up()
			for _, m := range []string{"a", "b"} {
				if s := r.see(m, "a hold", func(s keeper.Status) bool { return s.Held }); s.Restarts != 0 {
					t.Errorf("got %+v, want no restart", s)
				}
				if err := r.Stop(t.Context(), m, "main"); err != nil {
					t.Fatal(err)
				}
				r.seeState(m, keeper.Stopped)
			}
		}
	})
}

// A keeper always has exactly one guard: it replaces a guard that dies, and the guard of an earlier keeper. The earlier
// guard's stale deadline kills no process.
func TestGuardIsReplaced(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		length := 4 * time.Second
		for !replaceGuardsWithin(t, r, length) {
			t.Logf("this machine is too busy for a lease of %s", length)
			length *= 2
		}
	})
}

// replaceGuardsWithin replaces the guard and then the keeper under a lease of that length. It reports false if a renewal
// came too late, in which case the keeper was right to stop the process.
func replaceGuardsWithin(t *testing.T, r *fixture, length time.Duration) (inTime bool) {
	inTime = true
	end := r.lease(t, length, length)
	renew := func() {
		lapse := keeper.StopAt(end, length)
		end = r.lease(t, length, length)
		inTime = inTime && sinceBoot(t) < lapse
	}
	awaitOtherGuard := func(but int) int {
		var all []int
		eventually(t, "there is one other guard", func() bool {
			renew()
			all = guards(t, r)
			return len(all) == 1 && all[0] != but
		})
		return all[0]
	}

	member := fmt.Sprint("a", length.Seconds())
	err := r.Start(t.Context(), r.fenced(member, "exec sleep 1000"))
	if renew(); !inTime {
		return false
	}
	if err != nil {
		t.Fatal(err)
	}
	started := r.see(member, "a process or a hold", func(s keeper.Status) bool { return s.State == keeper.Running || s.Held })

	was := awaitOtherGuard(0)
	if err := unix.Kill(was, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	was = awaitOtherGuard(was)
	renew()
	first := end
	r.crash()
	r.up()
	awaitOtherGuard(was)
	eventually(t, "the first lease would have ended", func() bool {
		renew()
		return sinceBoot(t) > first
	})

	got := r.status(member)
	if renew(); inTime && (got.State != keeper.Running || got.PID != started.PID) {
		t.Errorf("got %+v, want %+v", got, started)
	}
	return inTime
}

// guards finds the guards of a fixture's keepers.
func guards(t *testing.T, r *fixture) (pids []int) {
	t.Helper()
	for _, pid := range hostPIDs(t) {
		if args := keeper.Arguments(pid); len(args) > 2 && slices.Equal(args[:3], []string{"supd-keeper", "guard", r.dir}) {
			pids = append(pids, pid)
		}
	}
	return pids
}
