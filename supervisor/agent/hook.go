package agent

import (
	"context"
	"errors"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/hooks"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// A member's hooks run one at a time, concurrently with its steps, so that a long hook delays neither a file refresh nor
// the restart of another process. The exception is preStop, which is part of the stop step.

// calling is the hook in progress.
type calling struct {
	hooks.Call
	cancel context.CancelFunc
}

// nextCall returns the member's next due hook, if any.
func (r *runtime) nextCall(now time.Time) (hooks.Call, bool) {
	m, t := r.part.Member, r.part.Template
	if m == nil || t == nil || m.Desired != state.DesiredRun {
		return hooks.Call{}, false
	}
	epochPrepared := r.prepared != nil && r.prepared.epoch == m.Epoch
	if !epochPrepared || now.Before(r.callRetry) {
		return hooks.Call{}, false
	}

	for _, proc := range t.Processes {
		p := r.procs[proc.Name]
		if p != nil && p.wantsPost() {
			return hooks.Call{Hook: spec.AfterExec.Hook(), Process: proc.Name, Exec: p.exec}, true
		}
	}
	if c, ok := r.requestedCall(m, t); ok {
		return c, true
	}
	if c, ok := r.certificateCall(now); ok {
		return c, true
	}
	if c, ok := r.reloadCall(now); ok {
		return c, true
	}
	return r.peersCall(t, now)
}

// acceptsHook reports whether a running process has come far enough in its start for a hook. If not, it schedules another visit.
func (r *runtime) acceptsHook(process, hook string, now time.Time) bool {
	p := r.procs[process]
	proc, _ := r.part.Process(process)
	delay := r.part.HookDelay(proc, hook, p.state.Started, p.wasReady)
	at := p.began.Add(delay)
	if delay == 0 || !now.Before(at) {
		return true
	}

	if !p.hookAt.After(now) || at.Before(p.hookAt) {
		p.hookAt = at
	}
	return false
}

// requestedCall returns the hook that the log requests and this node has not run yet, if any.
func (r *runtime) requestedCall(m *state.Member, t *spec.Template) (hooks.Call, bool) {
	if !r.part.HookRequested() {
		return hooks.Call{}, false
	}
	a, main := m.Asked, t.Processes[0].Name
	if r.results.Status(a.Hook, main).Run == a.Run {
		return hooks.Call{}, false
	}
	if old, ok := r.prepared.runs[a.Hook]; ok && old.Run == a.Run {
		r.results = r.results.WithStatus(old) // an earlier agent began it, and exited before reporting it
		return hooks.Call{}, false
	}
	return hooks.Call{Hook: a.Hook, Process: main, Run: a.Run, Leaver: a.Leaver}, true
}

// obsolete reports whether the call's process has exited, or the log no longer requests the call.
func (r *runtime) obsolete(c hooks.Call) bool {
	if spec.MomentOf(c.Hook) == spec.OnRequest {
		m := r.part.Member
		return m == nil || m.Asked == nil || m.Asked.Run != c.Run
	}
	p := r.procs[c.Process]
	isReplacedReload := c.Run != 0 && c.Run != r.part.ReloadRun()
	return p == nil || !p.exec.Equal(c.Exec) || isReplacedReload
}

// callHooks starts the hook that is due, or cancels an obsolete one.
func (a *Agent) callHooks(ctx context.Context, r *runtime, set *render.SetFacts, now time.Time) {
	if r.calling != nil {
		if r.obsolete(r.calling.Call) {
			r.calling.cancel()
		}
		return
	}
	if c, due := r.nextCall(now); due {
		a.beginCall(ctx, r, c, set, func(hookEnd) {})
	}
}

// beginCall runs a hook in its own goroutine, which then calls ended.
func (a *Agent) beginCall(ctx context.Context, r *runtime, c hooks.Call, set *render.SetFacts, ended func(hookEnd)) {
	cctx, cancel := context.WithCancel(ctx)
	r.calling = &calling{c, cancel}
	j := a.job(r, reconcile.Step{Process: c.Process, Epoch: r.assigned.epoch}, set)
	a.log.Debug("hook", "namespace", r.key.Namespace, "member", r.key.Name(), "hook", c.Hook, "process", c.Process)
	a.steps.Go(func() {
		defer cancel()
		end := hookEnd{call: c, assigned: j.assigned}
		end.results, end.err = j.hooks.Run(cctx, c)
		a.inbox.finished(j.key, end)
		ended(end)
	})
}

// hookEnd is the result of a hook.
type hookEnd struct {
	call     hooks.Call
	assigned assignment // when the hook began
	results  reconcile.HookResults
	err      error // why the hook could not be run
}

// record stores the hook's results, or schedules another attempt if the hook could not be run.
func (end hookEnd) record(a *Agent, r *runtime, now time.Time) {
	c := end.call
	r.calling = nil
	if end.assigned != r.assigned || r.obsolete(c) {
		return
	}

	if end.err != nil {
		r.callFailures++
		if spec.MomentOf(c.Hook) == spec.AfterExec {
			r.procs[c.Process].post.trouble = end.err.Error()
		}
		r.callRetry = now.Add(retry.Backoff(r.callFailures, 100*time.Millisecond, 5*time.Second))
		if r.callFailures == 1 && !errors.Is(end.err, context.Canceled) {
			a.log.Warn("failed to run hook, will retry",
				"namespace", r.key.Namespace, "member", r.key.Name(), "hook", c.Hook, "err", r.redactor.Apply(end.err.Error()))
		}
		return
	}

	r.callFailures, r.callRetry = 0, time.Time{}
	r.results = r.results.With(end.results)

	p, status := r.procs[c.Process], end.results.Status(c.Hook, c.Process)
	if c.Hook == spec.HookOnReload || c.Hook == spec.ConfigureStep {
		r.reloadHookDone(p, c, end.results, now)
	}
	switch spec.MomentOf(c.Hook) {
	case spec.AfterExec:
		p.post.ended(status, now)
	case spec.OnNewPeers:
		r.peersHookDone(p, c, status, now)
	case spec.OnNewCertificate:
		r.certificateHookDone(p, c, status, now)
	default: // the loop keeps nothing else for the other moments
	}
}
