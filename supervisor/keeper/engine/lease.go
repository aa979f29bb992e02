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

// lease holds the node's lease and the processes and Runs that are fenced by it, which means that they may run only
// while it is valid. leaseTerm explains when a lease lapses and when it expires. The lease is independent of the
// members' locks, because a disk that hangs under one of those must not delay a kill.
type lease struct {
	path        string
	boot        string
	clock       func() time.Duration
	log         *slog.Logger
	timer       *os.File      // timerfd on CLOCK_BOOTTIME
	guard       *guard.Link   // nil: only this keeper enforces fencing
	keeperStart time.Duration // when the keeper started

	writing sync.Mutex // held while the file is written; a second writer skips its write

	mu       sync.Mutex // guards what follows. It may be taken under a member's lock; nothing is taken under it.
	term     leaseTerm
	fences   map[*process]*fence
	runs     map[*runFence]struct{}
	runCount uint64 // numbers the Runs, to name them for the guard
}

// fence is the lease's entry for a fenced process, until the process is gone.
type fence struct {
	guard.Target
	lapseAtJoin time.Duration // leaseTerm.lastLapse when the process joined; any later lapse stops it
	stopBegun   bool          // stopForLease has been scheduled or has run
	stopSaved   bool          // the stop is on disk, so the next keeper would not restart the process
	killIssued  bool          // takeDue has handed out the kill
	signal      unix.Signal   // the process's stop signal
	own         *launch.Child // the live main process, if it is the keeper's child
}

func (p *process) newFence(lapseAtJoin time.Duration) *fence {
	t := guard.Target{Cgroup: p.cgroup(), Lock: p.lockPath(), Stat: p.last, Link: p.keeper.linkOf(p.key.member, p.start.Address)}
	if t.Cgroup == "" {
		t.Mark = guard.MarkOf(p.start.unpack().Env)
	}
	return &fence{lapseAtJoin: lapseAtJoin, signal: p.stopSignal(), Target: t}
}

// runFence is the lease's entry for a fenced Run.
type runFence struct {
	guard.Target                         // zero if the Run is killed with its process
	name         string                  // the Run's name for the guard
	lapseAtJoin  time.Duration           // leaseTerm.lastLapse when the Run joined
	partOfStart  bool                    // the Run prepares a start, as an init step does; see mustEndLocked
	stopped      bool                    // takeDue has handed out the cancellation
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
	l.keeperStart = now

	var saved keeper.Lease
	switch err := readFirstLine(path, &saved); {
	case errors.Is(err, os.ErrNotExist):
	case err != nil || saved.Version < 1 || saved.Version > firstVersion:
		log.Error("failed to read the saved lease, all fenced processes will be stopped", "err", err, "version", saved.Version)
	case saved.Boot == boot:
		if err := l.term.renew(now, saved.Deadline, saved.Length); err != nil {
			log.Error("the saved lease is invalid, all fenced processes will be stopped", "err", err)
		}
	}

	// Forget the lapse that renew saw in the zero term, and count lapses from the keeper's start. Adopted processes
	// join at keeperStart. If the saved lease has already lapsed, advance records a lapse just after that, which stops
	// them. If it is still valid, they continue to run.
	l.term.lastLapse = now
	l.term.lastExpiredLapse = 0
	l.term.lapsed = false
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

// join fences a process, if checkValidLocked permits it. decided is when supd decided to start the process; 0 = now.
func (l *lease) join(p *process, decided time.Duration) error {
	f := p.newFence(0)
	update := f.update(p)

	l.mu.Lock()
	err := l.checkValidLocked(decided)
	if err == nil {
		f.lapseAtJoin = l.term.lastLapse
		l.fences[p] = f
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}

	// The next keeper and the guard must be able to fence the process before it is forked.
	l.write()
	if err := l.updateGuard(update); err != nil {
		l.leave(p)
		return err
	}
	return nil
}

// adopt is join for a process that an earlier keeper has started, whether or not the lease is valid.
func (l *lease) adopt(p *process) {
	l.enter(p, p.newFence(l.keeperStart))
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

// checkValidLocked returns ErrNoLease unless a fenced process or Run may start now. decided is when supd decided to
// start it; 0 = now.
func (l *lease) checkValidLocked(decided time.Duration) error {
	l.term.advance(l.clock())

	neverRenewed := l.term.deadline == 0
	// During a lapse the cluster may have moved the member, so an earlier decision is void even after a renewal. The
	// keeper's start counts as a lapse here, because this keeper cannot know of lapses before it.
	staleDecision := decided != 0 && l.term.lapsedSince(decided)
	switch {
	case l.term.lapsed && neverRenewed:
		return fmt.Errorf("%w: supd has not sent this keeper a lease yet", keeper.ErrNoLease)
	case l.term.lapsed:
		return errLapsed
	case staleDecision:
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
	return f.killIssued
}

// killed reports whether the lease has killed the process. That happens without the member's lock, so the process's own
// fields may not show it yet.
func (l *lease) killed(p *process) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	return f != nil && f.killIssued
}

// mayFork refuses a fork if the lease has lapsed since the process joined.
func (l *lease) mayFork(p *process) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	if f == nil {
		return nil // the process is not fenced
	}
	l.term.advance(l.clock())
	if l.term.lapsedSince(f.lapseAtJoin) {
		return errLapsed
	}
	return nil
}

// setMain records the main process after the fork. It reports whether the lease has expired since the process joined.
// The caller must then call leaseDue, because an earlier kill may have come before the fork and missed the child.
func (l *lease) setMain(p *process) (killAgain bool) {
	update, killAgain := l.storeMain(p)
	if update.Target != nil {
		l.updateGuardOrLog(update)
	}
	return killAgain
}

// storeMain is the part of setMain that runs under the lease's lock.
func (l *lease) storeMain(p *process) (update guard.Update, killAgain bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	if f == nil || p.main == nil {
		return update, false
	}

	f.own = p.main.own
	f.Stat = p.main.stat
	f.signal = p.stopSignal()
	update = f.update(p)

	l.term.advance(l.clock())
	if !l.term.expiredSince(f.lapseAtJoin) {
		return update, false
	}
	f.killIssued = false // makes takeDue hand out the kill again
	return update, true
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
	return l.term.lapsedSince(f.lapseAtJoin), l.term.expiredSince(f.lapseAtJoin)
}

// lastExpiry returns a value that changes whenever the lease expires.
func (l *lease) lastExpiry() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term.advance(l.clock())
	return l.term.lastExpiredLapse
}

