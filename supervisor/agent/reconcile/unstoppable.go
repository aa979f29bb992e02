package reconcile

import (
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// stuckAfter is the number of failed attempts after which a stop is reported as stuck: most need only a moment.
const stuckAfter = 4

// unstoppable reports whether the member has a running process that the node cannot stop, because the keeper has lost
// its record. The failure names the process.
func (s Observed) unstoppable() bool {
	if s.Failure == nil || s.Failures < stuckAfter {
		return false
	}
	return s.Failure.Reason == spec.ReasonStillRunning || s.Failure.Reason == spec.ReasonStillLocked
}

// exitAfterKill leaves the kernel time to free the memory of a large process.
const exitAfterKill = 15 * time.Second

// stuck is Observe for a member that is stopping. It reports only a stop that does not finish.
func stuck(p Part, s Observed) (obs state.Observation, next time.Time, ok bool) {
	m := p.Member
	if m.Seen.Epoch != m.Epoch || m.Seen.Phase == spec.MemberStopped {
		return obs, next, false
	}

	obs = m.Seen
	obs.Ready, obs.Steady = false, false
	if s.unstoppable() {
		obs.Reason, obs.Message = s.Failure.Reason, s.Failure.Message
		return obs, next, true
	}

	for _, r := range s.Records {
		switch due := r.KillAt.Add(exitAfterKill); {
		case r.State != keeper.Stopping || r.KillAt.IsZero():
		case s.Now.Before(due):
			next = spec.Earlier(next, due)
		default:
			obs.Reason = spec.ReasonStillRunning
			obs.Message = describeUnfinishedKill(r, m.Node)
			return obs, next, true
		}
	}

	// A server whose final save has failed keeps running, like one that hangs. A user must learn of that long before its kill.
	for _, r := range s.Records {
		timeout, saves := p.SaveTimeouts[r.Process]
		signalled := r.KillAt.Add(-r.StopTimeout)

		switch due := signalled.Add(spec.DefaultStopTimeout.D()); {
		case !saves || r.State != keeper.Stopping || !due.Before(r.KillAt):
		case s.Now.Before(due):
			next = spec.Earlier(next, due)
		default:
			obs.Reason = spec.ReasonSlowShutdown
			obs.Message = fmt.Sprintf("process %s has not exited within %s. It is still saving its data, has failed to save it, or hangs. "+
				"supd kills it after %s, which loses the writes since its last snapshot. To repeat a failed save, run on node %s: kill -TERM %d",
				r.Process, spec.DefaultStopTimeout, timeout, m.Node, r.PID)
			return obs, next, true
		}
	}
	return state.Observation{}, next, false
}

// describeUnfinishedKill explains why a process is still stopping after SIGKILL.
func describeUnfinishedKill(r keeper.Status, node string) string {
	if hasExited := r.PID == 0; hasExited && r.Message != "" {
		return failure.OneLine("process " + r.Process + " has exited, but its stop cannot finish: " + r.Message +
			". If its disk has failed, unmount that disk. If the disk hangs, reboot node " + node)
	}
	return "process " + r.Process + " has not exited after SIGKILL, probably because it waits for a disk. If the disk does not recover, reboot node " + node
}

// ShownAsStuck reports whether the log already shows that a member is out of service, and its end cannot be confirmed. On a
// failed disk, that lasts until an administrator acts, so the node's other members must not wait for it.
func ShownAsStuck(m *state.Member, failures int) bool {
	keepsFailing := m.Seen.Phase == spec.MemberFailed && failures >= stuckAfter
	return m.Seen.Epoch == m.Epoch && !m.Seen.Ready && (keepsFailing || m.Seen.Reason == spec.ReasonDeposed)
}
