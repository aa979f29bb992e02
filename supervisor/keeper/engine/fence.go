package engine

import (
	"errors"

	"supd/supervisor/keeper"
	"supd/supervisor/keeper/guard"
)

// whyLapsed is the status message of a process that was stopped by fencing.
const whyLapsed = "the node's lease was not renewed in time"

// fencers limits how many members are stopped concurrently after a lapse, because each stop costs a disk write.
const fencers = 32

// renew is Client.Renew.
func (k *Keeper) renew(w keeper.Lease) error {
	err := k.lease.renew(w)
	k.leaseDue() // a renewal does not rescue processes whose lease had already lapsed
	k.lease.arm()
	return err
}

// leaseDue carries out the kills and stops that are due, kills first. It waits for no member's lock.
func (k *Keeper) leaseDue() {
	due := k.lease.takeDue()
	if len(due.kill) > 0 {
		k.log.Warn("lease is expiring, killing fenced processes", "processes", len(due.kill))
		if err := k.killFenced(due.kill); err != nil {
			k.log.Error("failed to kill some fenced processes", "err", err)
		}
	}

	for _, cancel := range due.runs {
		cancel(errLapsed)
	}

	// A stop needs its member's lock and writes to the disk, so each one runs in the background.
	if len(due.stop) > 0 {
		k.log.Warn("lease was not renewed, stopping fenced processes", "processes", len(due.stop))
		for _, p := range due.stop {
			k.task(func() {
				k.fencers <- struct{}{}
				defer func() { <-k.fencers }()
				p.member.mu.Lock()
				defer p.member.mu.Unlock()
				p.stopForLease()
			})
		}
	}
}

// stopForLease stops a process whose lease has lapsed. It runs at the lapse, and again when the lease expires.
func (p *process) stopForLease() {
	stopDue, killDue := p.keeper.lease.dueFor(p)
	// No keeper restarts a process with a damaged record, so there is no stop to save. killFenced still kills it.
	damaged := p.recordErr != nil
	if !stopDue || damaged {
		p.keeper.lease.markStopSaved(p)
		return
	}
	if p.status.Gone() {
		p.unfence()
		return
	}

	// Save the stop in the exec record before the signal, so that a crash of the keeper cannot turn it into a restart.
	// If the process was not meant to run anyway, its stop is already saved and does not count as fencing.
	wasMeantToRun := p.want == wantRun
	if wasMeantToRun {
		p.want = wantStop
		p.restartAfterStop = false
		p.status.Fenced = true
		p.saveExecRecord()
	}
	p.keeper.lease.markStopSaved(p)

	switch {
	case killDue:
		p.remakeCgroup = true
		p.beginStop(0, whyLapsed)
	case p.status.State != keeper.Stopping:
		p.keeper.log.Info("stopping", "member", p.key.member, "process", p.key.process, "epoch", p.start.Epoch,
			"pid", p.status.PID, "reason", whyLapsed)
		p.beginStop(p.start.StopTimeout, whyLapsed)
	case wasMeantToRun: // the process was already stopping for a restart, so only the reason changes
		p.why = whyLapsed
		p.publish()
	}

	// Unlike the exec record, the process's main record survives a reboot. It comes last,
	// because the signal must not wait for an fsync.
	if wasMeantToRun {
		p.saveWant(wantStop)
	}
}

// unfence removes the process from the lease.
func (p *process) unfence() {
	if killed := p.keeper.lease.leave(p); killed {
		p.remakeCgroup = true // see mustRemakeCgroup

		// stopForLease skips a process with a damaged record, so only this kill shows that it was fenced.
		if p.recordErr != nil {
			p.status.Fenced = true
		}
	}
}

// adoptFence registers an adopted process with the lease, if it is fenced. If the lease has lapsed meanwhile, the
// process is marked to be stopped.
func (p *process) adoptFence() {
	if !p.start.Fence {
		return
	}

	p.keeper.lease.adopt(p)
	stopDue, killDue := p.keeper.lease.dueFor(p)
	if killDue {
		p.keeper.leaseDue()
	}

	// Only save the stop here. The caller continues it, once it knows whether the main process is alive.
	if stopDue && p.want == wantRun {
		p.want = wantStop
		p.status.Fenced = true
		p.saveExecRecord()
		p.saveWant(wantStop)
	}
	if stopDue {
		p.keeper.lease.markStopSaved(p)
	}
	if p.status.Fenced {
		p.why = whyLapsed
	}
}

// resumeStop continues the stop of an adopted process.
func (p *process) resumeStop() {
	timeout, why := p.start.StopTimeout, ""
	if _, kill := p.keeper.lease.dueFor(p); kill {
		timeout = 0
	}
	if p.status.Fenced {
		why = whyLapsed
	}
	p.beginStop(timeout, why)
}

// finishFenced abandons a restart in place that the lease forbids. Nothing is left of the process by then.
func (p *process) finishFenced() {
	p.want = wantStop
	p.status.Fenced = true
	p.why = whyLapsed
	p.saveExecRecord()
	p.saveWant(wantStop)
	p.finish(keeper.Stopped)
}

// killFenced kills processes and their descendants. It takes no member's lock.
func (k *Keeper) killFenced(due []toKill) error {
	all := make([]guard.Target, 0, len(due))
	var errs []error
	for _, v := range due {
		v.process.grace.set(0)
		if v.own != nil && v.Cgroup == "" {
			errs = append(errs, k.launch.Reaper.KillGroup(v.own))
		}
		all = append(all, v.Target)
	}
	return errors.Join(append(errs, guard.Kill(all))...)
}
