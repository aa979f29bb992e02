package hooks

import (
	"context"
	"errors"
	"slices"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
)

// guardEmptyStart fails if the member would create an empty database although its archive has backups, or cannot be read.
//
// It precedes the hooks and init steps, because a step that loads initial data would pass that off as the set's data. The search is no
// step of the revision, because adding one would restart the members of every existing set.
func (hr *Runner) guardEmptyStart(ctx context.Context, r *render.Rendering) error {
	t := hr.Part.Template
	copiesPrimary := t.Replication() != nil && !hr.Part.Duty.Initialize
	if !hr.Part.GuardsEmptyStart || t.Archive == nil || copiesPrimary {
		return nil
	}
	command := builtin.ArchiveSearchCommand(t.Processes[0])
	if command == nil {
		return nil
	}
	if isEmpty, err := hr.hasEmptyVolumes(r); err != nil || !isEmpty {
		return err
	}

	log := spec.InitProcess(spec.RestoreStep)
	step := render.InitStep{Spec: spec.InitStep{Name: spec.RestoreStep}, Exec: r.Starts[t.Processes[0].Name].Exec}
	step.Exec.Argv = command
	step.Exec.Env = withVar(step.Exec.Env, "SUP_ATTEMPT", "1")
	run := hr.Renderer.InitRun(r, step)
	run.MaxOutput, run.Decided = maxInitOutput, hr.Decided

	var status int
	hr.Progress(1, log, "searching the archive for the set's data")
	err := hr.try(ctx, commandRun{
		what: "the search of the archive", log: log, reason: spec.ReasonInitFailed, attempt: 1, secret: true, explains: true, run: run, code: &status,
	})
	if refusal, isFailure := errors.AsType[*failure.Error](err); isFailure && status == wire.StatusAwaitsRestore {
		refusal.AwaitsRestore = true
	}
	return err
}

// hasEmptyVolumes reports whether the member has never run on its volumes, or something has deleted all files in them. A member that
// keeps its data elsewhere can always have had volumes without files, so those do not count.
func (hr *Runner) hasEmptyVolumes(r *render.Rendering) (bool, error) {
	histories, err := hr.Disk.Histories()
	if err != nil {
		return false, err
	}

	if !slices.ContainsFunc(histories, func(h reconcile.VolumeHistory) bool { return h.UseRecord.Used }) {
		return true, nil
	}
	if !builtin.KeepsDataInVolumes(hr.Part.Template.Processes[0]) {
		return false, nil
	}
	return r.HasNoFiles()
}
