package unitproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/sdnotify"
	"supd/supervisor/sys/systemctl"
)

// Proxy has the commands of one imported unit.
type Proxy struct {
	Unit
	Service string
	Type    ServerType
	Keeper  *keeper.Client
	// Report asks the daemon about the member.
	Report func(context.Context) Report
	// Halt ends the member's epoch, and returns when its processes have exited. It must work without the daemon and the keeper.
	// hasShutDown means that the server has just exited cleanly.
	Halt func(ctx context.Context, hasShutDown bool) error
	// Remount makes the old data paths show the member's volumes. The unit's ExecStartPost uses those paths.
	Remount func(context.Context) error
	// Journal receives the messages for the operator.
	Journal io.Writer
}

func (p Proxy) logf(format string, args ...any) { fmt.Fprintf(p.Journal, format+"\n", args...) }

// warn reports an error that must not end the proxy, because that would stop the server.
func (p Proxy) warn(err error) {
	if err != nil {
		p.logf("warning: %v", err)
	}
}

// Check is the unit's ExecCondition. It skips the start while supd keeps the member down, because drains and stops prepare
// the package upgrades and boots that start units, and those must succeed.
func (p Proxy) Check(ctx context.Context) (ending Ending) {
	p.warn(p.editAgenda(ctx, func(ctx context.Context, a *Agenda) error {
		if a.KeptDown == "" {
			return nil
		}
		p.logf("Member %s stays down, because %s.", p.Member, a.KeptDown)
		ending.Status = StatusRestart

		unit, err := stateOf(ctx, p.Service)
		return errors.Join(err, a.oweStart(ctx, unit), p.resetStartLimit(ctx))
	}))
	return ending
}

// resetStartLimit keeps a start that supd has held up from counting toward the unit's limit.
func (p Proxy) resetStartLimit(ctx context.Context) error {
	_, err := systemctl.Run(ctx, "reset-failed", p.Service)
	return err
}

// Run is the unit's main process. It returns when the server has exited, or cannot start.
func (p Proxy) Run(ctx context.Context) (Ending, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	untilStop := p.forwardSignals(ctx)

	limit, err := readStartLimit(ctx, p.Service)
	gate, gateErr := p.Gate.Read()
	p.warn(errors.Join(err, gateErr))
	shortRuns := min(gate.ShortRuns, limit.restarts) // an operator's start begins a new count
	if limit.isReached(shortRuns) {
		p.logf("Member %s stays down, because its server has exited %d times in a row, which is the unit's start limit.", p.Member, shortRuns)
		return Ending{Status: StatusFinal}, nil
	}

	r := run{serverType: p.Type, isRestart: limit.restarts > 0, since: time.Now(), patience: Patience}
	if phase, err := systemctl.Run(ctx, "show", "-P", "SystemState"); err == nil && (phase == "initializing" || phase == "starting") {
		r.patience = bootPatience
	}

	watch := &serverWatch{keeper: p.Keeper, member: p.qualifiedMember()}
	var told string
	for pause := time.Second; ; pause = r.pause(watch.server) {
		keeperErr := watch.await(untilStop, pause)
		if untilStop.Err() != nil {
			return p.stop(ctx, r, watch)
		}
		if r.openedAt.IsZero() && watch.version != 0 {
			if err := p.begin(ctx, &r, watch); err != nil {
				return Ending{}, err
			}
		}

		s := p.observe(untilStop, &r, watch.server)
		if keeperErr != nil {
			s.report.Why = keeperErr.Error()
		}
		if isSlow := r.phase == activating && s.now.Sub(r.since) > time.Second; isSlow && s.report.Why != "" && s.report.Why != told {
			told = s.report.Why
			p.logf("Waiting for member %s: %s", p.Member, told)
			p.notify("STATUS=Waiting for member " + p.Member + ": " + told)
		}

		if d := p.act(ctx, &r, s); d.action == end {
			p.logf("Member %s is down: %s. For its log, run: %s", p.Member, d.why, spec.WithNamespace("supctl logs "+p.Member, p.Namespace))
			err := p.closeGate(ctx, s.server)
			if limit.isShort(s.now.Sub(r.openedAt)) {
				p.warn(p.Gate.noteShortRuns(shortRuns + 1))
			}
			return d.ending, err
		}
	}
}

// pause returns how long the proxy may wait for news from the keeper, given the last news.
func (r run) pause(server keeper.Status) time.Duration {
	switch {
	case r.phase == activating:
		return min(max(50*time.Millisecond, time.Since(r.since)/10), time.Second)
	case r.phase == deactivating, hasExited(server):
		return 100 * time.Millisecond
	}
	return time.Minute
}

// begin takes over what an earlier run has left, and opens the gate. A restart after a crash continues the epoch, so that it
// needs no leader. Any other start begins a new one, which reads the environment files and checks the volumes again.
func (p Proxy) begin(ctx context.Context, r *run, watch *serverWatch) error {
	server := watch.server
	continuesEpoch := server.AwaitsUnit != "" && r.isRestart
	r.isInherited = continuesEpoch || server.State == keeper.Running // the latter as after an import
	r.hasServer = r.isInherited

	if !r.isInherited && (isLive(server) || hasExited(server)) {
		if err := p.Halt(ctx, false); err != nil {
			return err
		}
	}

	r.openedAt = time.Now()
	if r.isInherited {
		p.attach(ctx, r, server)
	}
	p.warn(watch.refresh(ctx))
	return p.Gate.Open(p.Service)
}

// attach makes the keeper leave the server's restarts to the unit, and restarts a server that has exited.
func (p Proxy) attach(ctx context.Context, r *run, server keeper.Status) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	r.earlierExit = server.LastExit.At
	p.warn(p.Keeper.Attach(ctx, server.Member, server.Process, p.Service))
}

