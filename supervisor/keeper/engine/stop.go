package engine

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/cgroup"
	"supd/supervisor/keeper/proc"
	"supd/supervisor/sys/stoptime"
)

// shortenStop moves the kill of a stop in progress to timeout from now, if that is sooner. It reports whether it did.
func (p *process) shortenStop(timeout time.Duration) bool {
	timeline := stoptime.Of(time.Now(), timeout, 0)
	stopping := p.status.State == keeper.Stopping && p.want == wantStop && p.main != nil
	if !stopping || !timeline.KillAt.Before(p.killAt) {
		return false
	}
	p.killAt, p.killMax = timeline.KillAt, timeline.KillMax
	p.later(timeout, p.killDue)
	return true
}

// stopProcess is Client.Stop, or Client.Halt.
func (k *Keeper) stopProcess(member, process string, hook bool, limit time.Duration) error {
	if limit < 0 {
		return keeper.Invalid("the timeout must not be negative")
	}
	p, err := k.lockProcess(member, process)
	if err != nil {
		return err
	}
	defer p.member.mu.Unlock()

	if p.recordErr != nil {
		return p.stopDamaged()
	}
	if p.status.Gone() {
		return nil
	}

	// Save the stop before sending the signal, so that a crash cannot turn it into a restart.
	stopping := p.status.State == keeper.Stopping
	if p.want == wantRun {
		p.saveStop()
	}
	p.restartAfterStop = false
	if stopping {
		return nil
	}

	p.keeper.log.Info("stopping", "member", member, "process", process, "epoch", p.start.Epoch, "pid", p.status.PID)
	timeout := p.start.StopTimeout
	if limit > 0 {
		timeout = min(timeout, limit)
	}
	canRunHook := p.start.PreStop != nil && p.status.State == keeper.Running && p.main != nil
	if hook && canRunHook && timeout > 0 {
		p.beginStopWithHook(timeout)
		return nil
	}
	p.beginStop(timeout, "")
	return nil
}

// damagedStopTimeout is the stop timeout of a process whose record cannot be read.
const damagedStopTimeout = 30 * time.Second

// stopDamaged stops a process whose record cannot be read; gracefully if its main process is known.
func (p *process) stopDamaged() error {
	if p.status.State == keeper.Stopping || p.status.State == keeper.Stopped {
		return nil
	}
	if p.main != nil {
		p.keeper.log.Info("stopping a process whose record is unreadable", "member", p.key.member, "process", p.key.process, "pid", p.status.PID)
		p.beginStop(damagedStopTimeout, "")
		return nil
	}
	dir := p.cgroup()
	if dir == "" {
		return fmt.Errorf("%w: cannot read the record of %s (%v). Stop its processes manually", keeper.ErrInternal, p.key.label(), p.recordErr)
	}
	p.remakeCgroup = true
	if err := cgroup.Kill(dir); err != nil {
		return err
	}
	return cgroup.WaitEmpty(dir)
}

// restartProcess is Client.Restart.
func (k *Keeper) restartProcess(member, process string, timeout time.Duration, reason string) error {
	if timeout < 0 {
		return keeper.Invalid("the timeout must not be negative")
	}
	p, err := k.lockProcess(member, process)
	if err != nil {
		return err
	}
	defer p.member.mu.Unlock()
	switch {
	case p.recordErr != nil || p.status.Gone():
		return fmt.Errorf("%w: %s is not running", keeper.ErrNotFound, p.key.label())
	case p.status.State == keeper.Stopping && !p.restartAfterStop:
		return fmt.Errorf("%w: %s is being stopped", keeper.ErrBusy, p.key.label())
	case p.status.Held:
		p.resume()
		return nil
	case reason == "": // supd repeats the end of a hold until it sees the new table, which must not count as a crash
		return nil
	case p.status.State != keeper.Running:
		return nil
	}

	// A server fails its probes during a slow shutdown, and the script that waits for it expects it to stay down. Without a
	// reason, its unit takes the exit for the server's own.
	if isOwnShutdown := p.status.Notify.Stopping && p.start.RestartingPID != p.last.PID; isOwnShutdown && p.start.ImportedUnit != "" {
		reason = ""
	}

	p.keeper.log.Info("restarting", "member", member, "process", process, "epoch", p.start.Epoch, "pid", p.status.PID,
		"reason", reason)
	p.restartAfterStop = true
	p.beginStop(timeout, reason)
	return nil
}

