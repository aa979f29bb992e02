package hooks

import (
	"context"
	"errors"
	"time"

	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/storage"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// BeforeStop runs the preStop hook of the step's process, with the deadline by unless that is zero. The keeper does not
// restart a process that the hook stops. left is the remaining stop timeout.
func (hr *Runner) BeforeStop(ctx context.Context, by time.Time) (results reconcile.HookResults, left time.Duration, err error) {
	status, left, err := hr.preStop(ctx, by, true)
	return results.WithStatus(status), left, err
}

// BeforeRestart is like BeforeStop for a process that is restarted in place.
func (hr *Runner) BeforeRestart(ctx context.Context) (results reconcile.HookResults, left time.Duration, err error) {
	status, left, err := hr.preStop(ctx, time.Time{}, false)
	return results.WithStatus(status), left, err
}

// stopTimeout returns the stop timeout of the step's process. A probe that triggers a restart can override it.
func (hr *Runner) stopTimeout(proc spec.Process, final bool) time.Duration {
	if hr.Step.Stop > 0 {
		return hr.Step.Stop
	}
	if !final {
		return reconcile.TemplateStopTimeout(proc)
	}
	return reconcile.SettingsOf(hr.Part, proc, hr.Renderer.LogMax).StopTimeout
}

// preStop reports a failed hook in status, without delaying the stop. With final, the keeper does not restart the
// process.
func (hr *Runner) preStop(ctx context.Context, by time.Time, final bool) (status spec.HookStatus, left time.Duration, err error) {
	proc, _ := hr.Part.Process(hr.Step.Process)
	timeout := hr.stopTimeout(proc, final)
	if !hr.RunsPreStop() {
		return status, timeout, nil
	}

	// The time at which the stop began is saved, so a restarted agent neither extends the timeout nor repeats a finished hook.
	c := Call{Hook: spec.BeforeStop.Hook(), Process: proc.Name, Exec: reconcile.ExecOf(hr.Record)}
	begun := storage.BegunStop{}
	err = hr.Disk.Save(func(m *storage.SavedState) {
		if begun = m.Stops[proc.Name]; !begun.Exec.Equal(c.Exec) {
			begun = storage.BegunStop{Exec: c.Exec, At: time.Now()}
		}
		m.Stops[proc.Name] = begun
	})
	if err != nil {
		return status, 0, err
	}

	left = begun.Left(timeout, time.Now())
	if !by.IsZero() {
		left = min(left, time.Until(by))
	}
	if !begun.Done && left > 0 {
		if status, err = hr.runPreStop(ctx, c, proc.Hooks[c.Hook], left, final); err != nil {
			return status, 0, err
		}
		err = hr.Disk.Save(func(m *storage.SavedState) {
			begun.Done = true
			m.Stops[proc.Name] = begun
			delete(m.Attempts, attemptKey(c))
		})
	}
	return status, max(begun.Left(timeout, time.Now()), min(keeper.LeastGrace, timeout)), err
}

// runPreStop runs the hook for at most left. An error means that the stop must be retried.
func (hr *Runner) runPreStop(ctx context.Context, c Call, h spec.Hook, left time.Duration, final bool) (spec.HookStatus, error) {
	r, err := hr.Disk.RenderAgain()
	if err != nil {
		return hookEnd(c, 0, err), nil
	}
	do, err := hr.actionOf(c, h, r.Starts[c.Process].Exec, r.Facts[c.Process])
	if err != nil {
		return hookEnd(c, 0, err), nil
	}

	if final || hr.Part.Template.SystemdDefaults {
		if err := hr.announceExit(ctx, r.Starts[c.Process].PreStop, final); err != nil {
			return spec.HookStatus{}, err
		}
	}

	hctx, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	if h.Timeout == nil || h.Timeout.D() > left {
		d := spec.Duration(left)
		h.Timeout = &d
	}
	attempts, err := hr.runWithRetries(hctx, c, h, do)
	exited := false
	switch {
	case ctx.Err() != nil:
		return spec.HookStatus{}, ctx.Err()
	case hctx.Err() != nil:
		err = failure.Newf(spec.ReasonHookFailed, "hook %s timed out after %s (the hook's share of the stop timeout)", c.Hook, left.Round(time.Second))
	case err != nil:
		if same, lerr := hr.StillRuns(ctx); lerr == nil && !same {
			err, exited = nil, true
		}
	}

	status := hookEnd(c, attempts, err)
	if exited {
		status.Message = "the process exited while the hook was running, so the rest of the hook did not run"
	}
	return status, nil
}

// announceExit tells the keeper that the process may exit during preStop, and whether that exit is final.
func (hr *Runner) announceExit(ctx context.Context, preStop *keeper.PreStop, final bool) error {
	proc, _ := hr.Part.Process(hr.Step.Process)
	s := reconcile.SettingsOf(hr.Part, proc, hr.Renderer.LogMax)
	s.PreStop = preStop // a host shutdown may interrupt both supd and the hook
	if final {
		s.AnnounceStop()
	} else {
		s.RestartingPID = hr.Record.PID
	}

	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()
	return hr.Keeper.Update(ctx, hr.Part.Key.String(), proc.Name, s)
}

// RunsPreStop reports whether the step's process has a preStop hook, and is running in the member's present epoch.
func (hr *Runner) RunsPreStop() bool {
	proc, _ := hr.Part.Process(hr.Step.Process)
	m := hr.Part.Member
	return spec.BeforeStop.In(proc) && m != nil && hr.Record.Epoch == m.Epoch && hr.Record.State == keeper.Running
}

// StillRuns reports whether the step's exec is still running.
func (hr *Runner) StillRuns(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()
	t, err := hr.Keeper.Changes(ctx, 0)
	s, ok := t.Find(hr.Part.Key.String(), hr.Step.Process)
	if errors.Is(err, keeper.ErrNotFound) {
		err = nil
	}
	return ok && s.State == keeper.Running && reconcile.ExecOf(s).Equal(reconcile.ExecOf(hr.Record)), err
}
