// Package hooks runs a member's hooks and init steps.
//
// A table says which hooks print a value and what is saved when they succeed. The agent refers to hooks by their
// [spec.Moment] and gets a [reconcile.HookResults] back.
package hooks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/storage"
	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// Keeper is the part of the keeper that hooks need.
type Keeper interface {
	Run(ctx context.Context, r keeper.Run) (keeper.RunResult, error)
	Signal(ctx context.Context, member, process, sig string) error
	Update(ctx context.Context, member, process string, s keeper.Settings) error
	Changes(ctx context.Context, after uint64) (keeper.Table, error)
}

// Runner runs the hooks and init steps that belong to one step of a member. All fields are required.
type Runner struct {
	Keeper   Keeper
	Part     reconcile.Part
	Renderer render.Renderer
	Disk     *storage.Member
	Step     reconcile.Step
	// Decided is when the step was decided, on the clock that measures leases.
	Decided time.Duration
	// Record is the keeper's record of the step's process, if it has one.
	Record keeper.Status
	// Progress is called when a start reaches its n-th part, which writes to the named log.
	Progress func(n int, log, format string, args ...any)
	// Advanced is called when a replication command reports progress.
	Advanced func(reconcile.Task, spec.ByteProgress)
}

// Call is a hook that is due.
type Call struct {
	Hook, Process string
	// Exec is the exec that a process lifecycle hook applies to.
	Exec reconcile.ExecID
	// Run is the log's number for a requested run or a reload, or 0.
	Run uint64
	// Leaver is the removed member that a request is about, or nil.
	Leaver *state.Leaver
	// Peers is the hash of the new list of members, for OnNewPeers.
	Peers uint64
	// Certificate is the new certificate, for OnNewCertificate.
	Certificate storage.CertificateID
	// Definition replaces the process's hook of this name, if it is not nil.
	Definition *spec.Hook
	// ConfiguresAs is the server's role, and Passwords counts the changes of its passwords, for spec.ConfigureStep.
	ConfiguresAs state.ConfiguredAs
	Passwords    int
}

// ConfigureCall returns the step with which the database server of a process loads its configuration.
func ConfigureCall(process string, as state.ConfiguredAs) Call {
	command := spec.Hook{Command: []string{spec.ScriptDir + "/" + builtin.ConfigureCommand}}
	return Call{Hook: spec.ConfigureStep, Process: process, Definition: &command, ConfiguresAs: as}
}

// Run runs a hook of a running member to completion, including retries. An error means that the hook could not be run or
// that its outcome could not be saved. A failure of the hook itself is in the results.
func (hr *Runner) Run(ctx context.Context, c Call) (reconcile.HookResults, error) {
	r, err := hr.Disk.RenderAgain()
	if err != nil {
		return reconcile.HookResults{}, err
	}
	return hr.run(ctx, c, r)
}

// run runs a hook and reads its value, if it has one.
func (hr *Runner) run(ctx context.Context, c Call, r *render.Rendering) (results reconcile.HookResults, err error) {
	var output []byte
	status, err := hr.runAndSave(ctx, c, r, &output)
	if c.Hook == spec.ConfigureStep && status.State == spec.HookSucceeded {
		names := strings.Fields(hr.redactedLine(lastReport(output, wire.PendingRestartPrefix)))
		results.PendingRestart = append([]string{}, names...) // an empty list replaces an earlier one
	}

	v := table[c.Hook].value
	if err != nil || v == nil || status.State != spec.HookSucceeded {
		return results.WithStatus(status), err
	}
	if value, ok := v.parse(lastLine(output)); ok {
		return value.WithStatus(status), nil
	}
	status.State = spec.HookFailed
	status.Message = failure.OneLine("hook " + c.Hook + " must print a " + v.kind + " on its last line" + spec.QuoteOutput(strconv.Quote(hr.quotedLine(output))))
	if secretProcess(hr.Part.Template, c.Process) {
		status.Message = "hook " + c.Hook + " did not print a " + v.kind + " on its last line. Its output is in the log"
	}
	return results.WithStatus(status), nil
}

func (hr *Runner) runAndSave(ctx context.Context, c Call, r *render.Rendering, output *[]byte) (spec.HookStatus, error) {
	proc, _ := hr.Part.Process(c.Process)
	h, row := proc.Hooks[c.Hook], table[c.Hook]
	if c.Definition != nil {
		h = *c.Definition
	}
	if h.Signal != "" {
		return hr.sendSignal(ctx, c, h.Signal)
	}

	start, f := r.Starts[c.Process], r.Facts[c.Process]
	if c.Leaver != nil {
		f = f.WithLeaver(hr.Renderer.LeaverFacts(*c.Leaver))
	}
	do, err := hr.actionOf(c, h, start.Exec, f)
	if err != nil {
		return hookEnd(c, 0, err), nil
	}
	do.lock, do.output = start.Lock, output

	attempts, err := hr.runWithRetries(ctx, c, h, do)
	if err != nil && !failedHook(err) {
		return spec.HookStatus{}, err
	}

	status := hookEnd(c, attempts, err)
	status.Message = render.RedactMessage(hr.Renderer.Redactor, status.Message) // before it is written to disk
	return status, hr.Disk.Save(func(m *storage.SavedState) {
		if err == nil {
			delete(m.Attempts, attemptKey(c))
			row.saveSuccess(hr, m, c)
		}
		// A request has exactly one outcome, even if the agent exits before reporting it. Values are not saved, so a hook
		// that prints one runs again in that case.
		if c.Run != 0 && row.value == nil {
			m.Runs[c.Hook] = status
		}
	})
}

