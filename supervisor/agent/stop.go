package agent

import (
	"context"
	"errors"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/storage"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// stop runs the preStop hook of a process, if it has one. It then has the keeper stop the process within the remaining
// stop timeout of both the process and the member.
func (j job) stop(ctx context.Context) (results reconcile.HookResults, final reconcile.FinalStatus, err error) {
	if j.step.Kills() {
		return results, final, j.kill(ctx)
	}
	j.checkBeforeStop(ctx)
	final = j.saveStatus(ctx, j.hooks.StatusBeforeHook, final)
	results, left, err := j.hooks.BeforeStop(ctx, j.hookBy)
	if err != nil {
		return results, final, err
	}

	j.divertClients(ctx)
	err = j.keepingSharedMemory(ctx, func() error {
		final = j.saveStatus(ctx, j.hooks.FinalStatus, final)
		return j.requestStop(ctx, left)
	})
	return results, final, err
}

// statusReader reads the position of a stopping primary.
type statusReader func(context.Context) (final reconcile.FinalStatus, whyUnknown string)

// saveStatus returns the last position that a stopping primary has reported. It saves the result, because the next daemon may
// have to report the stop. It does not fail, because a primary must also be stopped if it hangs or its disk is full.
func (j job) saveStatus(ctx context.Context, read statusReader, earlier reconcile.FinalStatus) reconcile.FinalStatus {
	final, whyUnknown := read(ctx)
	if final.Epoch == 0 { // no position is needed, or the server has exited
		return earlier
	}

	log := j.log.With("namespace", j.key.Namespace, "member", j.key.Name())
	if whyUnknown != "" {
		log.Warn("failed to read the position of a stopping primary", "err", j.renderer.Redactor.Apply(whyUnknown))
	}
	if err := j.disk.Save(func(s *storage.SavedState) { s.Final = final }); err != nil {
		log.Warn("failed to save the position of a stopping primary", "err", err)
	}
	return final
}

// giveUp makes the keeper refuse an epoch. Each daemon does so before it reports a stop, so it also loads the final status here.
func (j job) giveUp(ctx context.Context) (final reconcile.FinalStatus, err error) {
	if m := j.part.Member; m != nil && m.Stopping() && j.part.Duty.Standing == state.IsPrimary {
		saved, err := j.disk.Load()
		if err != nil {
			return final, err
		}
		final = saved.Final
	}
	return final, j.keeper.GiveUp(ctx, j.key.String(), j.step.Epoch, j.disk.Locks()...)
}

// divertClients precedes the shutdown of a primary's server. After a failure, the server merely rejects new clients itself.
func (j job) divertClients(ctx context.Context) {
	proc, _ := j.part.Process(j.step.Process)
	if j.part.Duty.Standing != state.IsPrimary || proc.Replication == nil {
		return
	}
	if err := j.services.Divert(ctx, j.part.Member.Epoch); err != nil {
		j.log.Warn("failed to make new connections wait for the next primary", "namespace", j.key.Namespace, "member", j.key.Name(), "err", err)
	}
}

// requestStop has the keeper stop the process. left is the time that its preStop hook has left, or negative without a hook.
func (j job) requestStop(ctx context.Context, left time.Duration) error {
	member, process := j.key.String(), j.step.Process
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()

	if proc, ok := j.part.Process(j.step.Process); ok {
		s := reconcile.SettingsOf(j.part, proc, j.renderer.LogMax)
		hooked := left >= 0
		if !hooked {
			left = s.StopTimeout
		}
		left = j.capByMemberStop(left)
		if hooked || left+time.Second <= s.StopTimeout { // a smaller difference is not worth a write
			s.StopTimeout = left
			if err := j.keeper.Update(ctx, member, process, s); err != nil {
				return err
			}
		}
	}
	return j.keeper.Stop(ctx, member, process)
}

// checkpointResult is the outcome of the checkpoint that precedes the stop of a primary.
type checkpointResult struct {
	took time.Duration
	err  error
}

// checkpoint prepares a primary for its stop. The time that this takes does not count toward the member's stop timeout.
func (j *job) checkpoint(ctx context.Context) checkpointResult {
	began := time.Now()
	err := j.hooks.Checkpoint(ctx)
	took := time.Since(began)
	if !j.stopBy.IsZero() {
		j.stopBy, j.hookBy = j.stopBy.Add(took), j.hookBy.Add(took)
	}
	return checkpointResult{took: took, err: err}
}

// takeCheckpoint postpones the end of the member's stop timeout. A failed checkpoint only makes the shutdown slower.
func (a *Agent) takeCheckpoint(r *runtime, result checkpointResult) {
	r.stopBegan = r.stopBegan.Add(result.took)
	if result.err != nil && !errors.Is(result.err, context.Canceled) {
		a.log.Warn("failed to write a checkpoint before stopping the primary",
			"namespace", r.key.Namespace, "member", r.key.Name(), "err", r.redactor.Apply(result.err.Error()))
	}
}

// kill stops a process with SIGKILL. A signal alone would make the keeper restart it in place.
func (j job) kill(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()
	proc, _ := j.part.Process(j.step.Process)
	s := reconcile.SettingsOf(j.part, proc, j.renderer.LogMax)
	s.StopSignal, s.StopTimeout = "SIGKILL", 0
	// The stop must be requested even if a full disk keeps the keeper from saving the settings.
	err := j.keeper.Update(ctx, j.key.String(), j.step.Process, s)
	return errors.Join(err, j.keeper.Stop(ctx, j.key.String(), j.step.Process))
}

// capByMemberStop shortens the time that a process has left to stop to what its member has left.
func (j job) capByMemberStop(left time.Duration) time.Duration {
	if j.stopBy.IsZero() {
		return left
	}
	return min(left, max(time.Until(j.stopBy), keeper.LeastGrace))
}

// restart restarts a process in place after a probe or hook failed.
func (j job) restart(ctx context.Context) (reconcile.HookResults, error) {
	proc, ok := j.part.Process(j.step.Process)
	if !ok {
		return reconcile.HookResults{}, failure.Newf(spec.ReasonCannotStart, "process %s not found in the member's revision", j.step.Process)
	}
	results, left, err := j.hooks.BeforeRestart(ctx)
	if err != nil {
		return results, err
	}
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()
	if left < 0 {
		left = j.hooks.StopTimeout(proc)
	} else if same, err := j.hooks.StillRuns(ctx); err != nil || !same {
		return results, err // the process has already exited, and the keeper restarts it automatically
	}
	return results, j.keeper.Restart(ctx, j.key.String(), proc.Name, left, j.step.Why)
}
