package engine_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/engine"
)

func TestStartAndStop(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.mustStart(r.shell("default/web-0", "echo hello; exec sleep 1000"))
		if s.State != keeper.Running || !alive(s.PID) || s.Epoch != 1 {
			t.Fatalf("got %+v, want it running", s)
		}
		if err := r.Start(t.Context(), r.shell("default/web-0", "exit 1")); err != nil {
			t.Errorf("a second start in the same epoch: %v", err)
		}
		r.logHas("hello")
		if err := r.Stop(t.Context(), "default/web-0", "main"); err != nil {
			t.Fatal(err)
		}
		e := r.seeState("default/web-0", keeper.Stopped)
		if e.LastExit.Signal != "SIGTERM" || alive(s.PID) || e.PID != 0 || e.Restarts != 0 {
			t.Errorf("got %+v, want it ended by SIGTERM", e)
		}
		if err := r.Forget(t.Context(), "default/web-0", "main"); err != nil {
			t.Fatal(err)
		}
		if tab, err := r.List(t.Context(), 0); err != nil || len(tab.Processes) != 0 {
			t.Errorf("after Forget: got %+v, %v, want no processes", tab, err)
		}
	})
}

func TestIgnoredStopEndsInAKill(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", `trap "" TERM; sleep 1000 & echo child $!; while :; do wait; done`)
		s.StopTimeout = 50 * time.Millisecond
		st := r.mustStart(s)
		r.logHas("child ")
		child, err := strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(r.log(keeper.LogOptions{}), "child ")))
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		e := r.seeState("a", keeper.Stopped)
		if e.LastExit.Signal != "SIGKILL" || !e.LastExit.Late || alive(st.PID) || alive(child) {
			t.Errorf("got %+v, want the process and its child killed", e)
		}
	})
}

func TestChildThatOutlivesTheStopTimeoutIsReported(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		trap    string
		timeout time.Duration
		want    bool
	}{
		"child ignores the signal": {`""`, 500 * time.Millisecond, true},
		"child exits":              {"exit", time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			both(t, func(t *testing.T, r *fixture) {
				s := r.shell("a", `sh -c 'trap `+c.trap+` TERM; echo up; while :; do sleep 0.05; done' & wait`)
				s.StopTimeout = c.timeout
				r.mustStart(s)
				r.logHas("up")

				if err := r.Stop(t.Context(), "a", "main"); err != nil {
					t.Fatal(err)
				}
				if got := r.seeState("a", keeper.Stopped).LastExit; got.Late != c.want {
					t.Errorf("got the exit %+v, want Late to be %t", got, c.want)
				}
			})
		})
	}
}

// A shorter stop timeout applies immediately to a stop in progress. A longer one changes nothing.
func TestUpdateShortensARunningStop(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", `trap "" TERM; echo up; while :; do sleep 0.01; done`)
		s.StopTimeout = time.Hour
		r.mustStart(s)
		r.logHas("up")
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		first := r.see("a", "a stop", func(s keeper.Status) bool { return s.State == keeper.Stopping })
		set := s.Settings
		set.StopTimeout = 2 * time.Hour
		if err := r.Update(t.Context(), "a", "main", set); err != nil {
			t.Fatal(err)
		}
		if st := r.see("a", "a stop", func(keeper.Status) bool { return true }); !st.KillAt.Equal(first.KillAt) {
			t.Errorf("killed at %s, want %s as before", st.KillAt, first.KillAt)
		}
		set.StopTimeout = 50 * time.Millisecond
		if err := r.Update(t.Context(), "a", "main", set); err != nil {
			t.Fatal(err)
		}
		if e := r.seeState("a", keeper.Stopped); e.LastExit.Signal != "SIGKILL" {
			t.Errorf("got %+v, want it killed", e)
		}
	})
}

func TestLeftoversReceiveTheStopSignal(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		// The shell dies of SIGTERM immediately. Its child prints "bye" if it receives the signal too.
		s := r.shell("a", `sh -c 'trap "echo bye; exit" TERM; echo up; while :; do sleep 0.01; done' & wait`)
		r.mustStart(s)
		r.logHas("up")
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		r.seeState("a", keeper.Stopped)
		if got := r.log(keeper.LogOptions{}); !strings.Contains(got, "bye\n") {
			t.Errorf("log is %q, want it to contain the child's bye", got)
		}
	})
}

func TestRestartInPlace(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", "sleep 1.2; echo old enough; exec sleep 1000"))
		r.logHas("old enough")
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		s := r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
		if s.Backoff != 0 || s.LastExit.Signal != "SIGKILL" || s.PID == st.PID || s.Epoch != 1 {
			t.Errorf("got %+v, want an immediate restart", s)
		}
		if late := s.StartedAt.Sub(s.LastExit.At); late > time.Second {
			t.Errorf("the process restarted %s after its exit, want at most a second", late)
		}
	})
}

