package engine_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/test/waittest"
)

// sinceBoot reads CLOCK_BOOTTIME independently of the keeper.
func sinceBoot(t *testing.T) time.Duration {
	t.Helper()
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		t.Fatal(err)
	}
	return time.Duration(ts.Nano())
}

// lease grants a lease of the given length whose deadline is left from now, and returns the deadline.
func (r *fixture) lease(t *testing.T, left, length time.Duration) time.Duration {
	t.Helper()
	end := sinceBoot(t) + left
	eventually(t, "the keeper takes the lease", func() bool {
		err := r.Renew(t.Context(), end, length)
		if err != nil && !errors.Is(err, keeper.ErrBusy) {
			t.Fatal(err)
		}
		return err == nil
	})
	return end
}

// good grants a lease that outlasts the test.
func (r *fixture) good(t *testing.T) time.Duration { return r.lease(t, time.Hour, time.Hour) }

// fenced returns a Start that runs a script as a fenced process.
func (r *fixture) fenced(member, script string, args ...string) keeper.Start {
	s := r.shell(member, script, args...)
	s.Fence = true
	return s
}

// stubborn is a script that ignores SIGTERM, as does its child in a separate session.
const stubborn = `trap "" TERM; setsid sh -c 'echo up; while :; do sleep 0.05; done' "$1" & while :; do sleep 0.05; done`

// short and shortLength describe a lease that lapses after 300 ms and expires a second later.
const short, shortLength = 2300 * time.Millisecond, 6 * time.Second

// startTime extends a short lease, so that a busy machine can start a process before the stop begins.
const startTime = 3 * time.Second

func (r *fixture) seeFenced(t *testing.T, member string) keeper.Status {
	t.Helper()
	s := r.seeState(member, keeper.Stopped)
	if !s.Fenced || s.Message != "the node's lease was not renewed in time" {
		t.Errorf("%s: got %+v, want it fenced", member, s)
	}
	return s
}

func TestLeaseLapses(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		if err := r.Start(t.Context(), r.fenced("a", "exec sleep 1000")); !errors.Is(err, keeper.ErrNoLease) {
			t.Fatalf("Start without a lease: got %v, want ErrNoLease", err)
		}
		r.good(t)
		if i, err := r.Hello(t.Context()); err != nil || i.Lease == nil || i.Lease.Length != time.Hour {
			t.Errorf("got %+v, %v, want a lease of one hour", i, err)
		}
		// A deadline never moves back, so shorten starts another keeper that knows only the short lease.
		r.mustStart(r.fenced("a", `trap "echo bye; exit 3" TERM; echo up; while :; do sleep 0.05; done`))
		r.logHas("up")
		other := r.shell("k", "exec sleep 1000")
		other.LogDir = ""
		keep := r.mustStart(other)
		r.shorten(t, short, shortLength)
		got := r.seeFenced(t, "a")
		if (got.LastExit.Code != 3 && !got.LastExit.Unknown) || got.Restarts != 0 {
			t.Errorf("got %+v, want a graceful exit", got)
		}
		r.logHas("bye")
		if err := r.Start(t.Context(), r.fenced("b", "exec sleep 1000")); !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("Start after the lapse: got %v, want ErrNoLease", err)
		}
		r.good(t)
		if got := r.seeState("a", keeper.Stopped); !got.Fenced {
			t.Errorf("after the renewal: got %+v, want it still fenced", got)
		}
		s := r.fenced("a", "exec sleep 1000")
		s.Epoch = 2
		if got := r.mustStart(s); got.Fenced || got.State != keeper.Running {
			t.Errorf("in the next epoch: got %+v, want it running and not fenced", got)
		}
		if k := r.seeState("k", keeper.Running); k.PID != keep.PID || k.Restarts != 0 {
			t.Errorf("the process that is not fenced: got %+v, want %+v", k, keep)
		}
	})
}

// shorten replaces the keeper with one whose saved lease has its deadline left from now.
func (r *fixture) shorten(t *testing.T, left, length time.Duration) time.Duration {
	t.Helper()
	r.crash()
	end := sinceBoot(t) + left
	edit(t, filepath.Join(r.dir, "lease.json"), func(m map[string]any) { m["deadline"], m["length"] = int64(end), int64(length) })
	r.up()
	return end
}