func (p Proxy) observe(ctx context.Context, r *run, server keeper.Status) sight {
	r.hasServer = r.hasServer || server.PID != 0
	r.sawShutdown = r.sawShutdown || server.Notify.Stopping

	s := sight{server: server}
	if !r.openedAt.IsZero() { // the gate could otherwise have the failure of an earlier run
		gate, gateErr := p.Gate.Read()
		agenda, agendaErr := p.Agenda()
		p.warn(errors.Join(gateErr, agendaErr))
		s.gate, s.hasOwnPolicy = gate, agenda.HasOwnPolicy
	}

	// The daemon can be slow to answer, so the proxy asks it only if the keeper's facts decide nothing.
	s.now = time.Now()
	if r.phase == activating && !hasStarted(*r, s) && !hasExited(server) {
		s.report = p.Report(ctx)
	}
	return s
}

// act carries out the next decision, and returns it.
func (p Proxy) act(ctx context.Context, r *run, s sight) decision {
	d := decide(*r, s)
	switch d.action {
	case reportReady:
		r.phase, r.since = active, s.now
		p.warn(p.Remount(ctx))
		p.notify("READY=1\nSTATUS=supd runs the server as member " + p.Member)
		p.warn(p.editAgenda(ctx, func(ctx context.Context, a *Agenda) error { return a.startDependents(ctx) }))
	case reportStopping:
		r.phase, r.since = deactivating, s.now
		p.notify("STOPPING=1")
	case restartServer:
		p.attach(ctx, r, s.server)
	case giveUp:
		p.warn(p.editAgenda(ctx, func(ctx context.Context, a *Agenda) error { return a.noteDependents(ctx) }))
		p.warn(p.resetStartLimit(ctx))
		return decision{end, Ending{Status: StatusRestart}, s.report.Why + ". systemd keeps trying until you stop the unit"}
	case wait, end:
	}
	return d
}

func (p Proxy) notify(message string) { p.warn(sdnotify.FromEnv().Send(message)) }

func (p Proxy) closeGate(ctx context.Context, server keeper.Status) error {
	ctx, cancel := context.WithTimeout(ctx, Patience+server.StopTimeout)
	defer cancel()
	return p.Gate.Close(ctx, p.Service)
}

// stop answers systemctl stop. The proxy stops the server itself, because systemd skips the ExecStopPost of a masked unit.
func (p Proxy) stop(ctx context.Context, r run, watch *serverWatch) (Ending, error) {
	// This must precede the halt, during which supd may replace an operator's restart by its own stop, and then owes the start.
	p.warn(p.editAgenda(ctx, func(ctx context.Context, a *Agenda) error { return a.followStop(ctx) }))

	untilHalted, halted := context.WithCancelCause(ctx)
	go func(server keeper.Status) {
		p.warn(p.closeGate(ctx, server))
		halted(p.Halt(ctx, false))
	}(watch.server)

	// The agent drops the keeper's record soon after the exit, so the proxy must watch for the exit meanwhile.
	var ending Ending
	r.sawShutdown = true
	for untilHalted.Err() == nil {
		_ = watch.await(untilHalted, time.Minute) // Halt replaces a keeper that is down
		if exit := watch.server.LastExit; r.hasServer && exit.At.After(r.earlierExit) {
			ending = endingOf(r, exit)
		}
	}

	if err := context.Cause(untilHalted); !errors.Is(err, context.Canceled) {
		return ending, err
	}
	return ending, nil
}

// Finish is the unit's ExecStopPost. It makes sure that no server outlives the proxy, which a signal may have killed.
// systemd has not decided on a restart yet, so a server that has crashed keeps its epoch.
func (p Proxy) Finish(ctx context.Context) error {
	if p.isChangeover(ctx) {
		return nil
	}
	watch := &serverWatch{keeper: p.Keeper, member: p.qualifiedMember()}
	p.warn(p.closeGate(ctx, watch.server))
	keeperErr := watch.refresh(ctx)

	// systemctl kill cannot ask the proxy to pass SIGKILL on.
	if os.Getenv("EXIT_STATUS") == "KILL" && watch.server.PID != 0 {
		p.warn(p.signalServer(ctx, syscall.SIGKILL))
		for began := time.Now(); keeperErr == nil && isLive(watch.server) && !hasExited(watch.server) && time.Since(began) < Patience; {
			keeperErr = watch.await(ctx, time.Second)
		}
	}

	switch {
	case keeperErr == nil && watch.server.AwaitsUnit != "":
		return p.endCleanShutdown(ctx)
	case keeperErr == nil && !watch.hasProcesses:
		return nil
	}
	return p.Halt(ctx, false)
}

// isChangeover reports whether a oneshot unit of release 0.8.0 restarts to get its proxy, which takes the running server over.
func (p Proxy) isChangeover(ctx context.Context) bool {
	if gate, err := p.Gate.Read(); err != nil || gate.Closed || gate.HasProxy {
		return false
	}
	job, err := systemctl.JobOf(ctx, p.Service)
	p.warn(err)
	return job == "restart"
}

// endCleanShutdown ends the epoch of a server that has shut down and stays down. Its volumes then have their end mark before
// the unit is inactive, and so before a script copies them.
func (p Proxy) endCleanShutdown(ctx context.Context) error {
	if os.Getenv("SERVICE_RESULT") != "success" {
		return nil
	}
	restart, err := systemctl.Run(ctx, "show", "-P", "Restart", p.Service)
	if err != nil || restart == "always" || restart == "on-success" {
		return err
	}
	return p.Halt(ctx, true)
}
