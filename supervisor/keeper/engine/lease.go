package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/guard"
	"supd/supervisor/keeper/launch"
	"supd/supervisor/sys/boottime"
	"supd/supervisor/sys/retry"
)

// lease holds the node's lease and the processes and Runs that are fenced by it. It is independent of the members'
// locks: a disk that hangs under one of those must not delay a kill.
type lease struct {
	path  string
	boot  string
	clock func() time.Duration
	log   *slog.Logger
	timer *os.File      // timerfd on CLOCK_BOOTTIME
	guard *guard.Link   // nil: only this keeper enforces fencing
	began time.Duration // when the keeper started

	writing sync.Mutex // held while the file is written; a second writer skips its write

	mu       sync.Mutex // guards what follows. It may be taken under a member's lock; nothing is taken under it.
	term     leaseTerm
	fences   map[*process]*fence
	runs     map[*runFence]struct{}
	numbered uint64
}

// fence is the lease's entry for a fenced process, until the process is gone.
type fence struct {
	guard.Target
	since     time.Duration // leaseTerm.since at the time of its start
	stop      bool          // its stop is in progress or done
	stopSaved bool          // the next keeper would know of the stop
	killed    bool
	signal    unix.Signal   // its stop signal
	own       *launch.Child // the live main process, if it is the keeper's child
}

func (p *process) newFence(since time.Duration) *fence {
	t := guard.Target{Cgroup: p.cgroup(), Lock: p.lockPath(), Stat: p.last, Link: p.keeper.linkOf(p.key.member, p.start.Address)}
	if t.Cgroup == "" {
		t.Mark = guard.MarkOf(p.start.unpack().Env)
	}
	return &fence{since: since, signal: p.stopSignal(), Target: t}
}

// runFence is the lease's entry for a fenced Run.
type runFence struct {
	guard.Target        // zero if the Run is killed with its process
	name         string // its name for the guard
	since        time.Duration
	start        bool // part of a start: ends at the lapse, while other Runs end at the kill
	stopped      bool
	cancel       context.CancelCauseFunc // nil until bindRun
}

var errLapsed = fmt.Errorf("%w: the node's lease was not renewed in time", keeper.ErrNoLease)

// sleptSinceBoot is how long the host was suspended in this boot.
func sleptSinceBoot() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		panic("keeper: cannot read CLOCK_MONOTONIC: " + err.Error())
	}
	return boottime.Now() - time.Duration(ts.Nano())
}

// openLease reads the saved deadline. One that is unreadable or from another boot counts as expired.
func openLease(path, boot string, clock func() time.Duration, log *slog.Logger) (*lease, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	l := &lease{
		path: path, boot: boot, clock: clock, log: log, timer: os.NewFile(uintptr(fd), "timerfd"),
		fences: map[*process]*fence{}, runs: map[*runFence]struct{}{},
	}
	now := clock()
	l.began = now
	var w keeper.Lease
	switch err := readFirstLine(path, &w); {
	case errors.Is(err, os.ErrNotExist):
	case err != nil || w.Version < 1 || w.Version > firstVersion:
		log.Error("failed to read the saved lease, all fenced processes will be stopped", "err", err, "version", w.Version)
	case w.Boot == boot:
		if err := l.term.renew(now, w.Deadline, w.Length); err != nil {
			log.Error("the saved lease is invalid, all fenced processes will be stopped", "err", err)
		}
	}
	// Count lapses from now on: a lapse then comes after every adopted process and before every start by this keeper.
	l.term.since, l.term.dead, l.term.lapsed = now, 0, false
	l.term.advance(now)
	return l, nil
}

func (l *lease) close() {
	_ = l.timer.Close() // loop may have closed it already
	if l.guard != nil {
		l.guard.Close()
	}
}

// loop calls due whenever the lease lapses or expires, even if the host was suspended then, until ctx is canceled.
func (l *lease) loop(ctx context.Context, due func()) {
	defer context.AfterFunc(ctx, func() { _ = l.timer.Close() })() // closing twice is harmless
	var b [8]byte
	for l.arm(); ctx.Err() == nil; l.arm() {
		if _, err := l.timer.Read(b[:]); err != nil && ctx.Err() == nil {
			l.log.Error("failed to read the lease timer, polling every 250ms instead", "err", err)
			retry.Pause(ctx, time.Second/4)
		}
		due()
	}
}

