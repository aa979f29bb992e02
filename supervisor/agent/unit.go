package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/hooks"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/node/unitproxy"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// This file has the agent's side of the protocol with imported units, which package unitproxy describes.

// do runs the step. If the member was imported from a unit, a start needs the unit's consent, and a stop goes through the unit.
func (j job) do(ctx context.Context) outcome {
	if j.units.GatesDir == "" {
		return j.run(ctx)
	}
	unit := j.units.Unit(j.key.Namespace, j.key.Name())

	switch do := j.step.Do; {
	case do == reconcile.DoPrepare, do == reconcile.DoHeldHooks, do == reconcile.DoStart:
		return j.passGate(ctx, unit)
	case do == reconcile.DoStop && j.isRequestedStop() && j.hasProxy(unit):
		return j.stopThroughUnit(ctx, unit)
	case do == reconcile.DoGiveUp && j.isRequestedStop() && !j.wasRunning && j.hasProxy(unit):
		j.warnAboutUnit(unit.NoteStop(ctx, j.stopCause()))
	case do == reconcile.DoGiveUp && j.isBlamedOnHost():
		// If the gate is unreadable, the next start reports that.
		state, err := unit.Gate.Read()
		if wasStopped := state.IsStopped() || state.ClosedAt.After(j.part.Member.Seen.StartedAt); err == nil && wasStopped {
			j.step.Why = spec.ReasonUnitStopped
		}
	}
	return j.run(ctx)
}

func (j job) hasProxy(unit unitproxy.Unit) bool {
	agenda, err := unit.Agenda()
	j.warnAboutUnit(err)
	return agenda.Service != ""
}

func (j job) warnAboutUnit(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		j.log.Warn("failed to stop an imported member through its unit, stopping it directly", "namespace", j.key.Namespace, "member", j.key.Name(), "err", err)
	}
}

// isRequestedStop is false for the stops that protect the data, as of a member that may be running elsewhere. Those must not wait
// for the unit's dependents.
func (j job) isRequestedStop() bool {
	m := j.part.Member
	return m != nil && m.Stopping() && j.step.Epoch == m.Epoch && !j.step.Kills()
}

func (j job) stopCause() unitproxy.StopCause {
	why := j.part.Member.Why
	switch {
	case slices.Contains([]state.StopReason{state.WhyRestart, state.WhyRequested, state.WhyDeleted}, why):
		return unitproxy.ByUser
	case why == state.WhyRollout:
		return unitproxy.ForRollout
	}
	return unitproxy.ForMaintenance
}

// stopThroughUnit does not count the time that the unit's dependents need toward the member's stop timeout.
func (j job) stopThroughUnit(ctx context.Context, unit unitproxy.Unit) (o outcome) {
	began := time.Now()
	j.warnAboutUnit(unit.Stop(ctx, j.stopCause(), func() {
		j.postponeStop(time.Since(began))
		o = j.run(ctx)
	}))
	return o
}

// isBlamedOnHost reports whether the epoch has ended with a stop that supd did not request.
func (j job) isBlamedOnHost() bool {
	return j.step.Why == spec.ReasonHostRebooted && j.part.Member != nil
}

// importedUnit returns the unit whose proxy stands for a process, or "".
func (j job) importedUnit(proc spec.Process) (string, error) {
	if j.units.GatesDir == "" || proc.Name != j.part.Template.Processes[0].Name {
		return "", nil
	}
	gate, err := j.units.Unit(j.key.Namespace, j.key.Name()).Gate.Read()
	if !gate.HasProxy {
		return "", err
	}
	return gate.Unit, nil
}

// gatePoll is how often a start that waits for its unit reads the gate.
const gatePoll = 200 * time.Millisecond

func (j job) passGate(ctx context.Context, unit unitproxy.Unit) outcome {
	o := outcome{step: j.step, assigned: j.assigned}
	gate, err := unit.Gate.Pass(ctx, func() unitproxy.Failure {
		o = j.run(ctx)
		fatal := j.unitFailure(ctx, o.err)
		o.isGateClosed = fatal != unitproxy.Failure{}
		return fatal
	})

	if gate.Closed {
		why, agendaErr := unit.WhyClosed(gate, j.part.Member.Node)
		o.err = errors.Join(failure.Newf(why.Reason, "%s", why.Message), agendaErr)
		o.isGateClosed = true
	} else if err != nil {
		o.err = errors.Join(o.err, err)
	}
	return o
}

// unitFailure returns the failure of a command that would also fail a unit under systemd. The agent must not retry such a start,
// because an operator may be repairing the data. After any other failure, the unit keeps waiting.
func (j job) unitFailure(ctx context.Context, err error) unitproxy.Failure {
	if err == nil || ctx.Err() != nil {
		return unitproxy.Failure{}
	}
	f := failure.Of(err)
	if !slices.Contains([]string{spec.ReasonInitFailed, spec.ReasonExecFailed, spec.ReasonUserUnknown}, f.Reason) {
		return unitproxy.Failure{}
	}
	return unitproxy.Failure{Reason: f.Reason, Message: j.renderer.Redactor.Apply(f.Message)}
}

