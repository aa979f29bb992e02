package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/api"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// stoppedSessions are the stopped members that have a session. A session adds its member before it reads the View, and a
// start checks the set after it was decided from a View. So either the session sees the start, or the start sees the
// session.
type stoppedSessions struct{ members sync.Map } // by reconcile.Key

// mayPrepare refuses to prepare a start during a session, because that empties scratch directories and writes to volumes.
func (ss *stoppedSessions) mayPrepare(k reconcile.Key) error {
	if _, open := ss.members.Load(k); open {
		return failure.Newf(spec.ReasonStillLocked,
			"a supctl exec or supctl cp session is using the member's volumes. The member starts when the session ends")
	}
	return nil
}

// sessionEnd is the result of a session on a stopped member.
type sessionEnd struct{}

// record notes that the session may have created the run directory, and retries a start that was waiting for the session.
func (sessionEnd) record(_ *Agent, r *runtime, _ time.Time) {
	r.hasRunDir = true
	r.retry = time.Time{}
}

// execStopped runs a command on the volumes of a member that a user has stopped.
func (a *Agent) execStopped(ctx context.Context, s *Session, k reconcile.Key, process string, o api.ExecOptions, files []*os.File) (err error) {
	if _, open := a.tools.sessions.members.LoadOrStore(k, nil); open {
		busy := cannotRun(k, o, "the member is stopped, and another exec or cp session is using its volumes. Close that session first")
		busy.Reason = spec.ReasonStillLocked
		return transient{busy}
	}
	release := func() {
		a.tools.sessions.members.Delete(k)
		a.inbox.finished(k, sessionEnd{})
	}
	defer func() {
		if err != nil {
			release()
		}
	}()

	v := a.opts.Views.View()
	part := reconcile.SessionPart(v, a.opts.Node, k)
	switch {
	case !a.lease.Fresh(v).Start:
		return transient{cannotRun(k, o,
			"node "+a.opts.Node+" cannot confirm with the leader that the member is still stopped. For details, run: supctl status")}
	case !reconcile.StoppedByUser(v, part.Member) || part.Template == nil:
		return transient{cannotRun(k, o, "the member was started or changed while the session was being opened")}
	}
	if why := reconcile.WhyNoSession(v, a.opts.Node, part); why != "" {
		return cannotRun(k, o, why)
	}

	t, err := a.sessionTool(ctx, v, part, process, o)
	if err != nil {
		return err
	}
	s.open, err = a.runLocked(ctx, part, t, files)
	if errors.Is(err, keeper.ErrLocked) || errors.Is(err, keeper.ErrBusy) {
		return transient{cannotRun(k, o, err.Error())}
	}
	if err != nil {
		return execError(k.Name(), o, err)
	}

	over := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() { a.watchSession(s, part, over) })
	s.release = sync.OnceFunc(func() {
		close(over)
		watch.Wait()
		release()
	})
	return nil
}

// sessionTool prepares the member's directories, and returns the command with everything that the process would get.
func (a *Agent) sessionTool(ctx context.Context, v *state.View, part reconcile.Part, process string, o api.ExecOptions) (keeper.Tool, error) {
	k := part.Key
	rd := a.sessionRenderer(v, part)
	rd.Session = true
	disk := a.storage.Member(rd, reconcile.Step{}, &sync.Mutex{}) // no step saves the state of a stopped member
	if err := a.tools.artifacts.Check(k.Namespace, part.Template); err != nil {
		return keeper.Tool{}, cannotRun(k, o, err.Error())
	}

	r, err := disk.PrepareSession(ctx)
	if err != nil {
		return keeper.Tool{}, cannotRun(k, o, rd.Redactor.Apply(err.Error()))
	}
	start, ok := r.Starts[process]
	if !ok {
		return keeper.Tool{}, cannotRun(k, o, process+" is an init step or hook, not a process")
	}

	t := keeper.Tool{Member: k.String(), Name: "exec", Exec: start.Exec, Self: o.Copy, Locks: disk.Locks(), Limits: start.Limits}
	t.Argv, t.Env = o.Command, keeper.MergeEnv(t.Env, terminalEnv(o))
	if upgrade := part.Set.Upgrade; upgrade.Converts(k.Ordinal) {
		t.Env = keeper.MergeEnv(t.Env, []string{spec.UpgradeVariable + "=" + strconv.Itoa(upgrade.To)})
	}
	if !o.Copy {
		t.Mounts = append(t.Mounts, rd.SessionMounts(r, process, o.Command)...)
	}
	t.PrivateNetwork, t.Address = !t.Address.IsZero(), keeper.Address{}
	return t, nil
}

// runLocked starts the tool of a session. A stop is reported just before the loop drops the keeper's records, which the
// keeper refuses while the locks are held. So it drops them first, which also fails if a process is still running.
func (a *Agent) runLocked(ctx context.Context, part reconcile.Part, t keeper.Tool, files []*os.File) (*keeper.OpenSession, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, p := range part.Template.Processes {
		if err := a.opts.Keeper.Forget(ctx, t.Member, p.Name); err != nil && !errors.Is(err, keeper.ErrNotFound) {
			return nil, err
		}
	}
	return a.opts.Keeper.RunTool(ctx, t, files...)
}

// watchSession ends a session when it may no longer use the volumes, or returns when over is closed.
func (a *Agent) watchSession(s *Session, was reconcile.Part, over <-chan struct{}) {
	// The first check repeats that of the opening, because a copy may have finished before the session got its lock.
	for check := reconcile.WhyNoSession; ; check = reconcile.WhyEndSession {
		changed := a.opts.Views.Changed()
		why := check(a.opts.Views.View(), a.opts.Node, was)
		if a.Forgotten() != "" {
			why = "the cluster has forgotten node " + a.opts.Node
		}
		if why != "" {
			s.ended.Store(spec.Errorf(spec.CodeRefused, "the command in member %s was terminated because %s", was.Key.Name(), why))
			s.Hangup()
			return
		}

		select {
		case <-changed:
		case <-time.After(time.Second): // the View of a forgotten node no longer changes
		case <-over:
			return
		}
	}
}

func cannotRun(k reconcile.Key, o api.ExecOptions, why string) *spec.Error {
	return spec.Errorf(spec.CodeRefused, "cannot run %s in member %s: %s", o.Command[0], k.Name(), why)
}

// notRunning explains a refusal of the keeper for a member whose process is not running.
func notRunning(v *state.View, k reconcile.Key, o api.ExecOptions, err error) error {
	m := v.Member(k.Namespace, k.Set, k.Ordinal)
	name := spec.WithNamespace(k.Name(), k.Namespace)
	if m != nil && v.StopOf(m) != nil {
		return transient{cannotRun(k, o, "the member is not running, but its stop has not finished yet. For details, run: supctl explain "+name)}
	}
	why := "the member is not running"
	if errors.Is(err, keeper.ErrBusy) {
		why = err.Error()
	}
	if len(v.MemberVolumes(k.Namespace, k.Set, k.Ordinal)) > 0 {
		why += fmt.Sprintf(". To run a command on the member's volumes, stop the member first (supctl stop %s)", name)
	}
	return cannotRun(k, o, why+". For details, run: supctl explain "+name)
}
