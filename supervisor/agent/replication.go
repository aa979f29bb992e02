package agent

import (
	"context"
	"fmt"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A member's replication commands run one at a time, in their own queue, so that no hook or step delays an
// election. A command is never cancelled for a newer order, because the two could then overlap in the database.

// replicationCall is the task in progress.
type replicationCall struct {
	task   reconcile.Task
	epoch  uint64
	cancel context.CancelFunc
	// overdueAt is when a status command counts as failed even if it has not returned, or zero.
	overdueAt time.Time
}

// statusPatience is longer than the time limit of the status command. A hung disk can keep a command from exiting, and the
// previous result must not stand in for it.
const statusPatience = 8 * time.Second

// replicate follows the member's main process, and begins the replication task that is due. It returns when the member
// needs another visit, or zero.
func (a *Agent) replicate(ctx context.Context, r *runtime, set *render.SetFacts, now time.Time, fresh reconcile.Fresh) time.Time {
	d, m := r.part.Duty, r.part.Member
	process := r.startedProcess()
	if c := r.replicating; c != nil {
		processChanged := !c.task.Survey && c.task.Process != process
		if c.epoch != r.assigned.epoch || processChanged {
			c.cancel()
		}
	}
	if d.Standing == 0 || m.Desired != state.DesiredRun || m.Ended() {
		return time.Time{}
	}

	r.replicator.Follow(d, process, m.Report())
	r.replicator.CheckIsolation(a.hasLease, r.part.Set.Spec.Failover.Wait(), now)
	epochAbandoned := r.givenUp >= m.Epoch
	awaitsRendering := process != "" && !r.rendered()
	if c := r.replicating; c != nil {
		if !c.overdueAt.IsZero() && !now.Before(c.overdueAt) {
			c.overdueAt = time.Time{}
			r.replicator.Finish(d, c.task, reconcile.TaskResult{Checks: r.replicator.Report.Checks, Failure: "the status command does not return"}, now)
		}
		return c.overdueAt
	}
	if r.replicator.Isolated || epochAbandoned || awaitsRendering {
		return time.Time{}
	}

	task, due, again := r.replicator.Next(d, fresh.MayStart(r.part), now)
	if !due {
		return again
	}

	ctx, cancel := context.WithCancel(ctx)
	r.replicating = &replicationCall{task: task, epoch: m.Epoch, cancel: cancel}
	if task.Command == spec.CommandStatus {
		r.replicating.overdueAt = now.Add(statusPatience)
		task.SilentPeers = a.silentPeers(r.part)
	}
	j := a.job(r, reconcile.Step{Process: r.part.Template.Processes[0].Name, Epoch: m.Epoch}, set)
	if task.Command == task.Order.Command && !task.Survey {
		a.log.Info("running replication command",
			"namespace", r.key.Namespace, "member", r.key.Name(), "command", task.Command, "term", task.Order.Term)
	}
	var rendered *render.Rendering
	if task.Command == spec.CommandStatus && r.prepared != nil && r.prepared.epoch == m.Epoch {
		rendered = r.prepared.status
	}
	a.steps.Go(func() {
		defer cancel()
		result := j.hooks.Replicate(ctx, task, rendered)
		a.inbox.finished(j.key, replicationEnd{task: task, epoch: j.step.Epoch, result: result})
	})
	return r.replicating.overdueAt
}

func (a *Agent) silentPeers(p reconcile.Part) string {
	doubted := func(node string) bool { return a.opts.Doubted != nil && a.opts.Doubted(node) }
	peers := reconcile.SilentPeers(a.opts.Views.View(), p, doubted)
	return strings.Join(xslices.Map(peers, func(m *state.Member) string { return fmt.Sprint(m.Ordinal, "=", m.IP) }), " ")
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
	j.inbox.finished(j.key, replicationProgress{task: task, epoch: j.step.Epoch, progress: p})
}

// replicationProgress is the progress of a replication command that is still running.
type replicationProgress struct {
	task     reconcile.Task
	epoch    uint64
	progress spec.ByteProgress
}

func (p replicationProgress) record(_ *Agent, r *runtime, _ time.Time) {
	if p.epoch == r.assigned.epoch {
		r.replicator.NoteProgress(p.task, p.progress)
	}
}

// replicationEnd is the result of a replication task.
type replicationEnd struct {
	task   reconcile.Task
	epoch  uint64
	result reconcile.TaskResult
}

func (end replicationEnd) record(_ *Agent, r *runtime, now time.Time) {
	r.replicating = nil
	if end.epoch == r.assigned.epoch {
		r.replicator.Finish(r.part.Duty, end.task, end.result, now)
	}
}
