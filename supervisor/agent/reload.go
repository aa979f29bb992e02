package agent

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/hooks"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// maxDeliveryFailures is the number of consecutive failures to replace a member's files from which its reload has failed.
const maxDeliveryFailures = 5

// configuration is what the current exec of a database server has loaded.
type configuration struct {
	as        state.ConfiguredAs
	passwords int // runtime.passwordChanges at that time
	retry     hookRetry
}

// reloadStep is one hook of a reload, with its outcome so far.
type reloadStep struct {
	hooks.Call
	status spec.HookStatus // zero until the hook has run for this reload
}

// reloadSteps returns the hooks of the member's reload in progress, in order.
func (r *runtime) reloadSteps() (steps []reloadStep) {
	m := r.part.Member
	if m == nil || r.part.Template == nil || !m.IsReloading() {
		return nil
	}

	var calls []hooks.Call
	for _, process := range m.Reload.Processes {
		if hook, exists := r.part.ReloadHook(process); exists {
			calls = append(calls, hooks.Call{Hook: spec.HookOnReload, Process: process, Definition: &hook})
		}
	}
	if m.Reload.Configure {
		calls = append(calls, r.configureCall())
	}

	for _, c := range calls {
		c.Run = m.Probes
		step := reloadStep{Call: c}
		if status := r.results.Status(c.Hook, c.Process); status.Run == c.Run {
			step.status = status
		}
		steps = append(steps, step)
	}
	return steps
}

// unfinishedReloadStep returns the first hook of the reload that has not succeeded. While a reload is being undone, a
// failure counts as an outcome too, because there is nothing else to return to.
func (r *runtime) unfinishedReloadStep() (_ reloadStep, found bool) {
	for _, step := range r.reloadSteps() {
		isDone := step.status.State == spec.HookSucceeded || (step.status.State != "" && r.part.Member.Reload.Undone)
		if !isDone {
			return step, true
		}
	}
	return reloadStep{}, false
}

// hasReloadedFiles reports whether the files of the member's revision and of its latest reload are in place.
func (r *runtime) hasReloadedFiles() bool {
	return r.prepared != nil && r.prepared.revision == r.part.Revision && r.prepared.reload == r.part.ReloadRun()
}

// isReloading reports whether the node has work left for the member's reload, or that reload has failed.
func (r *runtime) isReloading() bool {
	if m := r.part.Member; m == nil || !m.IsReloading() {
		return false
	}
	_, hasStep := r.unfinishedReloadStep()
	return hasStep || !r.hasReloadedFiles()
}

func (r *runtime) configureCall() hooks.Call {
	c := hooks.ConfigureCall(r.part.Template.Processes[0].Name, r.serverRole())
	c.Passwords = r.passwordChanges
	return c
}

// serverRole returns the role in which the member's database would load its configuration now.
func (r *runtime) serverRole() state.ConfiguredAs {
	isPromoted := r.part.Duty.Standing == state.IsPrimary && r.replicator.Report.Done.Command == spec.CommandPromote
	if isPromoted || r.part.Template.Replication() == nil {
		return state.ConfiguredAsPrimary
	}
	return state.ConfiguredAsReplica
}

// reloadCall returns the hook of a reload that is due, if any. Outside a reload, a database loads its configuration after
// each start and new password, and after a promotion because only a primary can create logins.
func (r *runtime) reloadCall(now time.Time) (hooks.Call, bool) {
	if !r.hasReloadedFiles() {
		return hooks.Call{}, false
	}

	if step, found := r.unfinishedReloadStep(); found {
		p := r.procs[step.Process]
		if step.status.State != "" || p == nil || p.pid == 0 || !p.state.Started {
			return hooks.Call{}, false
		}
		step.Exec = p.exec
		return step.Call, r.acceptsHook(step.Process, step.Hook, now)
	}

	if r.part.Template.Configuration == nil {
		return hooks.Call{}, false
	}
	c := r.configureCall()
	p := r.procs[c.Process]
	if p == nil || !p.state.Ready || now.Before(p.configuration.retry.at) {
		return hooks.Call{}, false
	}
	c.Exec = p.exec
	return c, p.configuration.as != c.ConfiguresAs || p.configuration.passwords != c.Passwords
}

// reloadHookDone records the result of onReload or of the configure step.
func (r *runtime) reloadHookDone(p *procRuntime, c hooks.Call, results reconcile.HookResults, now time.Time) {
	if c.Run != 0 {
		for _, each := range r.procs {
			each.end() // all probes of the member must pass again with the new files
		}
	}

	switch {
	case c.Hook != spec.ConfigureStep:
	case results.Status(c.Hook, c.Process).State == spec.HookSucceeded:
		p.configuration = configuration{as: c.ConfiguresAs, passwords: c.Passwords}
	default:
		p.configuration.as = state.NotConfigured
		p.configuration.retry.failed(now)
	}
}

// reloadReport describes what the member has loaded. It is empty while the log would drop the field.
func (r *runtime) reloadReport(v *state.View, obs state.Observation) (report state.ReloadReport) {
	m, t := r.part.Member, r.part.Template
	if t == nil || obs.Phase == spec.MemberStopped || !(t.CanReload() || m.Reload != nil) || !v.Supports(state.Reloads) {
		return report
	}

	if r.hasCheckedSecrets() && !r.isReloading() {
		report.Secrets = r.secrets.last.settledSecrets
	}
	if p := r.procs[t.Processes[0].Name]; p != nil && p.pid != 0 && p.configuration.as != state.NotConfigured {
		report.Configured, report.PendingRestart = p.configuration.as, obs.Reload.PendingRestart
	}

	cannotDeliver := r.isReloading() && !r.hasReloadedFiles() && r.optionalFailure != nil && r.failures >= maxDeliveryFailures
	if step, _ := r.unfinishedReloadStep(); step.status.State == spec.HookFailed {
		report.Failure = step.status.Message
	} else if cannotDeliver {
		report.Failure = r.optionalFailure.Message
	}
	return report
}