// steerUnits makes the imported units follow the desired states of their members, until ctx ends. It is not part of the loop,
// because a unit outlasts its member's time on this node.
func (a *Agent) steerUnits(ctx context.Context) error {
	var lastProblem string
	for {
		changed := a.opts.Views.Changed()
		units, problem := a.tools.units.Units()
		pause := time.Second
		for _, unit := range units {
			if !a.lease.Fresh(a.opts.Views.View()).Caught {
				continue
			}
			isDeferred, err := unit.Steer(ctx, func() unitproxy.Desire { return a.desireFor(unit) })
			problem = errors.Join(problem, err)
			if isDeferred { // the member is down meanwhile
				pause = 50 * time.Millisecond
			}
		}
		if problem != nil && problem.Error() != lastProblem && ctx.Err() == nil {
			a.log.Warn("failed to start or stop an imported unit, will retry", "err", problem)
		}
		lastProblem = fmt.Sprint(problem)

		if len(units) == 0 {
			changed = nil
		}
		select {
		case <-changed:
		case <-time.After(pause):
		case <-ctx.Done():
		}
		if !retry.Pause(ctx, 10*time.Millisecond) {
			return nil
		}
	}
}

func (a *Agent) desireFor(unit unitproxy.Unit) unitproxy.Desire {
	v := a.opts.Views.View()
	m := v.MemberNamed(unit.Namespace, unit.Member)
	if m == nil || m.Node != a.opts.Node {
		return unitproxy.Desire{KeptDown: "it no longer belongs to this node", IsDown: true}
	}

	d := unitproxy.Desire{Runs: m.Desired == state.DesiredRun, IsDown: m.Down()}
	d.IsSteady = d.Runs && m.Seen.Epoch == m.Epoch && m.Seen.Steady
	if !d.Runs {
		d.KeptDown = whyKeptDown(v, m)
	}
	if set := v.Set(m.Namespace, m.Set); set != nil && len(set.Spec.Processes) > 0 {
		d.Policy = &set.Spec.Processes[0].Restart
	}
	return d
}

// whyKeptDown names the stop that lasts until an operator acts. It returns "" for any other, as in a rollout, which a start of
// the unit can wait for.
func whyKeptDown(v *state.View, m *state.Member) string {
	set := v.Set(m.Namespace, m.Set)
	switch {
	case m.Desired == state.DesiredGone && m.Why != state.WhyDeleted:
		return "it is being removed"
	case m.Stopped != nil, set != nil && set.Stopped != nil:
		return "a user has stopped it. It starts after supctl start"
	case v.DrainStops(m):
		return "its node is drained. It starts after supctl node uncordon"
	case m.Why == state.WhyShutdown:
		return "the cluster is shut down"
	}
	return ""
}

// inLoop is a result that only needs to run in the loop.
type inLoop func(*Agent, *runtime)

func (f inLoop) record(a *Agent, r *runtime, _ time.Time) { f(a, r) }

// Reload runs the onReload hook of a member's main process now. Unlike the reload of a set, it needs no leader, and delivers no files.
func (a *Agent) Reload(ctx context.Context, namespace, member string) error {
	k, err := a.localKey(namespace, member)
	if err != nil {
		return err
	}
	for {
		ended := make(chan error, 1)
		a.inbox.finished(k, inLoop(func(a *Agent, r *runtime) { a.beginReload(ctx, r, ended) }))
		select {
		case err = <-ended:
		case <-ctx.Done():
			return ctx.Err()
		}
		if !errors.Is(err, errHookRunning) || !retry.Pause(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

var errHookRunning = errors.New("cannot reload the member while another of its hooks is running")

// beginReload starts the hook of Reload, and sends its result to ended.
func (a *Agent) beginReload(ctx context.Context, r *runtime, ended chan<- error) {
	refuse := func(why string) {
		ended <- spec.Errorf(spec.CodeRefused, "cannot reload member %s: %s", r.key.Name(), why)
	}
	if r.part.Template == nil || r.prepared == nil {
		refuse("it is not running on this node, or supd has not reached the leader since its start")
		return
	}
	main := r.part.Template.Processes[0]
	_, hasHook := main.Hooks[spec.HookOnReload]

	switch p := r.procs[main.Name]; {
	case !hasHook:
		refuse("its main process has no onReload hook")
	case p == nil || !p.state.Started: // a signal could kill a program that has not set its handler yet
		refuse("its main process has not started")
	case r.calling != nil:
		ended <- errHookRunning
	default:
		call := hooks.Call{Hook: spec.HookOnReload, Process: main.Name, Exec: p.exec}
		a.beginCall(ctx, r, call, a.sets[setKey{r.key.Namespace, r.key.Set}].facts, func(end hookEnd) {
			switch status := end.results.Status(call.Hook, call.Process); {
			case end.err != nil:
				refuse(end.err.Error())
			case status.State != spec.HookSucceeded:
				refuse(status.Message)
			default:
				ended <- nil
			}
		})
	}
}
