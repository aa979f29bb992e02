package agent

import (
	"context"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
)

// A member's replication commands run one at a time, in their own queue, so that no hook or step delays an
// election. A command is never cancelled for a newer order, because the two could then overlap in the database.

// replicationCall is the task in progress.
type replicationCall struct {
	task   reconcile.Task
	epoch  uint64
	cancel context.CancelFunc
	result reconcile.TaskResult // set when it has finished
	// progress is set instead of result while a long command is still running.
	progress *spec.ByteProgress
}

// replicate follows the member's main process, and begins the replication task that is due. It returns when the member
// needs another visit, or zero.
func (a *Agent) replicate(ctx context.Context, r *runtime, set *render.SetFacts, now time.Time, fresh reconcile.Fresh) time.Time {
	d, m, process := r.part.Duty, r.part.Member, r.startedProcess()
	if c := r.replicating; c != nil && (c.epoch != r.assigned.epoch || (!c.task.Survey && c.task.Process != process)) {
		c.cancel()
	}
	if d.Standing == 0 || m.Desired != state.DesiredRun || m.Ended() {
		return time.Time{}
	}
	r.replicator.Follow(d, process, m.Report())
	r.replicator.CheckIsolation(a.hasLease, r.part.Set.Spec.Failover.Wait(), now)
	if r.replicating != nil || r.replicator.Isolated || r.givenUp >= m.Epoch || (process != "" && !r.rendered()) {
		return time.Time{}
	}
	task, due, again := r.replicator.Next(d, fresh.MayStart(r.part), now)
	if !due {
		return again
	}
	ctx, cancel := context.WithCancel(ctx)
	c := replicationCall{task: task, epoch: m.Epoch, cancel: cancel}
	r.replicating = new(c)
	j := a.job(r, reconcile.Step{Process: r.part.Template.Processes[0].Name, Epoch: m.Epoch}, set)
	if task.Command == task.Order.Command && !task.Survey {
		a.log.Info("running replication command", "namespace", r.key.Namespace, "member", r.key.Name(), "command", task.Command, "term", task.Order.Term)
	}
	var rendered *render.Rendering
	if task.Command == spec.CommandStatus && r.prepared != nil && r.prepared.epoch == m.Epoch {
		rendered = r.prepared.status
	}
	a.steps.Go(func() {
		defer cancel()
		c.result = j.hooks.Replicate(ctx, task, rendered)
		a.inbox.finished(outcome{key: j.key, replicated: &c})
	})
	return time.Time{}
}

// startedProcess identifies the exec of the main process of a member with a duty, once that has passed its startup.
func (r *runtime) startedProcess() string {
	if r.part.Duty.Standing == 0 {
		return ""
	}
	p := r.procs[r.part.Template.Processes[0].Name]
	if p == nil || p.exec.PID == 0 || !p.state.Started {
		return ""
	}
	return fmt.Sprintf("%d/%d/%d", p.exec.Epoch, p.exec.PID, p.exec.Since.UnixNano())
}

// advanced notifies the loop that a replication command has reported progress.
func (j job) advanced(task reconcile.Task, p spec.ByteProgress) {
	j.inbox.finished(outcome{key: j.key, replicated: &replicationCall{task: task, epoch: j.step.Epoch, progress: &p}})
}

// replicated records the progress or the outcome of a task.
func (r *runtime) replicated(c replicationCall, now time.Time) {
	if c.progress != nil {
		if c.epoch == r.assigned.epoch {
			r.replicator.NoteProgress(c.task, *c.progress)
		}
		return
	}

	r.replicating = nil
	if c.epoch == r.assigned.epoch {
		r.replicator.Finish(r.part.Duty, c.task, c.result, now)
	}
}
