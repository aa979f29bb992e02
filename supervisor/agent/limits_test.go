package agent

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

func TestFailureOfLimits(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		spec.ReasonNeedsCgroup: errors.New("cannot limit memory"), spec.ReasonNeedsRoot: syscall.EPERM,
	} {
		if got := failure.Of(&keeper.ErrExec{Step: "limits", Err: err}); got.Reason != want {
			t.Errorf("error %v: got reason %s, want %s", err, got.Reason, want)
		}
	}
}

// An OOM kill is the reason of the process's last exit. During the backoff, it is also the member's reason.
func TestOutOfMemoryIsReported(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *fixture) {
		defer w.oneRunning(nil, sleeper("main"))()
		w.want(0, spec.MemberRunning, true)
		w.keeper.mu.Lock()
		r := w.keeper.rows[row("default/web-0", "main")]
		r.State, r.PID, r.OOMKills, r.Message = keeper.Backoff, 0, 1, "out of memory: the memory limit is 5 bytes"
		r.LastExit = keeper.Exit{Code: -1, Signal: "SIGKILL", OOMKilled: true, At: time.Now()}
		w.keeper.bumpLocked()
		w.keeper.mu.Unlock()
		settle(time.Second)
		seen := w.member(0).Seen
		if seen.Reason != spec.OOMKilled || !strings.Contains(seen.Message, "the memory limit is 5 bytes") ||
			seen.Processes[0].LastExit == nil || seen.Processes[0].LastExit.Reason != spec.OOMKilled {
			t.Errorf("got %+v, want OOMKilled as the reason of the member and of its last exit", seen)
		}
	})
}
