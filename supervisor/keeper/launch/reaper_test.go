package launch

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/test/waittest"
)

// These tests are not parallel, because a reaper takes the exit status of every child of the test binary.

// crowdedReaper is a reaper with many children, of which a few are real.
type crowdedReaper struct {
	*Reaper
	exited chan int // pids
}

// newCrowdedReaper returns a reaper with that many children that never end.
func newCrowdedReaper(idle int) crowdedReaper {
	r := crowdedReaper{NewReaper(func(f func()) { f() }, func() {}, slog.New(slog.DiscardHandler)), make(chan int, 8)}
	const abovePIDMax = 1 << 23
	for i := range idle {
		r.Register(&Child{PID: abovePIDMax + i})
	}
	return r
}

func (r crowdedReaper) fork(t *testing.T) *Child {
	t.Helper()
	path, err := exec.LookPath("sleep")
	if err != nil {
		t.Fatal(err)
	}
	c := &Child{}
	if c.PID, err = syscall.ForkExec(path, []string{"sleep", "1000"}, nil); err != nil {
		t.Fatal(err)
	}
	c.Exited = func(unix.WaitStatus) { r.exited <- c.PID }
	r.Register(c)
	t.Cleanup(func() {
		if r.children[c.PID] == c {
			r.begin()
			r.abandon(c.PID)
		}
	})
	return c
}

// awaitZombie waits until a child is dead, and does not reap it.
func awaitZombie(t *testing.T, c *Child) {
	t.Helper()
	err := error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		err = unix.Waitid(unix.P_PID, c.PID, nil, unix.WEXITED|unix.WNOWAIT, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestWalkWaitsOnlyWhenASignalledChildOfManyHasDied(t *testing.T) {
	for _, c := range []struct {
		name      string
		children  int
		signalled bool
		want      time.Duration
	}{
		{"few children", walkAtOnceBelow - 1, true, 0},
		{"many children", walkAtOnceBelow, true, (walkAtOnceBelow - 1) * walkPauseEach},
		{"a child that was not signalled", walkAtOnceBelow, false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newCrowdedReaper(c.children - 1)
			child := r.fork(t)
			kill := func() error { return unix.Kill(child.PID, unix.SIGKILL) }
			if c.signalled {
				kill = func() error { return r.Signal(child, unix.SIGKILL) }
			}
			if err := kill(); err != nil {
				t.Fatal(err)
			}
			awaitZombie(t, child)
			if got := r.reapSignalled(); got != c.want {
				t.Errorf("the walk waits %s, want %s", got, c.want)
			}
			if reaped := len(r.exited) == 1; reaped != (c.want > 0) {
				t.Errorf("the child was reaped before the walk: %t", reaped)
			}
		})
	}
}

// When a signalled child explains a SIGCHLD, the delayed walk still finds another child that crashed at the same time.
func TestDelayedWalkReapsTheOthers(t *testing.T) {
	r := newCrowdedReaper(walkAtOnceBelow)
	marker, signalled, crashed := r.fork(t), r.fork(t), r.fork(t)
	if err := unix.Kill(marker.PID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	awaitZombie(t, marker)
	ctx, cancel := context.WithTimeout(t.Context(), waittest.Patience)
	defer cancel()
	sigchld, ended := make(chan os.Signal, 1), make(chan struct{})
	go func() {
		defer close(ended)
		r.reapOn(ctx, sigchld)
	}()
	defer func() { cancel(); <-ended }()
	next := func() int {
		select {
		case pid := <-r.exited:
			return pid
		case <-ctx.Done():
			t.Fatal("a dead child was not reaped")
			return 0
		}
	}
	next() // the first walk reaps the marker, and holds the lock until it is over
	if err := errors.Join(r.Signal(signalled, unix.SIGKILL), unix.Kill(crashed.PID, unix.SIGKILL)); err != nil {
		t.Fatal(err)
	}
	awaitZombie(t, signalled)
	awaitZombie(t, crashed)
	sigchld <- unix.SIGCHLD // Linux merges the two signals
	if first, second := next(), next(); first != signalled.PID || second != crashed.PID {
		t.Errorf("reaped %d and %d, want %d and %d", first, second, signalled.PID, crashed.PID)
	}
}
