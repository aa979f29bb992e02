package guard

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/boottime"
)

// Descriptors that a guard is started with, in addition to 0 to 2.
const (
	updatesFD = 3 // a pipe with one Update a line; EOF means that the keeper has gone
	pageFD    = 4 // the page of the lease
	// tetherFD and the descriptors after it are writing ends of tethers. They stay open as long as the guard
	// lives.
	tetherFD = 5
)

const (
	// guardBefore is how long before the lease expires the guard kills while a keeper exists. That is slightly after
	// the keeper should have done it.
	guardBefore = keeper.KillBefore * 3 / 4
	// guardPoll is how often a guard without a keeper checks whether anything fenced is left.
	guardPoll = time.Second
	// killRetry is the delay before killing again any process that did not die immediately.
	killRetry = 50 * time.Millisecond
)

// leasePage is a page of memory that keeper and guard share: the deadline and length of the lease in force.
type leasePage struct{ memory []byte }

func mapLeasePage(fd int) (*leasePage, error) {
	b, err := unix.Mmap(fd, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	return &leasePage{b}, os.NewSyscallError("mmap", err)
}

func (p *leasePage) word(i int) *atomic.Int64 { return (*atomic.Int64)(unsafe.Pointer(&p.memory[8*i])) }

func (p *leasePage) set(deadline, length time.Duration) {
	p.word(1).Store(int64(length))
	p.word(0).Store(int64(deadline))
}

func (p *leasePage) get() (deadline, length time.Duration) {
	return time.Duration(p.word(0).Load()), time.Duration(p.word(1).Load())
}

// guard is the state of the guard process.
type guard struct {
	saved func() (keeper.Lease, error) // reads the lease that a keeper has last saved
	log   *slog.Logger
	page  *leasePage
	timer *os.File // timerfd on CLOCK_BOOTTIME, which counts suspend

	mu         sync.Mutex // guards what follows
	targets    map[string]Fenced
	held       heldEnds
	alone      bool          // the keeper has gone
	retired    bool          // a keeper without a guard has taken over
	stoppedFor time.Duration // the deadline for which the stop signals were sent
}

// Main is the command "guard DIR", which only a keeper starts.
func Main(args []string, stderr io.Writer, savedLease func(dir string) (keeper.Lease, error)) int {
	page, err := mapLeasePage(pageFD)
	fd, terr := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err = errors.Join(err, os.NewSyscallError("timerfd_create", terr)); err != nil || len(args) == 0 {
		fmt.Fprintln(stderr, "supd-keeper: the guard command is internal and can only be started by a keeper:", err)
		return 2
	}

	g := &guard{
		saved: func() (keeper.Lease, error) { return savedLease(args[0]) }, log: Logger(args, stderr),
		page: page, timer: os.NewFile(uintptr(fd), "timerfd"), targets: map[string]Fenced{},
	}

	ended := make(chan os.Signal, 1)
	signal.Notify(ended, unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	go func() { // ends with the process
		g.readUpdates(os.NewFile(updatesFD, "updates"))
		g.watchAlone()
	}()
	go func() { // likewise
		<-ended
		g.end()
	}()
	g.run()
	return 0
}

// readUpdates applies the keeper's updates until the keeper has gone.
func (g *guard) readUpdates(updates io.Reader) {
	lines := bufio.NewScanner(updates)
	lines.Buffer(nil, keeper.MaxLine)
	for lines.Scan() {
		var n Update
		if err := json.Unmarshal(lines.Bytes(), &n); err != nil {
			g.log.Error("failed to parse an update from the keeper", "err", err)
			continue
		}
		g.mu.Lock()
		g.applyLocked(n)
		g.wakeLocked(1)
		g.mu.Unlock()
	}
	g.mu.Lock()
	g.alone = true
	g.wakeLocked(1)
	g.mu.Unlock()
}

// applyLocked applies an update, and tethers the process groups that it names.
func (g *guard) applyLocked(n Update) {
	t, known := g.targets[n.Name]
	switch {
	case n.Target != nil:
		n.Target.Escaped = t.Escaped
		t = *n.Target
	case !known || len(n.Escaped) == 0:
		delete(g.targets, n.Name)
		return
	}

	if len(n.Escaped) > 0 {
		t.Escaped = n.Escaped
	}
	g.targets[n.Name] = t
	g.check("failed to link a fenced process to the fencing guard, so the kernel may not kill the process if the guard and the keeper both exit",
		g.held.hold(tetherFD, n.groups()))
}

// end handles a termination signal, as at the host's shutdown. Without a keeper it first kills all targets, since
// nothing fenced may outlive both. A live keeper starts another guard.
func (g *guard) end() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.alone && !g.retired {
		g.kill()
	}
	os.Exit(0)
}

// wakeLocked makes run call enforce after d. The timer is set under the lock, so that a pass that has not seen an
// update cannot postpone that update's wake-up.
func (g *guard) wakeLocked(d time.Duration) {
	raw, err := g.timer.SyscallConn()
	if err == nil {
		at := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
		if closed := raw.Control(func(fd uintptr) { err = unix.TimerfdSettime(int(fd), 0, &at, nil) }); closed != nil {
			err = closed
		}
	}
	if err != nil {
		panic("guard: cannot set the timer: " + err.Error())
	}
}

// run returns when the keeper is gone and nothing is left to guard.
func (g *guard) run() {
	var b [8]byte
	for {
		if _, err := g.timer.Read(b[:]); err != nil {
			panic("guard: cannot read the timer: " + err.Error())
		}
		g.mu.Lock()
		next, done := g.enforce(boottime.Now())
		if next > 0 {
			g.wakeLocked(next)
		}
		g.mu.Unlock()
		if done {
			return
		}
	}
}

// enforce does what is due now and returns when to call it again; 0 means at the next update. g.mu is held.
func (g *guard) enforce(now time.Duration) (next time.Duration, done bool) {
	if g.retired { // watchAlone ends the process
		return 0, false
	}
	if g.alone {
		g.dropDead()
	}

	deadline, length := g.page.get()
	step := guardStep(now, deadline, length, g.alone, g.stoppedFor == deadline)
	switch {
	case len(g.targets) == 0:
		return 0, g.alone
	case step.kill:
		g.log.Warn("lease is expiring and the keeper has not stopped the fenced processes, killing them", "processes", len(g.targets))
		g.kill()
	case step.stop:
		g.stoppedFor = deadline
		g.log.Warn("stopping the processes that need a lease, because the keeper is not running and the lease was not renewed",
			"processes", len(g.targets))
		for _, t := range g.targets {
			if t.Stop != 0 && t.PID != 0 {
				g.check("failed to stop a fenced process", proc.Signal(t.target().Stat, t.Stop))
			}
		}
	}
	return step.next, false
}

// dropDead forgets the targets that have exited, and removes the addresses that no other target uses.
func (g *guard) dropDead() {
	unused := map[string]network.Link{}
	for name, t := range g.targets {
		if !t.lives() {
			unused[t.Link.Name] = t.Link
			delete(g.targets, name)
		}
	}
	for _, t := range g.targets {
		delete(unused, t.Link.Name)
	}
	g.check("failed to remove a member's address", network.Remove(slices.Collect(maps.Values(unused))...))
}

// guardDue is the guard's next action, and when to check again.
type guardDue struct {
	stop, kill bool
	next       time.Duration
}

// guardStep decides what the guard does now. alone means that the keeper has gone, and stopSent that the guard has
// already begun the graceful stop for this deadline. While a keeper exists, the guard leaves the graceful stop to it,
// and kills only after the keeper should have. Without a keeper, the guard follows the keeper's schedule.
func guardStep(now, deadline, length time.Duration, alone, stopSent bool) guardDue {
	kill := deadline - guardBefore
	if alone {
		kill = deadline - keeper.KillBefore
	}

	switch {
	case now >= kill:
		return guardDue{kill: true, next: killRetry}
	case !alone:
		return guardDue{next: kill - now}
	}

	next := min(kill-now, guardPoll)
	if stop := keeper.StopAt(deadline, length); now < stop {
		return guardDue{next: min(next, stop-now)}
	}
	return guardDue{stop: !stopSent, next: next}
}

// kill kills all targets. It ignores those that are already dead.
func (g *guard) kill() {
	all := make([]Target, 0, len(g.targets))
	for _, t := range g.targets {
		all = append(all, t.target())
	}
	g.check("failed to kill some fenced processes", Kill(all))
}

func (g *guard) check(what string, err error) {
	if err != nil {
		g.log.Error("guard operation failed", "what", what, "err", err)
	}
}