// killedBy waits until no process has the word among its arguments, and fails if one could still run after end. On a
// busy machine both scanning /proc and exiting are slow, so it counts only scans that began after end, and only
// processes without a pending SIGKILL.
func killedBy(t *testing.T, word string, end time.Duration) {
	t.Helper()
	pending := regexp.MustCompile(`(?m)^(Sig|Shd)Pnd:\t\w*[13579bdf]\w\w$`)
	eventually(t, "all of its processes are dead", func() bool {
		late, pids := sinceBoot(t)-end, copies(t, word)
		for _, pid := range pids {
			if status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)); err == nil && late > 0 && !pending.Match(status) && alive(pid) {
				t.Fatalf("process %d still runs %s after the lease's deadline", pid, late)
			}
		}
		return len(pids) == 0
	})
}

// All fenced processes are killed before the lease's deadline, as measured outside the keeper.
func TestLeaseEnds(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		end := r.lease(t, 2600*time.Millisecond, 3*time.Second)
		s := r.fenced("a", stubborn, word)
		s.StopTimeout = time.Hour
		r.mustStart(s)
		r.logHas("up")
		killedBy(t, word, end)
		r.seeFenced(t, "a")
	})
}

func TestRenewedInTime(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		first := r.lease(t, 2500*time.Millisecond, 3*time.Second)
		st := r.mustStart(r.fenced("a", "exec sleep 1000"))
		last := r.lease(t, 3*time.Minute, 3*time.Minute)
		if err := r.Renew(t.Context(), first, 3*time.Second); err != nil {
			t.Errorf("a delayed renewal: %v", err)
		}
		if err := r.Renew(t.Context(), last+time.Hour, time.Minute); !errors.Is(err, keeper.ErrInvalid) {
			t.Errorf("a deadline beyond the lease's length: got %v, want ErrInvalid", err)
		}
		if i, err := r.Hello(t.Context()); err != nil || i.Lease == nil || i.Lease.Deadline != last {
			t.Errorf("got %+v, %v, want %s", i.Lease, err, last)
		}
		eventually(t, "the first lease would have ended", func() bool { return sinceBoot(t) > first })
		if got := r.seeState("a", keeper.Running); got.PID != st.PID {
			t.Errorf("got %+v, want %+v", got, st)
		}
	})
}

// A renewal does not cancel a stop that a lapse has begun.
func TestRenewalKeepsAStop(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		r.lease(t, short+startTime, shortLength)
		s := r.fenced("a", `trap "" TERM; echo up; while :; do sleep 0.05; done`)
		s.StopTimeout = 400 * time.Millisecond
		r.mustStart(s)
		r.see("a", "the stop begins", func(s keeper.Status) bool { return s.State == keeper.Stopping && s.Fenced })
		saved, err := os.ReadFile(filepath.Join(r.dir, "records", "a@main.life"))
		if err != nil || !strings.Contains(string(saved), `"fenced":true`) {
			t.Errorf("the exec record is %s, %v, want it to mark the process as fenced", saved, err)
		}
		r.good(t)
		if got := r.seeFenced(t, "a"); got.Restarts != 0 || got.LastExit.Signal != "SIGKILL" {
			t.Errorf("got %+v, want SIGKILL and no restart", got)
		}
		record, err := os.ReadFile(filepath.Join(r.dir, "records", "a@main.json"))
		if err != nil || !strings.Contains(string(record), `"want":"stop"`) {
			t.Errorf("the record is %s, %v, want it to contain the stop", record, err)
		}
	})
}

// The next keeper completes a stop that is saved only in the exec record, even if the lease is valid again.
func TestKeeperDiesInALapse(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		r.good(t)
		st := r.mustStart(r.fenced("a", "exec sleep 1000"))
		r.crash()
		edit(t, filepath.Join(r.dir, "records", "a@main.life"), func(m map[string]any) { m["fenced"] = true })
		r.up()
		if got := r.seeFenced(t, "a"); alive(st.PID) || got.Restarts != 0 {
			t.Errorf("got %+v, want the process dead and not restarted", got)
		}
	})
}