// markStopSaved records that the next keeper would know of the process's stop.
func (l *lease) markStopSaved(p *process) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.fences[p]; f != nil {
		f.stopBegun = true
		f.stopSaved = true
	}
}

// renew accepts a new deadline. After the lease has expired, it refuses until every fenced process is killed and its
// stop is saved. Otherwise a keeper that starts after a crash would find a valid lease, and keep those processes
// running.
func (l *lease) renew(w keeper.Lease) error {
	if w.Boot != l.boot {
		return keeper.Invalid("the lease is from a different boot of this host")
	}

	l.mu.Lock()
	l.term.advance(l.clock())
	for p, f := range l.fences {
		fencingDone := f.killIssued && f.stopSaved
		if l.term.expiredSince(f.lapseAtJoin) && !fencingDone {
			l.mu.Unlock()
			return fmt.Errorf("%w: the lease has expired and %s is being killed", keeper.ErrBusy, p.key.label())
		}
	}
	err := l.term.renew(l.clock(), w.Deadline, w.Length)
	l.publishLocked()
	anyFenced := len(l.fences) > 0
	l.mu.Unlock()

	// The next keeper needs the deadline only to adopt fenced processes. join saves it when the first one starts.
	if err == nil && anyFenced {
		l.write()
	}
	return err
}

// dueActions lists the kills, stops and cancellations that are due.
type dueActions struct {
	kill []toKill
	stop []*process
	runs []context.CancelCauseFunc
}

// toKill is a process to kill, as it is known without its member's lock.
type toKill struct {
	process *process
	fence
}

// takeDue returns the actions that are due, and marks them as handed out so that the next call does not repeat them.
func (l *lease) takeDue() (due dueActions) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term.advance(l.clock())

	for p, f := range l.fences {
		if l.term.expiredSince(f.lapseAtJoin) && !f.killIssued {
			f.killIssued = true
			f.stopBegun = false // stopForLease must run again, to cut short a graceful stop that is in progress
			due.kill = append(due.kill, toKill{p, *f})
		}
		if l.term.lapsedSince(f.lapseAtJoin) && !f.stopBegun {
			f.stopBegun = true
			due.stop = append(due.stop, p)
		}
	}

	for r := range l.runs {
		if !r.stopped && l.mustEndLocked(r) {
			r.stopped = true
			if r.cancel != nil { // otherwise bindRun cancels the Run
				due.runs = append(due.runs, r.cancel)
			}
		}
	}
	return due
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
	r := &runFence{partOfStart: run.Epoch != 0, Target: t}

	l.mu.Lock()
	if err := l.checkValidLocked(run.Decided); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	r.lapseAtJoin = l.term.lastLapse
	l.enterRunLocked(r)
	l.mu.Unlock()

	if err := l.guardRun(r); err != nil {
		l.leaveRun(r)
		return nil, err
	}
	return r, nil
}

func (l *lease) enterRunLocked(r *runFence) {
	l.runCount++
	r.name = "run " + strconv.FormatUint(l.runCount, 10)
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
	if l.mustEndLocked(r) {
		return errLapsed
	}
	return nil
}

// mustEndLocked reports whether the lease ends the Run. A Run that is part of a start ends at the lapse, because that
// start can no longer happen. Any other Run, such as a preStop hook, may continue as long as its process: until the
// lease expires.
func (l *lease) mustEndLocked(r *runFence) bool {
	startIsVoid := r.partOfStart && l.term.lapsedSince(r.lapseAtJoin)
	return startIsVoid || l.term.expiredSince(r.lapseAtJoin)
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
