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
	v := k.lease.judge()
	if len(v.kill) > 0 {
		k.log.Warn("lease is expiring, killing fenced processes", "processes", len(v.kill))
		if err := k.killFenced(v.kill); err != nil {
			k.log.Error("failed to kill some fenced processes", "err", err)
		}
	}
	for _, cancel := range v.runs {
		cancel(errLapsed)
	}
	if len(v.stop) > 0 {
		k.log.Warn("lease was not renewed, stopping fenced processes", "processes", len(v.stop))
		for _, p := range v.stop {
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

// stopForLease stops a process whose lease has lapsed. The stop is saved in the exec record before the signal, so that a
// crash of the keeper cannot turn it into a restart. The record, which also survives a reboot, follows.
func (p *process) stopForLease() {
	stop, kill := p.keeper.lease.dueFor(p)
	if !stop || p.recordErr != nil {
		p.keeper.lease.markStopSaved(p)
		return
	}
	if p.status.Gone() {
		p.unfence()
		return
	}
	ours := p.want == wantRun
	if ours {
		p.want, p.restartAfterStop, p.status.Fenced = wantStop, false, true
		p.saveExecRecord()
	}
	p.keeper.lease.markStopSaved(p)
	switch {
	case kill:
		p.remakeCgroup = true
		p.beginStop(0, whyLapsed)
	case p.status.State != keeper.Stopping:
		p.keeper.log.Info("stopping", "member", p.key.member, "process", p.key.process, "epoch", p.start.Epoch,
			"pid", p.status.PID, "reason", whyLapsed)
		p.beginStop(p.start.StopTimeout, whyLapsed)
	case ours: // it was already stopping for a restart
		p.why = whyLapsed
		p.publish()
	}
	if ours {
		p.saveWant(wantStop)
	}
}

// unfence removes the process from the lease.
func (p *process) unfence() {
	if p.keeper.lease.leave(p) {
		p.remakeCgroup = true
	}
}

// adoptFence registers an adopted process with the lease, if it is fenced. If the lease has lapsed meanwhile, the
// process is marked to be stopped.
func (p *process) adoptFence() {
	if !p.start.Fence {
		return
	}
	p.keeper.lease.adopt(p)
	stop, kill := p.keeper.lease.dueFor(p)
	if kill {
		p.keeper.leaseDue()
	}
	if stop && p.want == wantRun {
		p.want, p.status.Fenced = wantStop, true
		p.saveExecRecord()
		p.saveWant(wantStop)
	}
	if stop {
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
	p.want, p.status.Fenced, p.why = wantStop, true, whyLapsed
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