// A new keeper kills the fenced processes if the saved lease has expired or is unusable, and adopts the others.
func TestNextKeeperReadsTheLease(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	path := func(r *fixture) string { return filepath.Join(r.dir, "lease.json") }
	ended := func(m map[string]any) { m["deadline"] = 1 }
	for _, c := range []struct {
		name    string
		between func(t *testing.T, r *fixture)
	}{
		{"expired", func(t *testing.T, r *fixture) { edit(t, path(r), ended) }},
		{"missing", func(t *testing.T, r *fixture) {
			if err := os.Remove(path(r)); err != nil {
				t.Fatal(err)
			}
		}},
		{"damaged", func(t *testing.T, r *fixture) {
			if err := os.WriteFile(path(r), []byte("{"), 0o600); err != nil {
				t.Fatal(err)
			}
		}},
		{"from another boot", func(t *testing.T, r *fixture) { edit(t, path(r), func(m map[string]any) { m["boot"] = "x" }) }},
		{"expired, main process dead", func(t *testing.T, r *fixture) {
			edit(t, path(r), ended)
			tab := readPID(t, r)
			if err := unix.Kill(tab, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
		}},
		{"expired, record damaged", func(t *testing.T, r *fixture) {
			edit(t, path(r), ended)
			if err := os.WriteFile(filepath.Join(r.dir, "records", "a@main.json"), []byte("{"), 0o600); err != nil {
				t.Fatal(err)
			}
		}},
		{"expired, both records damaged", func(t *testing.T, r *fixture) {
			edit(t, path(r), ended)
			for _, f := range []string{"a@main.json", "a@main.life"} {
				if err := os.WriteFile(filepath.Join(r.dir, "records", f), []byte("{"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				word, other := uniqueWord(), uniqueWord()
				r.good(t)
				s := r.fenced("a", stubborn, word)
				s.StopTimeout = time.Hour
				r.mustStart(s)
				r.logHas("up")
				r.mustStart(r.shell("k", `while :; do sleep 0.05; done`, other))
				r.crash()
				c.between(t, r)
				r.up()
				eventually(t, "the fenced processes are dead", func() bool { return len(copies(t, word)) == 0 })
				r.good(t)
				got := r.see("a", "the process to be gone", keeper.Status.Gone)
				// If the record is damaged, the keeper may not know that the lease caused the exit.
				unknown := strings.Contains(c.name, "damaged") && (got.State == keeper.Failed || got.LastExit.Unknown)
				if !got.Fenced && !unknown {
					t.Errorf("got %+v, want it fenced", got)
				}
				if k := r.seeState("k", keeper.Running); !k.Adopted || k.Restarts != 0 {
					t.Errorf("the process that is not fenced: got %+v, want it adopted without a restart", k)
				}
				s.Epoch = 2
				eventually(t, "the next epoch starts", func() bool { return r.Start(t.Context(), s) == nil })
			})
		})
	}
}

func readPID(t *testing.T, r *fixture) int {
	t.Helper()
	pid := 0
	edit(t, filepath.Join(r.dir, "records", "a@main.life"), func(m map[string]any) {
		if n, ok := m["pid"].(interface{ Int64() (int64, error) }); ok {
			v, err := n.Int64()
			if err != nil {
				t.Fatal(err)
			}
			pid = int(v)
		}
	})
	return pid
}

// A process with a damaged record is not killed without a lease if its exec record shows that it is not fenced.
func TestDamagedRecordNotFenced(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", "exec sleep 1000")
		st := r.mustStart(s)
		r.crash()
		if err := os.WriteFile(filepath.Join(r.dir, "records", "a@main.json"), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.up()
		r.seeState("a", keeper.Failed)
		if !alive(st.PID) {
			t.Error("the process was killed although it is not fenced")
		}
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		s.Epoch = 2
		eventually(t, "Start succeeds after the process has exited", func() bool { return r.Start(t.Context(), s) == nil })
	})
}

// The keeper and the guard both log a kill. A full pipe stands in for a log on a hung disk.
func TestKillWaitsForNoLog(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		path := filepath.Join(t.TempDir(), "log")
		if err := unix.Mkfifo(path, 0o600); err != nil {
			t.Fatal(err)
		}
		pipe, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(pipe)
		r.crash()
		r.flags = []string{"--log-file", path}
		r.up()
		r.flags = nil

		word := uniqueWord()
		end := r.lease(t, short+startTime, shortLength)
		s := r.fenced("a", stubborn, word)
		s.StopTimeout = time.Hour
		r.mustStart(s)
		for err == nil {
			_, err = unix.Write(pipe, []byte{0})
		}
		killedBy(t, word, end)
		r.seeFenced(t, "a")
	})
}

