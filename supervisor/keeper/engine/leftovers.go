package engine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
)

// How often clearLeftovers checks for leftovers. Without events from the kernel, the pause doubles from first to last.
const (
	leftoverPollFirst    = 2 * time.Millisecond
	leftoverPollLast     = 250 * time.Millisecond
	leftoverPollFallback = time.Second // with events: in case one is missed
)

// leftBehind describes what remains of a process after its main process has died.
type leftBehind struct {
	cgroup bool        // its cgroup is not empty
	procs  []proc.Stat // certainly the process's own
	locked bool        // the lock is held; if procs is empty, by an invisible process
	maybe  []proc.Stat // same group id, but perhaps unrelated: never signalled
}

func (l leftBehind) none() bool {
	return !l.cgroup && len(l.procs) == 0 && len(l.maybe) == 0 && !l.locked
}

// mayBeMomentary reports whether the keeper itself may have caused the leftovers, so that they are not worth a message
// yet. poll is the pause that preceded this check.
func (l leftBehind) mayBeMomentary(poll time.Duration) bool {
	// At the first check, a cgroup with only Runs in it probably holds a probe that was just killed.
	onlyRuns := l.cgroup && len(l.procs) == 0 && poll <= 0

	// A child that was forked for another member has a copy of each lock that the keeper had open then. The kernel closes
	// those copies at the end of the child's exec, which is after the fork has returned.
	onlyLock := l.locked && len(l.procs) == 0 && poll < leftoverPollLast

	return onlyRuns || onlyLock
}

func (l leftBehind) String() string {
	switch {
	case len(l.procs) > 0:
		return "leftover processes are still running (" + proc.List(l.procs) + ")"
	case l.cgroup:
		return "the cgroup of the process is not empty"
	case len(l.maybe) > 0:
		return "processes that may belong to the member's process group are still running (" + proc.List(l.maybe) + ")"
	case l.locked:
		return "the lock file is held by a process that is not visible to the keeper"
	}
	return "no processes remain"
}

// leftovers finds what is left of the process.
func (p *process) leftovers() (leftBehind, error) {
	if dir := p.cgroup(); dir != "" {
		full, err := cgroup.Populated(dir)
		if err != nil {
			return leftBehind{cgroup: full}, err
		}
		if full {
			procs, err := cgroup.Procs(dir)
			return leftBehind{cgroup: true, procs: procs}, err
		}
		if procs, err := p.lastAlive(); err != nil || len(procs) > 0 {
			return leftBehind{procs: procs}, err
		}
		if procs, err := p.strays(); err != nil || len(procs) > 0 {
			return leftBehind{procs: procs}, err
		}
	} else if l, err := p.groupLeftovers(); err != nil || !l.none() {
		return l, err
	} else if procs, err := p.escaped(); err != nil || len(procs) > 0 {
		return leftBehind{procs: procs}, err
	}

	// A process that none of those checks found may still hold the lock.
	free, err := lockFree(p.lockPath())
	if err != nil || free {
		return leftBehind{}, err
	}
	procs, err := proc.LockHolders(p.lockPath())
	return leftBehind{procs: procs, locked: true}, err
}

// groupLeftovers looks for processes of the dead main process's group or session.
func (p *process) groupLeftovers() (leftBehind, error) {
	pgid := p.last.PID
	if pgid == 0 || errors.Is(unix.Kill(-pgid, 0), unix.ESRCH) {
		return leftBehind{}, nil
	}
	if s, err := proc.Read(pgid); err == nil && s.Ticks != p.last.Ticks {
		return leftBehind{}, nil // the pid was reused, so the whole group had gone
	}

	procs, err := proc.Group(pgid)
	if err != nil {
		return leftBehind{}, err
	}
	var l leftBehind
	lock, err := proc.FileIDAt(p.lockPath())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return leftBehind{}, err
	}

	for _, s := range procs {
		switch {
		case s.Ticks < p.last.Ticks: // older than the main process, so not its descendant
		case p.lastOwn, proc.HoldsLock(s.PID, lock), proc.HoldsDeletedLock(s.PID, p.lockPath()):
			l.procs = append(l.procs, s)
		default:
			l.maybe = append(l.maybe, s)
		}
	}
	return l, nil
}

// kill kills the leftovers that certainly belong to the process.
func (p *process) kill(l leftBehind) error {
	if l.cgroup {
		p.remakeCgroup = true
		return cgroup.Kill(p.cgroup())
	}
	var err error
	for _, s := range l.procs {
		err = errors.Join(err, proc.Signal(s, unix.SIGKILL))
	}
	return err
}