// current returns the lease in the form of the socket and the file.
func (l *lease) current() keeper.Lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	return keeper.Lease{Version: firstVersion, Boot: l.boot, Deadline: l.term.deadline, Length: l.term.length}
}

// write saves the deadline for the next keeper. It does not sync, since a reboot ends all fenced processes anyway. It
// neither queues behind a write that hangs nor fails: an old deadline only makes the next keeper act too early.
func (l *lease) write() {
	if !l.writing.TryLock() {
		return
	}
	defer l.writing.Unlock()
	w := l.current()
	if err := writeInPlace(l.path, &w); err != nil {
		l.log.Error("failed to save the lease", "err", err)
	}
}

// join fences a process, if the lease holds. decided is when its start was decided; 0 = now.
func (l *lease) join(p *process, decided time.Duration) error {
	f := p.newFence(0)
	n := f.update(p)
	l.mu.Lock()
	err := l.holdsLocked(decided)
	if err == nil {
		f.since = l.term.since
		l.fences[p] = f
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	l.write()
	if err := l.updateGuard(n); err != nil {
		l.leave(p)
		return err
	}
	return nil
}

// adopt is join for a process that an earlier keeper has started, whether the lease holds or not.
func (l *lease) adopt(p *process) {
	l.enter(p, p.newFence(l.began))
}

// enter adds the fence of a process that already runs.
func (l *lease) enter(p *process, f *fence) {
	f.Escaped = p.keeper.escapes.saved[p.key.String()]
	n := f.update(p)
	l.mu.Lock()
	l.fences[p] = f
	l.mu.Unlock()
	l.updateGuardOrLog(n)
}

func (l *lease) holdsLocked(decided time.Duration) error {
	l.term.advance(l.clock())
	switch {
	case l.term.lapsed && l.term.deadline == 0:
		return fmt.Errorf("%w: supd has not sent this keeper a lease yet", keeper.ErrNoLease)
	case l.term.lapsed:
		return errLapsed
	case decided != 0 && decided < l.term.since:
		return fmt.Errorf("%w: the node's lease expired after the start was requested", keeper.ErrNoLease)
	}
	return nil
}

// leave undoes join. It reports whether the lease has killed the process.
func (l *lease) leave(p *process) (killed bool) {
	l.mu.Lock()
	f := l.fences[p]
	delete(l.fences, p)
	l.mu.Unlock()
	if f == nil {
		return false
	}
	l.updateGuardOrLog(guard.Update{Name: p.key.String()})
	return f.killed
}

// killed reports whether the lease has killed the process. That happens without the member's lock, so the process's own
// fields may not show it yet.
func (l *lease) killed(p *process) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	return f != nil && f.killed
}

// mayFork refuses a fork if the lease has lapsed since the process joined.
func (l *lease) mayFork(p *process) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	if f == nil {
		return nil
	}
	l.term.advance(l.clock())
	if f.since < l.term.since {
		return errLapsed
	}
	return nil
}

// setMain records the main process. It reports whether the kill was due before that, and so must be repeated.
func (l *lease) setMain(p *process) (late bool) {
	n, late := l.storeMain(p)
	if n.Target != nil {
		l.updateGuardOrLog(n)
	}
	return late
}

func (l *lease) storeMain(p *process) (n guard.Update, late bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	if f == nil || p.main == nil {
		return n, false
	}
	f.own, f.Stat, f.signal = p.main.own, p.main.stat, p.stopSignal()
	n = f.update(p)
	l.term.advance(l.clock())
	if f.since >= l.term.dead {
		return n, false
	}
	f.killed = false
	return n, true
}

// dueFor reports whether a process is due for the graceful stop, and whether for the kill.
func (l *lease) dueFor(p *process) (stop, kill bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	if f == nil {
		return false, false
	}
	l.term.advance(l.clock())
	return f.since < l.term.since, f.since < l.term.dead
}

// lastEnd returns a value that changes whenever the lease expires.
func (l *lease) lastEnd() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term.advance(l.clock())
	return l.term.dead
}