// beginStop begins the stop of a process that is not gone.
func (p *process) beginStop(timeout time.Duration, why string) {
	p.cancelTimers()
	p.poll = 0
	p.become(keeper.Stopping)
	p.status.NextStart = time.Time{}
	p.status.Held, p.status.AwaitsUnit = false, ""
	p.why = why
	p.trouble = ""

	timeline := stoptime.Of(time.Now(), timeout, 0)
	p.killAt, p.killMax = timeline.KillAt, timeline.KillMax
	if p.main == nil { // the leftovers of a dead main process get no grace period
		p.killAt = time.Now()
		p.clearLeftovers()
		return
	}
	if timeout == 0 {
		p.killAll()
		return
	}

	p.grace.set(p.stopSignal())
	p.sendStopSignal()
	p.later(timeout, p.killDue)
	p.publish()
	p.saveExecRecord()
}

// sendStopSignal asks the live main process to exit.
func (p *process) sendStopSignal() {
	// The list comes first, so that the commands which a script runs in response to the signal do not get it.
	var others leftBehind
	var err error
	if p.signalsAll() {
		others, err = p.leftovers()
	}

	p.signalled = []int{p.main.stat.PID}
	for _, sig := range p.stopSignals() {
		err = errors.Join(err, p.keeper.signal(p.main, sig))
	}
	if err := errors.Join(err, p.signalOnce(others.procs)); err != nil {
		p.trouble = fmt.Sprintf("cannot signal process %d: %v", p.main.stat.PID, err)
	}
}

// signalOnce sends the stop signal to the processes that have not had it. A second one makes some servers exit without saving.
func (p *process) signalOnce(procs []proc.Stat) (err error) {
	for _, s := range procs {
		if slices.Contains(p.signalled, s.PID) {
			continue
		}
		p.signalled = append(p.signalled, s.PID)
		for _, sig := range p.stopSignals() {
			err = errors.Join(err, proc.Signal(s, sig))
		}
	}
	return err
}

// killDue kills a process at the end of its stop timeout, unless the program has extended that.
func (p *process) killDue() {
	if left := time.Until(p.killAt); left > 0 {
		p.later(left, p.killDue)
		return
	}
	p.killAll()
}

// killAll kills a process and its descendants, whether or not the main process is alive.
func (p *process) killAll() {
	p.grace.set(0)
	if p.main == nil {
		p.clearLeftovers()
		return
	}
	p.keeper.log.Warn("killing a process that did not stop in time", "member", p.key.member, "process", p.key.process,
		"epoch", p.start.Epoch, "pid", p.main.stat.PID)
	if err := p.killMain(); err != nil {
		p.trouble = fmt.Sprintf("cannot kill process %d: %v", p.main.stat.PID, err)
	}
	p.publish()
	p.saveExecRecord()
	p.later(leftoverPollFallback, p.killAll) // repeat until the exit is reported
}

// killMain kills the live main process and its descendants.
func (p *process) killMain() error {
	if dir := p.cgroup(); dir != "" {
		p.remakeCgroup = true
		err := cgroup.Kill(dir)
		if p.main.own == nil && !p.keeper.cgroups.Contains(dir, p.main.stat.PID) { // moved out, or started without cgroups
			return errors.Join(err, p.killAdopted())
		}
		return errors.Join(err, p.keeper.signal(p.main, unix.SIGKILL))
	}
	if p.main.own != nil {
		return p.keeper.launch.Reaper.KillGroup(p.main.own)
	}
	return p.killAdopted()
}

// killAdopted kills an adopted main process and its group. It lists the group first: if the leader still lives
// afterwards, the group id was not reused.
func (p *process) killAdopted() error {
	group, err := proc.Group(p.main.stat.PID)
	if err == nil && !p.keeper.hasExited(p.main) {
		for _, s := range group {
			err = errors.Join(err, proc.Signal(s, unix.SIGKILL))
		}
	}
	return errors.Join(err, p.keeper.signal(p.main, unix.SIGKILL))
}
