package launch

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/wake"
)

// Child is a process that the keeper has forked and not yet reaped.
type Child struct {
	PID   int
	PIDFD int
	// BeforeReap runs while the dead process still holds its pid, so its group can be signalled safely. May be nil. It
	// must not wait for anything. If the child is reaped before its fork has returned, its group is killed instead.
	BeforeReap func(pid int)
	// Exited runs once, in its own task.
	Exited func(unix.WaitStatus)
}

// Reaper waits for all children, including orphans that the kernel reparents to this process.
type Reaper struct {
	log     *slog.Logger
	run     func(func())
	orphan  func()             // called when an inherited child has exited
	pings   chan chan struct{} // each closed by the loop
	kick    chan struct{}      // requests another check
	orphans proc.Scan[[]proc.Stat]

	mu        sync.Mutex // guards what follows, and is held from the peek at a dead child to its reap
	children  map[int]*Child
	forks     int                     // forks in progress, whose children may be reaped before they are registered
	early     map[int]unix.WaitStatus // reaped meanwhile
	signalled []int                   // pids, the latest last
	held      bool                    // reaping is paused: dead children wait for the next keeper
}

func NewReaper(run func(func()), orphan func(), log *slog.Logger) *Reaper {
	return &Reaper{
		log:      log,
		run:      run,
		orphan:   orphan,
		pings:    make(chan chan struct{}),
		kick:     make(chan struct{}, 1),
		children: map[int]*Child{},
		early:    map[int]unix.WaitStatus{},
	}
}

// begin announces a fork; end must follow with its child, nil if it failed.
func (r *Reaper) begin() {
	r.mu.Lock()
	r.forks++
	r.mu.Unlock()
}

func (r *Reaper) end(c *Child) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c != nil {
		ws, dead := r.early[c.PID]
		// The status may belong to a failed fork's child that had this pid before.
		if dead && reaped(c.PIDFD) {
			delete(r.early, c.PID)
			r.run(func() { r.exitedEarly(c, ws) })
		} else {
			r.children[c.PID] = c
		}
	}
	if r.forks--; r.forks == 0 {
		clear(r.early)
	}
}

func (r *Reaper) exitedEarly(c *Child, ws unix.WaitStatus) {
	if c.BeforeReap != nil {
		if err := proc.KillGroupOfReaped(c.PID); err != nil {
			r.log.Warn("failed to kill the leftover children of a process", "pid", c.PID, "err", err)
		}
	}
	c.Exited(ws)
}

// abandon ends a fork whose child cannot be supervised: it kills the child and its group, and reaps the child.
func (r *Reaper) abandon(pid int) {
	r.mu.Lock()
	err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	if err != unix.ECHILD { // not reaped, so the pid is still the child's; kill fails only if it is dead
		_, _ = unix.Kill(-pid, unix.SIGKILL), unix.Kill(pid, unix.SIGKILL)
		for err = unix.EINTR; err == unix.EINTR; {
			_, err = unix.Wait4(pid, nil, 0, nil)
		}
	}
	r.mu.Unlock()
	r.end(nil)
}

// reaped reports whether the child behind a pidfd has been waited for.
func reaped(pidfd int) bool {
	err := unix.Waitid(unix.P_PIDFD, pidfd, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	return err == unix.ECHILD
}

// KillGroup kills a child's process group. It does nothing once the child is reaped, since its pid may be reused.
func (r *Reaper) KillGroup(c *Child) error { return r.SignalGroup(c, unix.SIGKILL) }

func (r *Reaper) SignalGroup(c *Child, sig unix.Signal) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.children[c.PID] != c {
		return nil
	}
	return unix.Kill(-c.PID, sig)
}

// Signal signals a child. It is not an error if the child has been reaped.
func (r *Reaper) Signal(c *Child, sig unix.Signal) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.children[c.PID] != c {
		return nil
	}
	if len(r.signalled) == keptSignalled {
		r.signalled = slices.Delete(r.signalled, 0, 1)
	}
	r.signalled = append(r.signalled, c.PID)
	return unix.Kill(c.PID, sig)
}

// HasExited reports whether a child has exited, reaped or not.
func (r *Reaper) HasExited(c *Child) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.children[c.PID] != c || peekDead(unix.P_PID, c.PID) != 0
}

// Hold pauses or resumes reaping.
func (r *Reaper) Hold(on bool) {
	r.mu.Lock()
	r.held = on
	r.mu.Unlock()
	wake.Up(r.kick)
}