func (h hook) saveSuccess(hr *Runner, m *storage.SavedState, c Call) {
	if h.save != nil {
		h.save(hr, m, c)
	}
}

// sendSignal runs a hook that is a signal to its process.
func (hr *Runner) sendSignal(ctx context.Context, c Call, sig string) (spec.HookStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, reconcile.KeeperTimeout)
	defer cancel()
	if err := hr.Keeper.Signal(ctx, hr.Part.Key.String(), c.Process, sig); err != nil {
		return spec.HookStatus{}, err
	}
	return hookEnd(c, 1, nil), hr.Disk.Save(func(m *storage.SavedState) { table[c.Hook].saveSuccess(hr, m, c) })
}

// attemptKey is the hook's key in the saved attempts.
func attemptKey(c Call) string { return "hook " + c.Hook + " " + c.Process }

// runWithRetries runs a hook, retries it with backoff, and returns the number of attempts.
func (hr *Runner) runWithRetries(ctx context.Context, c Call, h spec.Hook, do action) (attempts int, err error) {
	proc, _ := hr.Part.Process(c.Process)
	run := keeper.Run{
		Member: hr.Part.Key.String(), Process: c.Process, Exec: do.exec,
		Timeout: spec.DefaultHookTimeout.D(), MaxOutput: maxInitOutput, Fence: hr.Part.Fenced(),
	}
	if h.Timeout != nil {
		run.Timeout = h.Timeout.D()
	}
	run.Grace = min(hookGrace, reconcile.SettingsOf(hr.Part, proc, 0).StopTimeout)
	if spec.MomentOf(c.Hook).PrecedesStart() {
		run.Epoch = hr.Step.Epoch
		run.Lock = do.lock
		run.Decided = hr.Decided
	}

	for try := 0; try <= h.Retries; try++ {
		if try > 0 && !retry.Pause(ctx, retry.Backoff(try, 100*time.Millisecond, 5*time.Second)) {
			return attempts, ctx.Err()
		}
		if attempts, err = hr.beginAttempt(c); err != nil {
			return attempts, err
		}

		if do.request != nil {
			if err = do.get(ctx, c.Hook, run.Timeout); err == nil || !failedHook(err) {
				return attempts, err
			}
			continue
		}
		run.Env = withVar(do.exec.Env, "SUP_ATTEMPT", strconv.Itoa(attempts))
		err = hr.try(ctx, commandRun{
			what: "hook " + c.Hook, log: hr.Part.Template.HookLog(c.Process, c.Hook), reason: spec.ReasonHookFailed, attempt: attempts,
			secret: secretProcess(hr.Part.Template, c.Process), run: run, output: do.output, volumes: hr.Part.VolumesWritten(proc),
			explains: c.Hook == spec.ConfigureStep,
		})
		if err == nil || !failedHook(err) {
			return attempts, err
		}
	}
	return attempts, err
}

// errInterrupted is the outcome of a leave hook whose agent has exited.
var errInterrupted = errors.New("was interrupted, because supd was restarted on its node")

// beginAttempt counts an attempt, and returns its number. A leave hook ends with its agent, and may have done half of its work by then.
// Its outcome is therefore saved as a failure in advance, so that the next agent reports it instead of silently starting over.
func (hr *Runner) beginAttempt(c Call) (attempts int, _ error) {
	err := hr.Disk.Save(func(m *storage.SavedState) {
		m.Attempts[attemptKey(c)]++
		attempts = m.Attempts[attemptKey(c)]
		if c.Hook == spec.HookOnLeave || c.Hook == spec.HookAfterLeave {
			m.Runs[c.Hook] = hookEnd(c, attempts, fmt.Errorf("hook %s %w", c.Hook, errInterrupted))
		}
	})
	return attempts, err
}

// failedHook reports whether err means that the hook itself failed.
func failedHook(err error) bool {
	f, ok := errors.AsType[*failure.Error](err)
	return ok && f.Reason == spec.ReasonHookFailed
}

func hookEnd(c Call, attempts int, err error) spec.HookStatus {
	s := spec.HookStatus{Name: c.Hook, Process: c.Process, Run: c.Run, State: spec.HookSucceeded, Attempts: attempts, At: time.Now().UTC().Round(0)}
	if err != nil {
		s.State, s.Message = spec.HookFailed, failure.OneLine(err.Error())
	}
	return s
}

// secretProcess reports whether the named process has secrets, which its output may reveal.
func secretProcess(t *spec.Template, name string) bool {
	i := slices.IndexFunc(t.Processes, func(p spec.Process) bool { return p.Name == name })
	return i >= 0 && t.KnowsSecret(t.Processes[i].Exec, t.Processes[i].Files)
}
