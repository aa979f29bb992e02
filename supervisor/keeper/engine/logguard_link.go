package engine

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

const (
	// logGuardRetry is the pause before a log guard that has died, or could not be started, is replaced.
	logGuardRetry = time.Second
	// logGuardKillWait is how many milliseconds a killed log guard is awaited. It takes longer only on a disk that hangs.
	logGuardKillWait = 2000
)

// logGuardLink is the keeper's side of its log guard, which is started with the first output pipe.
type logGuardLink struct {
	args  []string
	setup guard.Setup
	log   *slog.Logger
	task  func(func()) // runs a function as a task of the keeper
	// report publishes why the log guard cannot be started, or "" once it runs.
	report func(fault string)

	mu      sync.Mutex    // guards what follows
	child   *launch.Child // nil: there is none
	failing bool          // it has died or could not be started, and the next attempt is scheduled
}

func newLogGuardLink(o Options, l *launch.Launcher, task func(func()), report func(string)) *logGuardLink {
	return &logGuardLink{args: []string{"supd-keeper", "guard", logGuardFlag, o.Dir}, setup: newGuardSetup(o, l), log: o.Logger, task: task, report: report}
}

// ensure starts the log guard unless it runs. g is nil in the log guard itself.
func (g *logGuardLink) ensure() {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.child == nil && !g.failing {
		g.startLocked()
	}
}

func (g *logGuardLink) startLocked() {
	c := &launch.Child{}
	c.Exited = func(unix.WaitStatus) { g.onExit(c) }
	self, err := unix.PidfdOpen(os.Getpid(), 0)
	if err == nil {
		err = g.setup.Fork(g.args, []int{self}, c)
		unix.Close(self)
	}
	if err == nil {
		g.child, g.failing = c, false
		g.report("")
		return
	}
	g.report(fmt.Sprintf("the keeper cannot start its log guard process (%v), so members may block when writing output if the keeper stops. "+
		"The keeper retries automatically. For details, run: journalctl -u supd-keeper", err))
	if !g.failing {
		g.log.Error("cannot start the log guard process, so members with an output pipe will block if the keeper stops", "err", err)
	}
	g.retryLocked()
}

func (g *logGuardLink) onExit(c *launch.Child) {
	g.mu.Lock()
	defer g.mu.Unlock()
	unix.Close(c.PIDFD)
	if g.child == c {
		g.log.Warn("the log guard process has exited and will be replaced", "pid", c.PID)
		g.child = nil
		g.retryLocked()
	}
}

func (g *logGuardLink) retryLocked() {
	g.failing = true
	time.AfterFunc(logGuardRetry, func() {
		g.task(func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.startLocked()
		})
	})
}

// replaceEarlier kills the log guards of earlier keepers and waits for them, so that no log has two writers. It starts
// the new one first, in case this keeper dies before it has adopted the pipes.
func (g *logGuardLink) replaceEarlier() {
	earlier, err := guard.Others(g.args, 0)
	if len(earlier) > 0 {
		g.ensure()
	}
	for _, s := range earlier {
		pidfd, oerr := proc.Open(s)
		if oerr == nil {
			oerr = killLogGuard(pidfd)
			unix.Close(pidfd)
		}
		if !errors.Is(oerr, unix.ESRCH) && !errors.Is(oerr, os.ErrNotExist) {
			err = errors.Join(err, oerr)
		}
	}
	if err != nil {
		g.log.Error("the log guard process of an earlier keeper may still be running", "err", err)
	}
}

// stop ends the log guard of a keeper that leaves no pipe behind.
func (g *logGuardLink) stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.child == nil {
		return
	}
	if err := killLogGuard(g.child.PIDFD); err != nil {
		g.log.Warn("cannot stop the log guard process", "pid", g.child.PID, "err", err)
	}
	g.child = nil
}

func killLogGuard(pidfd int) error {
	if err := proc.SignalFD(pidfd, unix.SIGKILL); err != nil {
		return err
	}
	if !proc.WaitExited(pidfd, logGuardKillWait) {
		return fmt.Errorf("the log guard is still running %d ms after SIGKILL", logGuardKillWait)
	}
	return nil
}