// clearLeftovers runs after the main process has died. It kills the leftovers that may be killed, waits until none
// remain, and then moves on to Stopped, Failed or the next start. Instead of blocking, it reschedules itself.
func (p *process) clearLeftovers() {
	p.cancelLeftoverWaits()
	l, err := p.leftovers()
	if err == nil && l.none() {
		p.leftoversGone()
		return
	}

	if err == nil {
		err = p.clear(l)
	}
	if err != nil {
		p.trouble = err.Error()
	} else if !l.mayBeMomentary(p.poll) {
		p.trouble = l.String()
	}
	p.publish()
	p.saveExecRecord()
	p.await(l)
}

// clear kills the leftovers. While a stop's timeout is still running, it kills only the aux cgroups.
func (p *process) clear(l leftBehind) error {
	if p.status.State == keeper.Stopping && time.Now().Before(p.killAt) {
		if l.cgroup {
			return cgroup.Kill(filepath.Join(p.cgroup(), "aux"))
		}
		return nil
	}

	// A shell that has started a server exits at the stop signal. The kill of that server must be reported like the shell's own.
	hadTimeout := p.status.State == keeper.Stopping && p.want == wantStop && slices.Contains(p.signalled, p.last.PID)
	if hadTimeout && len(l.procs) > 0 && !p.status.Fenced && p.start.StopTimeout > 0 {
		p.status.LastExit.Late = true
	}
	return p.kill(l)
}

// cancelLeftoverWaits cancels the waits of an earlier clearLeftovers, and keeps its polling interval.
func (p *process) cancelLeftoverWaits() {
	poll := p.poll
	p.cancelTimers()
	p.poll = poll
}

// await calls clearLeftovers again when something has changed. Only leftovers in the cgroup cause an event when they exit.
func (p *process) await(l leftBehind) {
	p.poll = min(max(2*p.poll, leftoverPollFirst), leftoverPollLast)
	wait := p.poll
	p.keeper.setAwaitsLeftovers(p, true)
	if l.cgroup && p.watchCgroup(p.cgroup()) {
		wait = leftoverPollFallback
	}
	if left := time.Until(p.killAt); p.status.State == keeper.Stopping && left > 0 {
		wait = min(wait, left)
	}
	p.later(wait, p.clearLeftovers)
}