// A keeper that was stopped until after the deadline completes the fencing as soon as it continues. A renewal that has
// waited in its socket does not rescue the process.
func TestKeeperStoppedPastTheLease(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		end := r.lease(t, 2500*time.Millisecond, 3*time.Second)
		s := r.fenced("a", `trap "" TERM; echo up; while :; do sleep 0.05; done`)
		s.StopTimeout = time.Hour
		st := r.mustStart(s)
		if err := r.cmd.Process.Signal(unix.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		eventually(t, "all threads of the keeper are stopped", func() bool { return stopped(t, r.cmd.Process.Pid) })
		renewed := make(chan error, 1)
		go func() { renewed <- r.Renew(t.Context(), end+time.Minute, 2*time.Minute) }()
		eventually(t, "the lease ends", func() bool { return sinceBoot(t) > end })
		if err := r.cmd.Process.Signal(unix.SIGCONT); err != nil {
			t.Fatal(err)
		}
		if err := <-renewed; err != nil && !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("Renew: got %v, want nil or ErrBusy", err)
		}
		if got := r.seeFenced(t, "a"); alive(st.PID) || got.Restarts != 0 {
			t.Errorf("got %+v, want the process dead and not restarted", got)
		}
	})
}

// stopped reports whether every thread of a process is stopped. SIGSTOP takes effect asynchronously.
func stopped(t *testing.T, pid int) bool {
	t.Helper()
	files, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil || b[bytes.LastIndexByte(b, ')')+2] != 'T' {
			return false
		}
	}
	return len(files) > 0
}

// A process that is waiting for its restart when the lease lapses is not restarted.
func TestNoRestartInPlace(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		r.lease(t, short+startTime, shortLength)
		s := r.fenced("a", "exit 1")
		s.BackoffFirst, s.BackoffMax = time.Hour, time.Hour
		r.mustStart(s)
		r.see("a", "a pause", func(s keeper.Status) bool { return s.State == keeper.Backoff || s.Fenced })
		r.seeFenced(t, "a")
	})
}

// A start that was decided before a lapse is refused, even after the lease is renewed.
func TestDecidedBeforeTheLapse(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		r.lease(t, 1200*time.Millisecond, 3*time.Second)
		before := sinceBoot(t)
		s := r.fenced("a", "exec sleep 1000")
		s.Decided = before
		eventually(t, "the lease lapses", func() bool { return sinceBoot(t) > before+300*time.Millisecond })
		r.good(t)
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("Start: got %v, want ErrNoLease", err)
		}
		run := keeper.Run{Member: "a", Process: "main", Epoch: 1, Exec: s.Exec, Fence: true, Decided: before}
		if _, err := r.Run(t.Context(), run); !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("Run: got %v, want ErrNoLease", err)
		}
		s.Decided = sinceBoot(t)
		r.mustStart(s)
	})
}

// A fenced init step is killed when the lease lapses.
func TestLeaseEndsRuns(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		end := r.lease(t, short, shortLength)
		exec := r.shell("a", stubborn, word).Exec
		_, err := r.Run(t.Context(), keeper.Run{Member: "a", Process: "main", Epoch: 1, Exec: exec, Fence: true})
		if !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("got %v, want %v", err, keeper.ErrNoLease)
		}
		killedBy(t, word, end)
		if _, err := r.Run(t.Context(), keeper.Run{Member: "a", Process: "main", Epoch: 1, Exec: exec, Fence: true}); !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("Run without a lease: got %v, want ErrNoLease", err)
		}
	})
}

