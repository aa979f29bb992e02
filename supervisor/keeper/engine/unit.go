package engine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper"
)

func (p *process) signalsAll() bool { return p.start.Unit != nil && p.start.Unit.SignalAll }

// stopSignals returns the signals of a stop, in order. A suspended process handles the first only after SIGCONT.
func (p *process) stopSignals() []unix.Signal {
	if p.start.Unit == nil {
		return []unix.Signal{p.stopSignal()}
	}
	return []unix.Signal{p.stopSignal(), unix.SIGCONT}
}

// stopSurvivors decides when to kill the processes that have outlived an unprompted exit. Behind a unit's start script, one of
// them is the server, so they get a regular stop.
func (p *process) stopSurvivors(adopted bool) {
	p.killAt = time.Now()
	if p.signalsAll() {
		p.killAt = p.killAt.Add(p.start.StopTimeout)
		p.signalLeft(adopted)
	}
}

// attach is Client.Attach.
func (k *Keeper) attach(member, process, unit string) error {
	p, err := k.lockProcess(member, process)
	if err != nil {
		return err
	}
	defer p.member.mu.Unlock()
	if p.recordErr != nil || p.status.Gone() {
		return fmt.Errorf("%w: %s is not running", keeper.ErrNotFound, p.key.label())
	}

	if p.start.ImportedUnit != unit {
		p.start.ImportedUnit = unit
		p.saveWant(p.want)
	}
	if p.status.State == keeper.Backoff && !p.rerunsInit {
		p.unitAllowsRestart = true
		p.status.AwaitsUnit, p.status.NextStart = "", time.Now()
		p.clearLeftovers()
	}
	return nil
}

// awaitsUnit reports whether systemd has yet to decide on the restart of a process. If the keeper restarted the server of a
// failed unit, the server could start on a directory that an operator is repairing.
func (p *process) awaitsUnit() bool { return p.start.ImportedUnit != "" && !p.unitAllowsRestart }

// whyRestarted returns the Exit.Why of a process that has just exited, or "" if supd has not asked for a restart.
func (p *process) whyRestarted() string {
	switch {
	case p.restartAfterStop:
		return p.why
	case p.start.RestartingPID == p.last.PID:
		return "its preStop hook has ended it for a restart"
	}
	return ""
}

// rerunInit prepares a restart in place like a start, and then carries it out. The keeper does this itself, so that a service
// recovers without supd or a quorum. The process stays in Backoff meanwhile, and a stop kills the running step as a leftover.
func (p *process) rerunInit() {
	p.cancelTimers()
	if err := p.emptyScratch(); err != nil {
		p.retryRestart(err)
		return
	}

	ctx, cancel := context.WithCancel(p.keeper.quiescer.untilExit())
	p.rerunsInit = true
	p.unwatch = func() {
		cancel()
		p.rerunsInit = false
	}
	p.trouble = "running the init steps"
	p.publish()
	p.saveExecRecord()

	seq, start := p.seq, p.start.Start
	p.keeper.task(func() { // blocks upgrades, as a preStop hook does
		err := p.keeper.runInit(ctx, start)
		p.locked(seq, func() {
			p.cancelTimers()
			p.trouble = ""
			if err != nil {
				p.retryRestart(err)
			} else if p.admitRestart() {
				p.respawn()
			}
		})
	})
}

// emptyScratch keeps the directories themselves, with their owners and modes.
func (p *process) emptyScratch() error {
	// If another keeper has taken over, the member may be running again.
	if err := p.keeper.mustOwnDir(); err != nil {
		return err
	}
	for _, dir := range p.start.Unit.Scratch {
		entries, err := os.ReadDir(dir)
		for _, entry := range entries {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
		}
		if err != nil {
			return fmt.Errorf("cannot empty a scratch directory: %w", err)
		}
	}
	return nil
}

func (k *Keeper) runInit(ctx context.Context, start keeper.Start) error {
	for _, step := range start.Unit.Init {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		step.Fence = start.Fence // an update may have set it
		if err := k.runOwn(ctx, step.Run); err != nil {
			return fmt.Errorf("init step %s failed: %w", step.Name, err)
		}
	}
	return nil
}