func TestBackoffGrowsAndNeverGivesUp(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	r.mustStart(r.shell("a", "exit 3"))
	s := r.see("a", "many restarts", func(s keeper.Status) bool { return s.Restarts >= 8 && s.State == keeper.Backoff })
	if s.LastExit.Code != 3 || s.Backoff < 30*time.Millisecond || s.Backoff > 40*time.Millisecond {
		t.Errorf("got %+v, want exit code 3 and a pause near the limit", s)
	}
	if err := r.Stop(t.Context(), "a", "main"); err != nil {
		t.Fatal(err)
	}
	r.seeState("a", keeper.Stopped)
}

func TestNeverOn(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", "exit 7")
		s.NeverOn = []int{7}
		r.mustStart(s)
		got := r.seeState("a", keeper.Failed)
		if got.Restarts != 0 || got.LastExit.Code != 7 || !strings.Contains(got.Message, "7") {
			t.Errorf("got %+v, want exit code 7 in the status and the message, and no restart", got)
		}
		if err := r.Start(t.Context(), s); err != nil {
			t.Error(err)
		}
		r.crash()
		r.up()
		if got := r.seeState("a", keeper.Failed); got.LastExit.Code != 7 {
			t.Errorf("after the keeper's crash: got %+v, want exit code 7", got)
		}
		s.Epoch, s.NeverOn = 2, nil
		s.Argv = []string{"sleep", "1000"}
		if got := r.mustStart(s); got.State != keeper.Running || got.LastExit.At != (time.Time{}) {
			t.Errorf("in a new epoch: got %+v, want Running without a last exit", got)
		}
	})
}

func TestRestartOnRequest(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		st := r.mustStart(r.shell("a", `trap "" TERM; echo up; while :; do sleep 1000 & wait; done`))
		r.logHas("up")
		if err := r.Restart(t.Context(), "a", "main", 30*time.Millisecond, "liveness failed"); err != nil {
			t.Fatal(err)
		}
		s := r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
		if alive(st.PID) || s.PID == st.PID || s.LastExit.Why != "liveness failed" {
			t.Errorf("got %+v, want a new process and the reason for the restart", s)
		}
		if err := unix.Kill(s.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		s = r.see("a", "a crash", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 2 })
		if s.LastExit.Why != "" {
			t.Errorf("got %+v, want no reason for a crash", s)
		}
	})
}

// The main process dies, while a child in another session holds the lock and ignores SIGTERM. The keeper kills the
// child before it restarts the process.
func TestRestartWaitsForLeftovers(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		word := uniqueWord()
		script := `trap "" TERM; setsid sh -c 'trap "" TERM; echo up; while :; do sleep 1000; done' "$1" & wait`
		st := r.mustStart(r.shell("a", script, word))
		r.logHas("up")
		eventually(t, "both run", func() bool { return len(copies(t, word)) == 2 })
		before := copies(t, word)
		if err := unix.Kill(st.PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		r.see("a", "a restart", func(s keeper.Status) bool { return s.State == keeper.Running && s.Restarts == 1 })
		for _, pid := range before {
			if alive(pid) {
				t.Errorf("process %d of the first execution still runs", pid)
			}
		}
		if err := r.Update(t.Context(), "a", "main", keeper.Settings{StopTimeout: 20 * time.Millisecond}); err != nil {
			t.Fatal(err)
		}
		if err := r.Stop(t.Context(), "a", "main"); err != nil {
			t.Fatal(err)
		}
		r.seeState("a", keeper.Stopped)
		if left := copies(t, word); len(left) != 0 {
			t.Errorf("processes %v still run after the stop", left)
		}
	})
}

func TestHeldLockRefusesAStart(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("a", "exec sleep 1000")
		s.Lock = filepath.Join(t.TempDir(), "lock.main")
		f, err := os.OpenFile(s.Lock, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
			t.Fatal(err)
		}
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrLocked) {
			t.Fatalf("got %v, want ErrLocked", err)
		}
		if err := unix.Flock(int(f.Fd()), unix.LOCK_UN); err != nil { // closing is not enough while a parallel test forks
			t.Fatal(err)
		}
		r.mustStart(s)
	})
}

func TestEpochs(t *testing.T) {
	t.Parallel()
	both(t, func(t *testing.T, r *fixture) {
		s := r.shell("default/web-0", "exec sleep 1000")
		s.Epoch = 5
		r.mustStart(s)
		low, high := s, s
		low.Epoch, high.Epoch = 4, 6
		if err := r.Start(t.Context(), low); !errors.Is(err, keeper.ErrStaleEpoch) {
			t.Errorf("Start in a lower epoch: got %v, want ErrStaleEpoch", err)
		}
		if err := r.Start(t.Context(), high); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("Start in a higher epoch while the process runs: got %v, want ErrBusy", err)
		}
		if err := r.GiveUp(t.Context(), "default/web-0", 5); !errors.Is(err, keeper.ErrBusy) {
			t.Errorf("GiveUp while the process runs: got %v, want ErrBusy", err)
		}
		if err := r.GiveUp(t.Context(), "default/web-0", 4); err != nil {
			t.Errorf("GiveUp of an older epoch: %v", err)
		}
		if err := r.Stop(t.Context(), "default/web-0", "main"); err != nil {
			t.Fatal(err)
		}
		r.seeState("default/web-0", keeper.Stopped)
		if err := r.GiveUp(t.Context(), "default/web-0", 5); err != nil {
			t.Fatal(err)
		}
		if err := r.Forget(t.Context(), "default/web-0", "main"); err != nil {
			t.Fatal(err)
		}
		r.crash()
		r.up()
		if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrStaleEpoch) {
			t.Errorf("Start in an abandoned epoch, after Forget and with a new keeper: got %v, want ErrStaleEpoch", err)
		}
		if tab, err := r.List(t.Context(), 0); err != nil || tab.GivenUp != 5 {
			t.Errorf("the highest abandoned epoch is %d, want 5 (%v)", tab.GivenUp, err)
		}
		if st := r.mustStart(high); st.Epoch != 6 {
			t.Errorf("got %+v, want epoch 6", st)
		}
	})
}

