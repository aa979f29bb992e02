package agent

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// backedUp returns a main process with a backup and the given hooks.
func backedUp(hooks ...string) spec.Process {
	p := hooked("main", hooks...)
	p.Limits = &spec.Limits{Memory: "1Gi", OOMScore: new(-900)}
	p.Backups = []spec.Backup{{
		Name: "nightly", Command: []string{"/hook/backup", "${member.name}"}, Every: spec.Duration(time.Hour), Limits: &spec.Limits{Memory: "64Mi", Nice: new(10)},
	}}
	return p
}

func (w *fixture) backup() state.BackupRecord { return w.View().Set("default", "web").Backups[0] }

// startBackup starts a run on web-0 and lets a second pass.
func (w *fixture) startBackup() {
	w.t.Helper()
	b := w.backup()
	w.apply(&state.StartBackup{Namespace: "default", Set: "web", Name: "nightly", IfEpoch: w.member(0).Epoch, IfLatest: b.Latest().ID})
	settle(time.Second)
}

// backupsHang makes every backup run until it is canceled, and returns how many are running.
func (w *fixture) backupsHang() *atomic.Int32 {
	var running atomic.Int32
	w.hookRuns(func(ctx context.Context, r keeper.Run) (keeper.RunResult, error) {
		if r.Cgroup == "" {
			return keeper.RunResult{}, nil
		}
		running.Add(1)
		defer running.Add(-1)
		<-ctx.Done()
		return keeper.RunResult{}, ctx.Err()
	})
	return &running
}

func TestBackupResults(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(withVolume, backedUp())()
		for _, c := range []struct {
			result  keeper.RunResult
			err     error
			failure string
		}{
			{keeper.RunResult{Code: 3, Output: []byte("private rows")}, nil, "the command exited with status 3"},
			{keeper.RunResult{TimedOut: true, Signal: "SIGKILL"}, nil, "the command timed out after 4h0m0s"},
			{keeper.RunResult{Signal: "SIGKILL"}, nil, "the command was killed by signal SIGKILL. The command may have exceeded its memory limit"},
			{keeper.RunResult{}, keeper.ErrDown, "the command failed: " + keeper.ErrDown.Error()},
			{keeper.RunResult{}, nil, ""},
		} {
			w.hookRuns(func(_ context.Context, r keeper.Run) (keeper.RunResult, error) {
				if r.Cgroup != "backup.nightly" || r.Epoch != 0 || r.Limits.MemoryMax != 64<<20 || *r.Nice != 10 || r.OOMScore != nil ||
					!strings.HasSuffix(r.Log, "/backup-nightly.log") || !slices.Equal(r.Argv, []string{"/hook/backup", "web-0"}) {
					t.Errorf("the backup ran with unexpected settings: %+v", r)
				}
				return c.result, c.err
			})
			w.keeper.did()
			w.startBackup()
			if b, did := w.backup(), w.keeper.did(); b.Running != nil || b.Latest().Failure != c.failure || runsOf(did, "/hook/backup") != 1 {
				t.Errorf("after %v the latest run is %+v, want failure %q", did, b.Latest(), c.failure)
			}
		}
		if got := w.want(0, spec.MemberRunning, true).Seen.Backups; len(got) != 1 {
			t.Errorf("the member's report keeps old results: %v", got)
		}
	})
}

func TestABackupDelaysNeitherHooksNorStops(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		running := w.backupsHang()
		defer w.oneRunning(withVolume, backedUp(spec.HookOnFormed))()
		w.startBackup()
		m := w.member(0)
		w.apply(&state.AskHook{Namespace: "default", Set: "web", Hook: spec.HookOnFormed, IfEpoch: m.Epoch, IfGeneration: m.Generation, IfSet: 1})
		settle(time.Second)
		if got := w.member(0).Asked.State; got != spec.HookSucceeded || running.Load() != 1 {
			t.Errorf("got hook state %q with %d running backups, want Succeeded with 1", got, running.Load())
		}
		w.stop(0)
		settle(time.Second)
		if w.want(0, spec.MemberStopped, false); running.Load() != 0 {
			t.Error("the backup outlives its member")
		}
	})
}

func TestABackupFailsWhenItsProcessExits(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		running := w.backupsHang()
		defer w.oneRunning(withVolume, backedUp())()
		w.startBackup()
		if err := w.keeper.crash("default/web-0", "main", 0); err != nil {
			t.Fatal(err)
		}
		settle(time.Second)
		if b := w.backup(); running.Load() != 0 || b.Latest().Failure != errBackupOutlived.Error() {
			t.Errorf("got %d running backups and latest run %+v, want none running and a failure because the process exited", running.Load(), b.Latest())
		}
	})
}

func TestTheNextAgentRepeatsNoBackup(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		running := w.backupsHang()
		end := w.oneRunning(withVolume, backedUp())
		w.startBackup()
		end()
		defer w.running(nil)()
		settle(time.Minute)
		if did := w.keeper.did(); running.Load() != 0 || runsOf(did, "/hook/backup") != 1 || w.backup().LastSuccess != nil {
			t.Errorf("got keeper calls %v and record %+v, want one run and no success", did, w.backup())
		}
	})
}
