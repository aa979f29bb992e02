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
func (j *job) stop(ctx context.Context) (results reconcile.HookResults, final reconcile.FinalStatus, err error) {
	if j.step.Kills() {
		return results, final, j.kill(ctx)
	}
	j.checkBeforeStop(ctx)
	final, whyUnknown := j.hooks.StatusBeforeHook(ctx)
	j.saveStatus(final, whyUnknown)
	results, left, err := j.hooks.BeforeStop(ctx, j.hookBy)
	if err != nil {
		return results, final, err
	}

	j.divertClients(ctx)
	err = j.keepingSharedMemory(ctx, func() error {
		final = j.endWrites(ctx, final)
		return j.requestStop(ctx, left)
	})
	return results, final, err
}

// endWrites returns the last position that a stopping primary has reported. The server may be busy or paused, and no replica can
// replace it without that position, so it has until positionBy to answer or exit.
func (j *job) endWrites(ctx context.Context, beforeHook reconcile.FinalStatus) reconcile.FinalStatus {
	began := time.Now()
	final, whyUnknown := j.hooks.FinalStatus(ctx, j.positionBy)
	if final.Epoch == 0 { // no position is needed, or the server has exited
		return beforeHook
	}

	j.postponeStop(time.Since(began)) // the server still needs that time to wait for its replicas
	j.saveStatus(final, whyUnknown)
	return final
}

// saveStatus saves the position of a stopping primary, if it has one, because the next daemon may have to report the stop.
// It does not fail, because a primary must also be stopped if it hangs or its disk is full.
func (j job) saveStatus(final reconcile.FinalStatus, whyUnknown string) {
	if final.Epoch == 0 {
		return
	}

	log := j.log.With("namespace", j.key.Namespace, "member", j.key.Name())
	if whyUnknown != "" {
		log.Warn("failed to read the position of a stopping primary", "err", j.renderer.Redactor.Apply(whyUnknown))
	}
	if err := j.disk.Save(func(s *storage.SavedState) { s.Final = final }); err != nil {
		log.Warn("failed to save the position of a stopping primary", "err", err)
	}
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

// requestStop has the keeper stop the process. left is the remainder of its own stop timeout.
func (j job) requestStop(ctx context.Context, left time.Duration) error {
	member, process := j.key.String(), j.step.Process
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()

	if proc, ok := j.part.Process(j.step.Process); ok {
		s := reconcile.SettingsOf(j.part, proc, j.renderer.LogMax)
		left = j.capByMemberStop(left)
		_, saves := j.part.SaveTimeouts[process]
		lacksTimeToSave := saves && j.record.StopTimeout < left // an earlier release has started the process

		if j.hooks.RunsPreStop() || lacksTimeToSave || left+time.Second <= s.StopTimeout { // a smaller difference is not worth a write
			s.StopTimeout = left
			if err := j.keeper.Update(ctx, member, process, s); err != nil {
				return err
			}
		}
	}
	return j.keeper.Stop(ctx, member, process)
}

// checkpoint prepares a primary for its stop.
func (j *job) checkpoint(ctx context.Context) error {
	began := time.Now()
	err := j.hooks.Checkpoint(ctx)
	j.postponeStop(time.Since(began))
	return err
}

// postponeStop keeps some time from counting toward the member's stop timeout.
func (j *job) postponeStop(by time.Duration) {
	j.postponed += by
	if !j.stopBy.IsZero() {
		j.stopBy, j.hookBy = j.stopBy.Add(by), j.hookBy.Add(by)
	}
}

// noteStop postpones the end of the member's stop timeout. A failed checkpoint only makes the shutdown slower.
func (a *Agent) noteStop(r *runtime, o outcome) {
	r.stopBegan = r.stopBegan.Add(o.postponed)
	if o.checkpointErr != nil && !errors.Is(o.checkpointErr, context.Canceled) {
		a.log.Warn("failed to write a checkpoint before stopping the primary",
			"namespace", r.key.Namespace, "member", r.key.Name(), "err", r.redactor.Apply(o.checkpointErr.Error()))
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
	if j.hooks.RunsPreStop() {
		if same, err := j.hooks.StillRuns(ctx); err != nil || !same {
			return results, err // the process has already exited, and the keeper restarts it automatically
		}
	}
	return results, j.keeper.Restart(ctx, j.key.String(), proc.Name, left, j.step.Why)
}
