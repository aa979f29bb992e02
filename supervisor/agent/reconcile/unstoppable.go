package reconcile

import (
	"supd/raftstore/state"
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

// stuck returns the observation of a member whose stop does not finish; ok is false for any other.
func stuck(m *state.Member, s Observed) (obs state.Observation, ok bool) {
	if !s.unstoppable() || m.Seen.Epoch != m.Epoch || m.Seen.Phase == spec.MemberStopped {
		return obs, false
	}
	obs = m.Seen
	obs.Ready, obs.Steady = false, false
	obs.Reason, obs.Message = s.Failure.Reason, s.Failure.Message
	return obs, true
}

// ShownAsStuck reports whether the log already shows that a member is out of service, and its end cannot be confirmed. On a
// failed disk, that lasts until an administrator acts, so the node's other members must not wait for it.
func ShownAsStuck(m *state.Member, failures int) bool {
	keepsFailing := m.Seen.Phase == spec.MemberFailed && failures >= stuckAfter
	return m.Seen.Epoch == m.Epoch && !m.Seen.Ready && (keepsFailing || m.Seen.Reason == spec.ReasonDeposed)
}