// Update can fence a running process, but cannot unfence one.
func TestFenceChangesWhileItRuns(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		keep, fence := r.shell("keep", "exec sleep 1000"), r.shell("fence", "exec sleep 1000")
		r.mustStart(fence)
		off, on := keep.Settings, fence.Settings
		on.Fence = true
		if err := r.Update(t.Context(), "fence", "main", on); !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("Update without a lease: got %v, want ErrNoLease", err)
		}
		r.lease(t, 3*time.Second, 6*time.Second) // lapses in a second
		keep.Fence = true
		r.mustStart(keep)
		if err := r.Update(t.Context(), "fence", "main", on); err != nil {
			t.Fatal(err)
		}
		if err := r.Update(t.Context(), "keep", "main", off); err != nil {
			t.Fatal(err)
		}
		r.seeFenced(t, "fence")
		r.seeFenced(t, "keep")
	})
}

// A fenced process is killed in time while the start of another process of its member hangs, as on a failed disk.
func TestKillSkipsHungStart(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		fifo := filepath.Join(t.TempDir(), "secret")
		if err := unix.Mkfifo(fifo, 0o600); err != nil {
			t.Fatal(err)
		}
		end := r.lease(t, 3*time.Second, 3*time.Second)
		s := r.fenced("a", stubborn, word)
		r.mustStart(s)
		r.logHas("up")
		hanging := r.fenced("a", "echo started; exec sleep 1000", word)
		hanging.Process, hanging.Secrets = "side", []keeper.SecretEnv{{Name: "X", File: fifo}}
		started := make(chan error, 1)
		go func() { started <- r.Start(t.Context(), hanging) }()
		killedBy(t, word, end)
		// The hung start continues, but the keeper no longer forks it.
		if err := os.WriteFile(fifo, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := <-started; !errors.Is(err, keeper.ErrNoLease) {
			t.Errorf("got %v, want %v", err, keeper.ErrNoLease)
		}
		r.seeFenced(t, "a")
		if n := len(copies(t, word)); n != 0 {
			t.Errorf("got %d processes, want none", n)
		}
	})
}

// An abandoned epoch stays abandoned after a reboot and after Forget.
func TestGiveUpIsFinal(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", "exec sleep 1000")
		s.Epoch = 4
		r.mustStart(s)
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		r.seeState("a", keeper.Stopped)
		if err := r.GiveUp(t.Context(), "a", 5); err != nil {
			t.Fatal(err)
		}
		r.crash()
		reboot := func(m map[string]any) { m["boot"] = "00000000-0000-0000-0000-000000000000" }
		edit(t, filepath.Join(r.dir, "records", "a@main.json"), reboot)
		edit(t, filepath.Join(r.dir, "records", "a@main.life"), reboot)
		r.up()
		for s.Epoch = 4; s.Epoch <= 5; s.Epoch++ {
			if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrStaleEpoch) {
				t.Errorf("Start in epoch %d: got %v, want ErrStaleEpoch", s.Epoch, err)
			}
		}
		if err := r.Forget(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		s.Epoch = 5
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrStaleEpoch) {
			t.Errorf("Start in epoch %d after Forget: got %v, want ErrStaleEpoch", s.Epoch, err)
		}
		s.Epoch = 6
		r.mustStart(s)
	})
}

// Fenced processes are killed in time while the next keeper hangs in the adoption of another member, as on a failed
// disk.
func TestKillWaitsForNoAdoption(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		r.good(t)
		hanging := r.shell("a", "exec sleep 1000")
		hanging.LogDir = t.TempDir()
		r.mustStart(hanging)
		for _, m := range []string{"b", "c", "d"} { // several, because the order of adoption is random
			s := r.fenced(m, stubborn, word)
			s.StopTimeout = time.Hour
			r.mustStart(s)
		}
		eventually(t, "all run", func() bool { return len(copies(t, word)) == 6 })
		log := keeper.LogPath(hanging.LogDir, "main")
		if err := errors.Join(os.Remove(log), unix.Mkfifo(log, 0o600)); err != nil { // opening a FIFO for writing blocks until it has a reader
			t.Fatal(err)
		}
		r.crash()
		end := sinceBoot(t) + 3*time.Second
		edit(t, filepath.Join(r.dir, "lease.json"), func(m map[string]any) { m["deadline"], m["length"] = int64(end), int64(9*time.Second) })
		r.spawn("")
		killedBy(t, word, end)
		f, err := os.OpenFile(log, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		r.answer()
		for _, m := range []string{"b", "c", "d"} {
			r.seeFenced(t, m)
		}
		r.seeState("a", keeper.Running)
	})
}