// To find any dead child, Linux walks all children. So the reaper first checks those that were signalled last. If one
// of them explains a SIGCHLD, and there are at least walkAtOnceBelow children, the full walk is delayed by
// walkPauseEach per child.
const (
	keptSignalled   = 32
	walkAtOnceBelow = 200
	walkPauseEach   = 10 * time.Microsecond
)

// Loop reaps until ctx ends.
func (r *Reaper) Loop(ctx context.Context) error {
	ch := make(chan os.Signal, 1)
	signal.Notify(ch, unix.SIGCHLD)
	defer signal.Stop(ch)
	r.reapOn(ctx, ch)
	return nil
}

// reapOn is Loop, with a channel that reports SIGCHLD.
func (r *Reaper) reapOn(ctx context.Context, sigchld <-chan os.Signal) {
	var due <-chan time.Time // nil: no walk waits
	walk := func() {
		due = nil
		for r.reapSome() {
		}
	}

	walk()
	for {
		select {
		case <-ctx.Done():
			return
		case <-sigchld:
			if pause := r.reapSignalled(); pause == 0 {
				walk()
			} else if due == nil {
				due = time.After(pause)
			}
		case done := <-r.pings:
			close(done)
			walk()
		case <-r.kick:
			walk()
		case <-due:
			walk()
		}
	}
}

// reapSignalled reaps the signalled children that are dead, and returns how long the search for others may be delayed.
func (r *Reaper) reapSignalled() (pause time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.signalled = slices.DeleteFunc(r.signalled, func(pid int) bool {
		if len(r.children) >= walkAtOnceBelow && r.reapOneLocked(unix.P_PID, pid) {
			pause = time.Duration(len(r.children)) * walkPauseEach
		}
		return r.children[pid] == nil
	})
	return pause
}

// reapedAtOnce bounds how long forks wait for the reaper.
const reapedAtOnce = 128

// reapSome reaps dead children, and reports whether there may be more. It keeps the lock from one to the next: each
// exit causes a call of Orphans, and taking turns with those would leave the last of thousands unreaped for minutes.
func (r *Reaper) reapSome() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for range reapedAtOnce {
		if !r.reapOneLocked(unix.P_ALL, 0) {
			return false
		}
	}
	return true
}

// reapOneLocked reaps one dead child of those that waitid(2) selects by kind and id, and reports whether there was one.
func (r *Reaper) reapOneLocked(kind, id int) bool {
	if r.held {
		return false
	}
	pid := peekDead(kind, id)
	if pid <= 0 {
		return false
	}

	c := r.children[pid]
	if c != nil && c.BeforeReap != nil {
		c.BeforeReap(pid)
	}
	var ws syscall.WaitStatus
	for {
		_, err := syscall.Wait4(pid, &ws, syscall.WNOHANG, nil)
		if err == nil {
			break
		}
		if err != syscall.EINTR { // ECHILD: a failed fork has waited for its own child
			return true
		}
	}

	switch {
	case c != nil:
		delete(r.children, pid)
		r.run(func() { c.Exited(unix.WaitStatus(ws)) })
	case r.forks > 0:
		r.early[pid] = unix.WaitStatus(ws)
		r.run(r.orphan) // it may have been an orphan
	default:
		r.run(r.orphan)
	}
	return true
}

// peekDead returns the pid of a dead child without reaping it, 0 if there is none.
func peekDead(kind, id int) int {
	var info unix.Siginfo
	for {
		err := unix.Waitid(kind, id, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return 0
		}
		break
	}
	if info.Signo == 0 {
		return 0
	}
	// The pid is the first field of siginfo's union, which follows three ints at pointer alignment.
	const head = (3*4 + unsafe.Sizeof(uintptr(0)) - 1) &^ (unsafe.Sizeof(uintptr(0)) - 1)
	return int(*(*int32)(unsafe.Add(unsafe.Pointer(&info), head)))
}

// Register adds a child that was forked before an upgrade.
func (r *Reaper) Register(c *Child) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.children[c.PID] = c
}

// Orphans returns the live children that the keeper has inherited from dead parents. A child that is just being forked
// may be among them.
func (r *Reaper) Orphans() ([]proc.Stat, error) {
	all, err := r.orphans.Do(func() ([]proc.Stat, error) {
		r.mu.Lock() // the kernel's list skips children if one is reaped while it is read
		defer r.mu.Unlock()
		return proc.Orphans(os.Getpid(), func(pid int) bool { return r.children[pid] != nil })
	})
	return slices.Clone(all), err
}

// Ping returns once the loop has responded.
func (r *Reaper) Ping(ctx context.Context) error {
	done := make(chan struct{})
	select {
	case r.pings <- done:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
