package hooks

import (
	"context"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// backupGrace is the time between SIGTERM and SIGKILL for a backup. It is short, because a member does not count as
// stopped until its backups have exited.
const backupGrace = time.Second

// Backup executes the run of b that is in progress in the log. The command runs like a hook of the main process, but
// in its own cgroup. An error never includes its output.
func (hr *Runner) Backup(ctx context.Context, b state.Backup) error {
	r, err := hr.Disk.RenderAgain()
	if err != nil {
		return err
	}
	main := hr.Part.Template.Processes[0].Name
	x, err := render.BackupExec(b.Definition, r.Starts[main].Exec, r.Facts[main])
	if err != nil {
		return err
	}

	attempt := b.Failures + 1
	x.Env = withVar(x.Env, "SUP_ATTEMPT", strconv.Itoa(attempt))
	return hr.try(ctx, commandRun{
		what: "the command", log: spec.BackupLog(b.Name), reason: spec.ReasonBackupFailed, attempt: attempt, unquoted: true,
		run: keeper.Run{
			Member: hr.Part.Key.String(), Process: main, Exec: x, Timeout: b.Running.Timeout.D(), Grace: backupGrace, MaxOutput: maxInitOutput,
			Fence: hr.Part.Fenced(), Limits: render.LimitsOf(b.Definition.Limits),
			Cgroup: "backup." + b.Name, // no process has a dot in its name
		},
	})
}
