package state

import (
	"time"

	"supd/supervisor/spec"
)

// ProgressDeadline is how long a set may go without progress before it counts as stalled.
func (s *Set) ProgressDeadline() time.Duration { return s.Spec.StalledAfter() }

// Moved returns when a set last made progress: its definition changed, a pull or rejoin advanced, or a member was reserved, asked to stop,
// started, moved, ran a hook, became available or became unhealthy. A flapping member is never progress. It counts as newly
// unhealthy only if it was healthy for a whole deadline, and as available only once it is proven.
func (v *View) Moved(s *Set, now time.Time) time.Time {
	at := spec.Later(spec.Later(s.ScaledAt, s.UpdatedAt), spec.Later(s.ResumedAt, v.pulledAt(s)))
	members := v.SetMembers(s.Meta.Namespace, s.Meta.Name)
	for _, m := range members {
		at = spec.Later(at, v.memberMoved(s, m, now))
	}

	stallsAt := at.Add(s.ProgressDeadline())
	for _, m := range members {
		at = spec.Later(at, v.hookMoved(m, stallsAt, now))
	}
	if at.After(now) { // a node's clock may be ahead
		return now
	}
	return at
}

// hookMoved returns when m's requested hook last counted as progress. A hook does so while it runs within its own time limit. Once it
// has failed twice, only an attempt that began before the set stalled counts, or else the retries would hide that stall forever.
func (v *View) hookMoved(m *Member, stallsAt, now time.Time) time.Time {
	a := m.Asked
	if a == nil {
		return time.Time{}
	}
	keepsFailing := a.State != spec.HookSucceeded && (a.Times > 2 || (a.Times == 2 && a.State == spec.HookFailed))

	switch {
	case now.Before(v.HookDeadline(m)) && (!keepsFailing || a.At.Before(stallsAt)):
		return now
	case keepsFailing:
		return time.Time{}
	}
	return a.At
}

func (v *View) memberMoved(s *Set, m *Member, now time.Time) time.Time {
	if m.StoppedForMove() || v.IsRestoring(s, m) { // both have their own deadlines
		return now
	}

	at := m.CreatedAt
	if m.LastMove != nil && !m.LastMove.Move.StoppedAt.IsZero() {
		at = spec.Later(at, m.LastMove.At)
	}
	if n := v.Node(m.Node); n != nil && n.State != spec.NodeReady {
		at = spec.Later(at, n.Since)
	}
	if m.Seen.Epoch == m.Epoch && m.Epoch != 0 {
		at = spec.Later(at, spec.Later(m.RunningSince(), m.StartedSince()))
	}
	if m.Seen.Reason == spec.ReasonInit { // a retry keeps the reason of its failure, so a copy that starts over is no progress
		at = spec.Later(at, m.Checked.Progress)
	}

	// Without a probe, each restart is briefly ready and renews UnreadySince.
	isFirstFailure := !m.Ready() && m.Seen.Restarts <= 1
	switch {
	case m.Stopping() || m.ReadySince.IsZero(),
		isFirstFailure && s.Current == s.Revision,
		m.UnreadySince.Sub(m.ReadySince) >= s.ProgressDeadline():
		at = spec.Later(at, m.UnreadySince)
	case !m.Ready() || !m.Seen.Steady: // a flapping member is not progress
	default:
		settled := m.ReadySince.Add(s.SettlesAfter(m))
		switch {
		case !now.Before(settled):
			at = spec.Later(at, settled)
		case !s.Rolling(m) || !m.diedAgain(s.Spec.ProvenAfter()):
			return now
		}
	}
	return at
}

// Stalls returns when the set counts as stalled if it makes no more progress. ever is false while its rollout is paused,
// it is stopped, or the cluster is frozen.
func (v *View) Stalls(s *Set, now time.Time) (at time.Time, ever bool) {
	idleByStop := s.Stopped != nil && !s.Deleting && !v.RepairsDespiteStop(s)
	if s.Paused != nil || idleByStop || v.Cluster.Frozen != nil {
		return time.Time{}, false
	}
	if failed := v.FailedSteps(s); len(failed) > 0 && !s.Deleting {
		return failed[0].At, true
	}
	return v.Moved(s, now).Add(s.ProgressDeadline()), true
}
