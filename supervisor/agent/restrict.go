package agent

import (
	"context"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (j job) isRestricted() bool { return j.part.Set != nil && j.part.Set.Spec.Network.Restricts() }

// restrictClients fails unless the set's network.allow is in force for the processes, whose ports must be free.
func (j job) restrictClients(ctx context.Context, processes ...spec.Process) error {
	if !j.isRestricted() {
		return nil
	}
	names := xslices.Map(processes, func(p spec.Process) string { return p.Name })
	if err := j.services.Restrict(ctx, j.part.Member.Epoch, names...); err != nil {
		return failure.Newf(spec.ReasonCannotStart, "cannot enforce network.allow: %v", err)
	}
	return nil
}

// restrictInitSteps is restrictClients for the init steps and hooks that run before a member's first process. They may
// start a temporary server on any of its ports.
func (j job) restrictInitSteps(ctx context.Context) error {
	precedesProcesses := j.step.Init || j.step.Do == reconcile.DoHeldHooks
	if !j.isRestricted() || !precedesProcesses {
		return nil
	}
	for _, process := range j.part.Template.Processes {
		if err := freePorts(ctx, j.part, process); err != nil {
			return err
		}
	}
	return j.restrictClients(ctx, j.part.Template.Processes...)
}
