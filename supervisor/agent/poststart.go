package agent

import (
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// postStart is the state of a process's postStart hook.
type postStart struct {
	known     bool      // whether the hook is due for this exec has been decided
	pending   bool      // it is due, and has not succeeded
	deferred  bool      // it is due, but waits for READY=1
	trouble   string    // why it cannot be run
	failed    string    // why it failed
	failures  int       // in a row, across restarts in place
	restartAt time.Time // when the process is restarted for the failure
}

// reset clears the outcome after the process has exited.
func (h *postStart) reset() {
	h.pending, h.deferred = false, false
	h.failed = ""
	h.restartAt = time.Time{}
}

// restartDue reports whether the hook has failed and the restart delay has passed.
func (h *postStart) restartDue(now time.Time) bool {
	return h.failed != "" && !now.Before(h.restartAt)
}

// ended records the hook's outcome. Repeated failures back off here, because the keeper's own backoff increases only
// when a process exits soon after it starts.
func (h *postStart) ended(s spec.HookStatus, now time.Time) {
	h.trouble = ""
	if s.State == spec.HookSucceeded {
		h.pending, h.failures = false, 0
		return
	}
	h.failed = s.Message
	h.failures++
	h.restartAt = now
	if h.failures > 1 {
		h.restartAt = now.Add(retry.Backoff(h.failures-1, time.Second, time.Minute))
	}
}

// wantsPost reports whether postStart is due for the current exec.
func (p *procRuntime) wantsPost() bool { return p.pid != 0 && p.post.pending && p.post.failed == "" }

// pastPostStart reports whether probes may begin: the postStart hook has succeeded, or the process had none when it was
// started. While it is unknown what an earlier agent did, it returns false and the process keeps its last state.
func (p *procRuntime) pastPostStart(t *spec.Template, proc spec.Process, done *prepared, now time.Time) bool {
	if hooked := spec.AfterExec.In(proc); !p.post.known {
		switch {
		case !hooked:
		case done == nil || done.epoch != p.epoch:
			return false
		default:
			isDue := !done.hooked[proc.Name].Equal(p.exec)
			p.post.deferred = isDue && awaitsReady(t, proc)
			p.post.pending = isDue && !p.post.deferred
		}
		p.post.known = true
	} else if !hooked {
		p.post.reset()
	} else if p.post.deferred && !awaitsReady(t, proc) { // the probe was removed
		p.post.endDeferral()
	}
	if !p.post.pending {
		return true
	}
	p.reset(now)
	p.state.Message = ""
	return false
}

// awaitsReady reports whether postStart follows the startup probe, as ExecStartPost follows READY=1.
func awaitsReady(t *spec.Template, proc spec.Process) bool {
	return t.SystemdDefaults && proc.Startup != nil && proc.Startup.Notify
}

func (h *postStart) endDeferral() { h.deferred, h.pending = false, true }
