package agent

import (
	"context"
	"errors"
	"time"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/hooks"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/node/takeover"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// This file has the agent's part of systemctl stop and systemctl reload, for a member that was imported from a unit.

// do runs the step, unless that would start a member whose unit is stopped.
func (j job) do(ctx context.Context) outcome {
	if j.gates == "" {
		return j.run(ctx)
	}
	gate := takeover.GateOf(j.gates, j.key.Namespace, j.key.Name())

	switch do := j.step.Do; {
	case do == reconcile.DoPrepare, do == reconcile.DoHeldHooks, do == reconcile.DoStart:
		return j.passGate(ctx, gate)
	case do == reconcile.DoGiveUp && j.isBlamedOnHost():
		// If the gate is unreadable, the next start reports that.
		state, err := gate.Read()
		if wasStopped := state.Closed || state.ClosedAt.After(j.part.Member.Seen.StartedAt); err == nil && wasStopped && !state.IsHeld() {
			j.step.Why = spec.ReasonUnitStopped
		}
	}
	return j.run(ctx)
}

// isBlamedOnHost reports whether the epoch has ended with a stop that supd did not request.
func (j job) isBlamedOnHost() bool {
	return j.step.Why == spec.ReasonHostRebooted && j.part.Member != nil
}

func (j job) passGate(ctx context.Context, gate takeover.Gate) outcome {
	o := outcome{step: j.step, assigned: j.assigned}
	state, err := gate.Pass(func() { o = j.run(ctx) })
	switch {
	case state.IsHeld():
		o.err = failure.Newf(spec.ReasonUnitPending, "its unit has not started since the boot. On node %s, run: systemctl start %s",
			j.part.Member.Node, spec.ShellWord(state.Unit))
	case state.Closed:
		o.err = failure.Newf(spec.ReasonUnitStopped, "its unit is stopped. On node %s, run: systemctl start %s", j.part.Member.Node, spec.ShellWord(state.Unit))
	case err != nil:
		o.err = err
	}
	return o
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
