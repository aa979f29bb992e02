package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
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

// ownShutdown returns the member's OwnShutdown if that describes the exit, and otherwise nil.
func (p *process) ownShutdown(e keeper.Exit) *keeper.OwnShutdown {
	isUnitsServer := p.start.Unit != nil && p.start.Place <= 1
	wasRequested := p.status.State == keeper.Stopping || p.isAboutToBeStopped() || p.start.RestartingPID == p.last.PID
	if !isUnitsServer || wasRequested {
		return nil
	}

	var shutdown keeper.OwnShutdown
	text, err := os.ReadFile(keeper.OwnShutdownFile(p.keeper.files.dir, p.key.member))
	if err == nil {
		err = json.Unmarshal(text, &shutdown)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		p.keeper.log.Error("cannot read which exits stop the member's unit, so this one counts as a crash", "member", p.key.member, "err", err)
	}
	if err != nil || !shutdown.Matches(e, p.status.Notify.Stopping) {
		return nil
	}
	return &shutdown
}

// announcedShutdown returns the member's OwnShutdown if the server has sent STOPPING=1 of its own accord, and otherwise nil.
func (p *process) announcedShutdown() *keeper.OwnShutdown {
	return p.ownShutdown(keeper.Exit{Unknown: true})
}

// followAnnouncedShutdown stops the unit before the exit, as systemd does. A unit that requires an active one would not wait for it.
func (p *process) followAnnouncedShutdown() {
	if shutdown := p.announcedShutdown(); shutdown != nil {
		p.stopUnit(shutdown.StopUnit)
	}
}

// stopUnit runs the command on the host. It gets a cgroup of its own, because that of the process is being emptied.
func (p *process) stopUnit(command []string) {
	run := keeper.Run{Member: p.key.member, Process: p.key.process, Cgroup: "unit.stop"}
	run.Argv, run.Env = command, []string{"PATH=" + os.Getenv("PATH")}
	p.keeper.task(func() {
		if err := p.keeper.runOwn(p.keeper.quiescer.untilExit(), run); err != nil {
			p.keeper.log.Error("cannot stop the unit of a server that has shut down, so the unit stays active", "member", run.Member, "err", err)
		}
	})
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