// watchCgroup arranges for clearLeftovers to be called when the cgroup becomes empty. It reports whether it could.
func (p *process) watchCgroup(dir string) bool {
	fd, err := unix.Open(filepath.Join(dir, "cgroup.events"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	var b [256]byte
	if _, err := unix.Pread(fd, b[:], 0); err != nil { // changes are reported from this read on
		unix.Close(fd)
		return false
	}

	seq := p.seq
	cancel, err := p.keeper.watch.add(fd, unix.EPOLLPRI, func() { p.locked(seq, p.clearLeftovers) })
	if err != nil {
		unix.Close(fd)
		return false
	}
	p.unwatch = func() { cancel(); unix.Close(fd) }

	// The cgroup may have become empty before the read above.
	full, err := cgroup.Populated(dir)
	if err != nil || !full {
		p.later(0, p.clearLeftovers)
	}
	return true
}

// leftoversGone moves to the next state once nothing is left.
func (p *process) leftoversGone() {
	p.poll, p.trouble = 0, ""
	p.dropAdoptedCgroup()
	switch {
	case p.want == wantStop:
		p.finish(keeper.Stopped)
	case p.want == wantFail:
		p.finish(keeper.Failed)
	case p.status.State == keeper.Stopping && p.restartAfterStop:
		p.restartAfterStop = false
		p.beginBackoff(time.Since(p.status.StartedAt), p.why)
		p.pauseOrStart()
	default:
		p.pauseOrStart()
	}
}

// pauseOrStart starts the process if its pause is over.
func (p *process) pauseOrStart() {
	if p.awaitsUnit() {
		p.status.AwaitsUnit = p.start.ImportedUnit
	}
	if p.status.Held || p.awaitsUnit() {
		p.publish()
		p.saveExecRecord()
		return
	}
	wait := time.Until(p.status.NextStart)
	if p.streak.pause == 0 || wait <= 0 {
		p.restart()
		return
	}
	p.publish()
	p.saveExecRecord()
	p.later(wait, p.restart)
}

// restart starts the process in place, from its record.
func (p *process) restart() {
	switch {
	case !p.admitRestart():
	case p.start.Unit != nil:
		p.rerunInit()
	default:
		p.respawn()
	}
}

// admitRestart reports whether the process may restart. If not, it holds or stops the process.
func (p *process) admitRestart() bool {
	suspended := p.status.State == keeper.Backoff && sleptSinceBoot()-p.slept > time.Second
	if suspended { // the cluster may have moved the member meanwhile
		p.hold("the host was suspended while the process was waiting to restart")
		p.pauseOrStart()
		return false
	}
	if err := p.member.mayStart(p.start.Epoch); err != nil {
		p.saveWant(wantStop)
		p.why = err.Error()
		p.finish(keeper.Stopped)
		return false
	}
	return true
}

// respawn ends a Backoff with a new execution.
func (p *process) respawn() {
	lock, err := p.prepareStart()
	if err == nil {
		p.status.Restarts++
		p.become(keeper.Starting)
		ex := p.spawn(p.start.unpack().Exec, lock)
		if ex == nil {
			p.keeper.log.Info("restarted in place", "member", p.key.member, "process", p.key.process,
				"epoch", p.start.Epoch, "pid", p.status.PID, "restarts", p.status.Restarts)
			return
		}
		p.status.Restarts--
		err = ex
	}
	p.retryRestart(err)
}

// retryRestart schedules the next attempt after a failed restart, unless the lease has lapsed.
func (p *process) retryRestart(err error) {
	if errors.Is(err, keeper.ErrNoLease) {
		p.finishFenced()
		return
	}
	if errors.Is(err, keeper.ErrLocked) || errors.Is(err, keeper.ErrBusy) {
		p.cancelTimers()
		p.trouble = fmt.Sprintf("cannot restart yet: %v", err)
		p.publish()
		p.saveExecRecord()
		p.poll = min(max(2*p.poll, leftoverPollFirst), leftoverPollLast)
		p.later(p.poll, p.clearLeftovers) // kills the process's leftovers, and retries
		return
	}
	p.beginBackoff(0, err.Error())
	p.publish()
	p.saveExecRecord()
	p.later(p.streak.pause, p.clearLeftovers)
}

// prepareStart verifies that the process is not running: its cgroup (or process group) must be empty and its lock free.
// It sets up the cgroup and its limits, and returns the acquired lock.
func (p *process) prepareStart() (int, error) {
	if err := p.keeper.mustOwnDir(); err != nil {
		return -1, err
	}

	dir := p.cgroup()
	if dir == "" {
		if err := p.keeper.refuseLimits(p.start.Limits); err != nil {
			return -1, &keeper.ErrExec{Step: "limits", Err: err}
		}
		l, err := p.groupLeftovers()
		if err != nil {
			return -1, err
		}
		if !l.none() {
			return -1, fmt.Errorf("%w: %s: %s", keeper.ErrBusy, p.key.label(), l)
		}
		return takeOrphanedLock(p.lockPath())
	}

	full, err := cgroup.Populated(dir)
	if err == nil && full {
		err = p.emptyAux(dir)
	}
	if err != nil {
		return -1, err
	}

	procs, err := p.lastAlive()
	if err != nil {
		return -1, err
	}
	if len(procs) > 0 {
		return -1, fmt.Errorf("%w: %s is still running outside its cgroup (%s)", keeper.ErrBusy, p.key.label(), proc.List(procs))
	}

	if err := p.freshCgroup(dir); err != nil {
		return -1, &keeper.ErrExec{Step: "cgroup", Err: err}
	}
	if err := cgroup.MustNotBeFrozen(dir); err != nil {
		p.dropCgroup()
		return -1, fmt.Errorf("%w: %s: %w", keeper.ErrBusy, p.key.label(), err)
	}
	if err := p.keeper.cgroups.Limit(dir, p.start.Limits); err != nil {
		p.dropCgroup()
		return -1, &keeper.ErrExec{Step: "limits", Err: err}
	}
	return takeLock(p.lockPath())
}

// freshCgroup prepares the empty cgroup for a start.
func (p *process) freshCgroup(dir string) error {
	if p.mustRemakeCgroup(dir) {
		if err := cgroup.Remove(dir); err != nil {
			return err
		}
	}
	if err := cgroup.Make(dir); err != nil {
		return err
	}
	p.remakeCgroup = false
	return nil
}

// mustRemakeCgroup reports whether the empty cgroup is unfit for another execution.
func (p *process) mustRemakeCgroup(dir string) bool {
	switch {
	case p.remakeCgroup || p.keeper.lease.killed(p):
		// Once a cgroup was killed, Linux (seen with 6.18) kills every process forked directly into it, mistaking the
		// fork for one that raced with the kill.
		return true
	case cgroup.ReadMemoryEvents(dir).Kills > 0: // these OOM kills must not be blamed on the next execution
		return true
	case cgroup.MustNotBeFrozen(dir) != nil:
		return true
	}
	// The cgroup may still have the limits of an init step whose keeper died.
	return cgroup.HasOtherLimit(dir, p.start.Limits)
}

// emptyAux kills the process's Runs and sessions. It fails with ErrBusy if the process itself runs.
func (p *process) emptyAux(dir string) error {
	procs, err := cgroup.Procs(dir)
	if err != nil {
		return err
	}
	if len(procs) > 0 {
		return fmt.Errorf("%w: the cgroup of %s still contains %s", keeper.ErrBusy, p.key.label(), proc.List(procs))
	}
	if err := cgroup.Kill(filepath.Join(dir, "aux")); err != nil {
		return err
	}
	return cgroup.WaitEmpty(dir)
}