func TestDamagedEpochRefusesEverything(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	if err := r.GiveUp(t.Context(), "a", 1); err != nil {
		t.Fatal(err)
	}
	r.crash()
	if err := os.WriteFile(filepath.Join(r.dir, "epochs", "a.json"), []byte(`{"version":1,"mem`), 0o600); err != nil {
		t.Fatal(err)
	}
	r.up()
	s := r.shell("a", "exec sleep 1000")
	s.Epoch = 9
	if err := r.Start(t.Context(), s); !errors.Is(err, keeper.ErrStaleEpoch) {
		t.Errorf("got %v, want ErrStaleEpoch", err)
	}
}

func TestSignal(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	r.mustStart(r.shell("a", `trap "echo got it" HUP; echo up; while :; do sleep 0.01; done`))
	r.logHas("up")
	if err := r.Signal(t.Context(), "a", "main", "HUP"); err != nil {
		t.Fatal(err)
	}
	r.logHas("got it")
	if err := r.Signal(t.Context(), "a", "main", "SIGNONE"); !errors.Is(err, keeper.ErrInvalid) {
		t.Errorf("got %v, want ErrInvalid", err)
	}
	if err := r.Signal(t.Context(), "b", "main", "HUP"); !errors.Is(err, keeper.ErrNotFound) {
		t.Errorf("got %v, want ErrNotFound", err)
	}
}

func TestOneKeeperPerDirectory(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	out, err := exec.Command("/proc/self/exe", "run", "--dir", r.dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "another keeper is using") {
		t.Errorf("a second keeper: got %v, %s, want it to be refused", err, out)
	}
	if _, err := r.Hello(t.Context()); err != nil {
		t.Errorf("the first keeper no longer responds: %v", err)
	}
}

func TestSocketPathMayBeLong(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), strings.Repeat("d", 120))
	r := &fixture{t: t, dir: dir, logs: t.TempDir(), out: new(bytes.Buffer), Client: keeper.Dial(filepath.Join(dir, "keeper.sock"))}
	r.up()
	t.Cleanup(r.tearDown)
	st, err := os.Stat(filepath.Join(dir, "keeper.sock"))
	if err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("socket: got %v, %v, want mode 0600", st, err)
	}
}

func TestNoKeeper(t *testing.T) {
	t.Parallel()
	c := keeper.Dial(filepath.Join(t.TempDir(), "keeper.sock"))
	if _, err := c.List(t.Context(), 0); !errors.Is(err, keeper.ErrDown) {
		t.Errorf("got %v, want ErrDown", err)
	}
}

func TestListEndsWithItsContext(t *testing.T) {
	t.Parallel()
	r := newFixture(t, "")
	tab, err := r.List(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := r.List(ctx, tab.Version); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want DeadlineExceeded", err)
	}
	if got, err := r.List(t.Context(), tab.Version+1000); err != nil || got.Version != tab.Version {
		t.Errorf("List after a future version: got %+v, %v, want the current table", got, err)
	}
}

func TestKeeperLeaksNoGoroutine(t *testing.T) {
	t.Parallel()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), "KEEPER_TEST_CHILD=in-process", "KEEPER_TEST_DIR="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func runKeeperInProcess(dir string) error {
	k, err := engine.New(engine.Options{Dir: dir})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	running, end := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- k.Run(running) }()
	<-k.Ready()
	c := keeper.Dial(filepath.Join(dir, "keeper.sock"))
	waiting := make(chan error, 1)
	tab, err := c.List(ctx, 0)
	go func() { // a long poll that the keeper's exit interrupts
		_, err := c.List(ctx, tab.Version+2) // Starting, Running
		waiting <- err
	}()
	err = errors.Join(err, c.Start(ctx, keeper.Start{
		Member: "a", Process: "main", Epoch: 1, Exec: keeper.Exec{Argv: []string{"sleep", "1000"}, Umask: -1},
	}))
	err = errors.Join(err, c.Stop(ctx, "a", "main"))
	for after := uint64(0); err == nil; {
		var tab keeper.Table
		tab, err = c.List(ctx, after)
		if after = tab.Version; allGone(tab) {
			break
		}
	}
	end()
	<-waiting
	return errors.Join(err, <-ended, c.Close(), goleak.Find())
}
