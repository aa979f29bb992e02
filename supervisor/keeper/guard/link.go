package guard

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/keeper/proc"
)

// Link is the keeper's side of its guard. The guard is started with the first fenced process, and replaced if it
// dies.
type Link struct {
	args   []string // the guard's command line
	setup  Setup
	log    *slog.Logger
	page   *leasePage
	pageFD int
	tether tether
	all    func() []Update
	task   func(func())

	mu      sync.Mutex    // guards what follows; taken before lease.mu, never under it
	child   *launch.Child // nil: there is no guard
	updates *os.File
	ended   bool // the keeper is exiting, and the guard must keep running
}

// writeTimeout bounds the wait for a guard that does not read. It is also the pause between tries to start one.
const writeTimeout = time.Second

// NewLink creates the shared page for the keeper of dir. It starts no guard yet. all returns the current targets
// for a new guard, and task runs a function as a task of the keeper.
func NewLink(dir string, setup Setup, log *slog.Logger, all func() []Update, task func(func())) (*Link, error) {
	fd, err := unix.MemfdCreate("supd-lease", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("memfd_create", err)
	}
	if err := unix.Ftruncate(fd, int64(os.Getpagesize())); err != nil {
		return nil, errors.Join(os.NewSyscallError("ftruncate", err), unix.Close(fd))
	}
	page, err := mapLeasePage(fd)
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return &Link{args: []string{"supd-keeper", "guard", dir}, setup: setup, log: log, all: all, task: task, page: page, pageFD: fd}, nil
}

// SetDeadline publishes the lease's deadline and length to the guard.
func (g *Link) SetDeadline(deadline, length time.Duration) { g.page.set(deadline, length) }

// Send passes an update to the guard, starts one if needed, and tethers the process groups that the update names. After
// an error the target is unguarded and must not be started.
func (g *Link) Send(n Update) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return errors.Join(g.sendLocked(n), g.tether.hold(n.groups()))
}

func (g *Link) sendLocked(n Update) error {
	if g.child == nil {
		if n.Target == nil {
			return nil
		}
		return g.startLocked() // sends all targets, including n
	}
	if err := g.writeLocked(n); err != nil {
		g.log.Error("the fencing guard process is not accepting updates, replacing it", "pid", g.child.PID, "err", err)
		g.dropLocked()
		return g.startLocked()
	}
	return nil
}

func (g *Link) writeLocked(all ...Update) error {
	var lines []byte
	for i := range all {
		b, err := json.Marshal(&all[i])
		if err != nil {
			return err
		}
		lines = append(append(lines, b...), '\n')
	}
	if err := g.updates.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := g.updates.Write(lines)
	return err
}

// dropLocked kills the guard.
func (g *Link) dropLocked() {
	if err := proc.SignalFD(g.child.PIDFD, unix.SIGKILL); err != nil {
		g.log.Error("failed to kill the fencing guard process", "pid", g.child.PID, "err", err)
	}
	_ = g.updates.Close() // its reader is gone
	g.child, g.updates = nil, nil
}

func (g *Link) startLocked() error {
	if g.ended {
		return fmt.Errorf("%w: the keeper is shutting down", keeper.ErrNoLease)
	}

	var p [2]int
	if err := unix.Pipe2(p[:], unix.O_CLOEXEC); err != nil {
		return os.NewSyscallError("pipe2", err)
	}
	defer unix.Close(p[0])
	if err := g.openTetherLocked(); err != nil {
		return err
	}

	c := &launch.Child{}
	c.Exited = func(ws unix.WaitStatus) { g.onExit(c, ws) }
	if err := g.setup.Fork(g.args, append([]int{p[0], g.pageFD}, g.tether.ends...), c); err != nil {
		err = fmt.Errorf("%w: cannot start the guard process, which enforces fencing if the keeper fails: %w", keeper.ErrNoLease, err)
		return errors.Join(err, unix.Close(p[1]))
	}

	if err := unix.SetNonblock(p[1], true); err != nil { // so that writes can have deadlines
		return errors.Join(err, unix.Close(p[1]))
	}
	g.child = c
	g.updates = os.NewFile(uintptr(p[1]), "updates")
	return g.writeLocked(g.all()...)
}

// openTetherLocked joins the tethers of earlier keepers, which hold the processes they started, or creates a new one.
func (g *Link) openTetherLocked() error {
	if len(g.tether.ends) > 0 {
		return nil
	}
	others, err := Others(g.args, 0)
	for _, s := range others {
		g.tether.join(s)
	}
	if err != nil {
		return err
	}
	fd, err := g.tether.openEnd()
	if err == nil {
		unix.Close(fd)
	}
	return err
}

// OpenTetherEnd opens a reading end of the tether for a fenced process that the guard already knows.
func (g *Link) OpenTetherEnd() (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.tether.openEnd()
}

// onExit replaces a guard that has exited, if one is still needed.
func (g *Link) onExit(c *launch.Child, ws unix.WaitStatus) {
	g.mu.Lock()
	defer g.mu.Unlock()
	unix.Close(c.PIDFD)
	if g.child != c {
		return
	}
	_ = g.updates.Close() // its reader is gone
	g.child, g.updates = nil, nil
	if g.ended || len(g.all()) == 0 {
		return
	}
	g.log.Warn("the fencing guard process exited, starting a new one", "pid", c.PID, "status", fmt.Sprint(keeper.ExitOf(ws)))
	if err := g.startLocked(); err != nil {
		g.log.Error("failed to start the fencing guard process, so only this keeper enforces fencing", "err", err)
		time.AfterFunc(writeTimeout, func() { g.task(g.retryStart) })
	}
}

// retryStart retries a failed start of the guard.
func (g *Link) retryStart() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.child == nil && !g.ended && len(g.all()) > 0 {
		if err := g.startLocked(); err != nil {
			time.AfterFunc(writeTimeout, func() { g.task(g.retryStart) })
		}
	}
}

// KillEarlierGuards kills the guards of earlier keepers of the directory, whose deadlines are out of date. This
// keeper's guard must know all targets first.
func (g *Link) KillEarlierGuards() {
	g.mu.Lock()
	defer g.mu.Unlock()
	but := 0
	if g.child != nil {
		but = g.child.PID
	}
	others, err := Others(g.args, but)
	for _, s := range others {
		err = errors.Join(err, proc.Signal(s, unix.SIGKILL))
	}
	if err != nil {
		g.log.Error("a previous keeper process may have left its fencing guard running", "err", err)
	}
}

// Close disconnects from the guard, which continues to enforce the lease.
func (g *Link) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended = true
	if g.updates != nil {
		_ = g.updates.Close() // the guard takes EOF to mean that the keeper has gone
		g.updates = nil
	}
	g.tether.close()
	unix.Close(g.pageFD)
}
