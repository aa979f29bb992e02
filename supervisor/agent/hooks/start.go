package hooks

import (
	"context"
	"errors"
	"strconv"
	"time"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/storage"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// WhileHeld runs the hooks of a member whose start is held.
func (hr *Runner) WhileHeld(ctx context.Context, r *render.Rendering) (reconcile.HookResults, error) {
	return hr.runAll(ctx, spec.WhileHeld, r)
}

// BeforeStart runs the hooks that precede a start, and then the init steps.
func (hr *Runner) BeforeStart(ctx context.Context, r *render.Rendering) (reconcile.HookResults, error) {
	if err := hr.guardEmptyStart(ctx, r); err != nil {
		return reconcile.HookResults{}, err
	}
	results, err := hr.runAll(ctx, spec.BeforeStart, r)
	if err != nil {
		return results, err
	}
	err = hr.init(ctx, r, &results)
	return results, err
}

// runAll runs the main process's hooks of a moment, up to the first failure. It returns values only if all succeed.
func (hr *Runner) runAll(ctx context.Context, when spec.Moment, r *render.Rendering) (all reconcile.HookResults, _ error) {
	for _, name := range spec.HookNames() {
		if spec.MomentOf(name) != when {
			continue
		}
		results, err := hr.runForStart(ctx, name, r)
		if all = all.With(results); err != nil {
			return reconcile.HookResults{Statuses: all.Statuses}, err
		}
	}
	return all, nil
}

func (hr *Runner) runForStart(ctx context.Context, name string, r *render.Rendering) (reconcile.HookResults, error) {
	t, h := hr.Part.Template, table[name]
	if !t.Hooked(name) {
		return h.absent, nil
	}
	if h.due != nil {
		if due, err := h.due(hr); err != nil || !due {
			return reconcile.HookResults{}, err
		}
	}

	main := t.Processes[0].Name
	hr.Progress(1, t.HookLog(main, name), "running hook %s", name)
	results, err := hr.run(ctx, Call{Hook: name, Process: main}, r)
	switch status := results.Status(name, main); {
	case err != nil:
	case status.State == spec.HookFailed:
		err = failure.Newf(spec.ReasonOfHook(name), "%s", status.Message)
	case h.done != nil:
		err = h.done(hr)
	}
	return results, err
}

// init runs the init steps in order, after onJoin. A once step runs on new volumes only (see OnceDue), and its success
// is recorded durably in each volume before the next step. Finally, the volumes are marked as used.
func (hr *Runner) init(ctx context.Context, r *render.Rendering, results *reconcile.HookResults) error {
	for i, s := range r.Init {
		if s.Spec.Once {
			if len(hr.Part.Volumes) == 0 {
				return failure.Newf(spec.ReasonInitFailed,
					"init step %s is set to run once, but the member has no volume in which to record that it ran", s.Spec.Name)
			}
			all, err := hr.Disk.Histories()
			if err != nil {
				return err
			}
			due, undecided := reconcile.OnceDue(s.Spec.Name, hr.Part.VolumesNamed(s.Spec.Exec), all)
			if undecided != nil {
				return undecided
			}
			if !due {
				continue
			}
		}

		call := initCall{InitStep: s, part: i + 2, run: hr.Renderer.InitRun(r, s), results: results}
		hr.Progress(call.part, spec.InitProcess(s.Spec.Name), "running init step %s (%d of %d)", s.Spec.Name, i+1, len(r.Init))
		if err := hr.initStep(ctx, call); err != nil {
			return err
		}
		if s.Spec.Once {
			if err := hr.Disk.NoteDone(s.Spec.Name); err != nil {
				return err
			}
		}
		if err := hr.Disk.Save(func(m *storage.SavedState) { delete(m.Attempts, s.Spec.Name) }); err != nil {
			return err
		}
	}
	return hr.Disk.MarkUsed()
}

// initCall is an init step that is due.
type initCall struct {
	render.InitStep

	part    int // of the start, as for Runner.Progress
	run     keeper.Run
	results *reconcile.HookResults
}

// initStep runs one step and retries it with a short backoff. If all attempts fail, the whole start is retried later.
func (hr *Runner) initStep(ctx context.Context, s initCall) error {
	var failed error
	for try := 0; try <= s.Spec.Retries; try++ {
		if try > 0 && !retry.Pause(ctx, retry.Backoff(try, 100*time.Millisecond, 5*time.Second)) {
			return ctx.Err()
		}
		attempt := 0
		if err := hr.Disk.Save(func(m *storage.SavedState) { m.Attempts[s.Spec.Name]++; attempt = m.Attempts[s.Spec.Name] }); err != nil {
			return err
		}

		if failed = hr.attempt(ctx, s, attempt); failed == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if errors.Is(failed, keeper.ErrStaleEpoch) || errors.Is(failed, keeper.ErrNoLease) {
			return failed // the loop handles these
		}
	}
	return failed
}

// attempt runs a step once.
func (hr *Runner) attempt(ctx context.Context, s initCall, attempt int) (err error) {
	s.run.Env = withVar(s.run.Env, "SUP_ATTEMPT", strconv.Itoa(attempt))
	s.run.MaxOutput, s.run.Decided = maxInitOutput, hr.Decided
	c := commandRun{
		what: "init step " + s.Spec.Name, log: spec.InitProcess(s.Spec.Name), reason: spec.ReasonInitFailed, attempt: attempt,
		secret: hr.Part.Template.KnowsSecret(s.Spec.Exec, hr.Part.Template.Processes[0].Files), volumes: hr.Part.VolumesNamed(s.Spec.Exec),
		run: s.run,
	}
	if hr.Part.Template.Restore == nil || s.Spec.Name != spec.RestoreStep {
		return hr.try(ctx, c)
	}

	c.run.Env = withVar(c.run.Env, "SUP_SERVED", strconv.FormatBool(hr.Part.Set.HasServed()))
	s.results.Restored, err = hr.restoreStep(ctx, c, s.part)
	return err
}
