package agent

import (
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// execCycle identifies one exec of a process, or the backoff after it.
type execCycle struct{ pid, restarts int }

// accessResult is the result of checkAccess. See ObservedProcess.Unwritable for volume and ObservedProcess.Refusal for refusal.
type accessResult struct {
	process string
	of      *procRuntime
	volume  string
	refusal string
}

// checkAccess checks, once per execCycle, whether a process cannot write to one of its volumes or was refused because
// its data is outside them. It accesses disks, so it runs outside the loop.
func (a *Agent) checkAccess(r *runtime, proc spec.Process, p *procRuntime) {
	now := execCycle{pid: p.pid, restarts: p.restarts}
	if !a.opts.Privileged || len(r.part.Volumes) == 0 || p.cycle == now || p.checkingAccess {
		return
	}
	p.cycle, p.checkingAccess = now, true
	j := a.job(r, reconcile.Step{Process: proc.Name}, nil)
	a.steps.Go(func() {
		found := accessResult{process: proc.Name, of: p, refusal: j.disk.Refusal(proc), volume: j.disk.Unwritable(proc)}
		a.inbox.finished(outcome{key: j.key, access: &found})
	})
}

// takeAccess notes the result of checkAccess.
func (r *runtime) takeAccess(b accessResult) {
	if p := r.procs[b.process]; p == b.of {
		p.checkingAccess, p.unwritable, p.refusal = false, b.volume, b.refusal
	}
}
