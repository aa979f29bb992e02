package agent

import (
	"time"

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
		a.inbox.finished(j.key, found)
	})
}

// record stores the result of checkAccess, unless the process's runtime has been replaced since.
func (found accessResult) record(_ *Agent, r *runtime, _ time.Time) {
	if p := r.procs[found.process]; p == found.of {
		p.checkingAccess = false
		p.unwritable = found.volume
		p.refusal = found.refusal
	}
}