// markStopSaved records that the next keeper would know of the process's stop.
func (l *lease) markStopSaved(p *process) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.fences[p]; f != nil {
		f.stop, f.stopSaved = true, true
	}
}

// renew accepts a new deadline. After the lease has expired, it refuses until every fenced process is killed and its
// stop is saved, so that none of them is restarted.
func (l *lease) renew(w keeper.Lease) error {
	if w.Boot != l.boot {
		return keeper.Invalid("the lease is from a different boot of this host")
	}
	l.mu.Lock()
	l.term.advance(l.clock())
	for p, f := range l.fences {
		if f.since < l.term.dead && !(f.killed && f.stopSaved) {
			l.mu.Unlock()
			return fmt.Errorf("%w: the lease has expired and %s is being killed", keeper.ErrBusy, p.key.label())
		}
	}
	err := l.term.renew(l.clock(), w.Deadline, w.Length)
	l.publishLocked()
	fenced := len(l.fences) > 0
	l.mu.Unlock()
	if err == nil && fenced {
		l.write()
	}
	return err
}

// verdict lists the kills, stops and cancellations that are due.
type verdict struct {
	kill []toKill
	stop []*process
	runs []context.CancelCauseFunc
}

// toKill is a process to kill, as it is known without its member's lock.
type toKill struct {
	process *process
	fence
}

// judge returns what is due. It returns each action only once.
func (l *lease) judge() (v verdict) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term.advance(l.clock())
	for p, f := range l.fences {
		if f.since < l.term.dead && !f.killed {
			f.killed, f.stop = true, false
			v.kill = append(v.kill, toKill{p, *f})
		}
		if f.since < l.term.since && !f.stop {
			f.stop = true
			v.stop = append(v.stop, p)
		}
	}
	for r := range l.runs {
		if !r.stopped && l.endsLocked(r) {
			r.stopped = true
			if r.cancel != nil {
				v.runs = append(v.runs, r.cancel)
			}
		}
	}
	return v
}

// arm sets the timer to the next lapse or kill.
func (l *lease) arm() {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(l.term.next()))} // 0 disarms it
	raw, err := l.timer.SyscallConn()
	if err != nil {
		return // closed
	}
	var serr error
	err = raw.Control(func(fd uintptr) { serr = unix.TimerfdSettime(int(fd), unix.TFD_TIMER_ABSTIME, &at, nil) })
	if err == nil && serr != nil {
		panic("keeper: cannot set the lease timer: " + serr.Error())
	}
}

// joinRun fences a Run until leaveRun. t specifies where its processes will be.
func (l *lease) joinRun(run *keeper.Run, t guard.Target) (*runFence, error) {
	r := &runFence{start: run.Epoch != 0, Target: t}
	l.mu.Lock()
	if err := l.holdsLocked(run.Decided); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	r.since = l.term.since
	l.enterRunLocked(r)
	l.mu.Unlock()
	if err := l.guardRun(r); err != nil {
		l.leaveRun(r)
		return nil, err
	}
	return r, nil
}

func (l *lease) enterRunLocked(r *runFence) {
	l.numbered++
	r.name = "run " + strconv.FormatUint(l.numbered, 10)
	l.runs[r] = struct{}{}
}

// mayRun refuses a fork if the lease has ended the Run since it joined. r may be nil.
func (l *lease) mayRun(r *runFence) error {
	if r == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term.advance(l.clock())
	if l.endsLocked(r) {
		return errLapsed
	}
	return nil
}

func (l *lease) endsLocked(r *runFence) bool {
	return r.since < l.term.dead || (r.start && r.since < l.term.since)
}

// bindRun arranges for cancel to be called when the lease ends the Run. r may be nil.
func (l *lease) bindRun(r *runFence, cancel context.CancelCauseFunc) {
	if r == nil {
		return
	}
	l.mu.Lock()
	r.cancel = cancel
	stopped := r.stopped
	l.mu.Unlock()
	if stopped {
		cancel(errLapsed)
	}
}

func (l *lease) leaveRun(r *runFence) {
	if r == nil {
		return
	}
	l.mu.Lock()
	delete(l.runs, r)
	l.mu.Unlock()
	if r.needsGuard() {
		l.updateGuardOrLog(guard.Update{Name: r.name})
	}
}
