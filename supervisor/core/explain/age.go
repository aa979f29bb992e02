package explain

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// becameUnhealthy returns when a member became unhealthy, or when it was last known to be healthy. It returns the zero time
// if that was not recorded.
func (s memberState) becameUnhealthy(v *state.View) time.Time {
	switch {
	case s.unconfirmed != nil:
		return s.unconfirmed.Since
	case s.unrecorded:
		return time.Time{}
	}
	m := s.member
	if n := v.Node(m.Node); n != nil && n.State != spec.NodeReady {
		return n.Since
	}
	if m.ReadySince.IsZero() && m.Seen.CannotRun() { // the trouble of an earlier start may have had another cause
		return spec.Later(m.UnreadySince, m.RunningSince())
	}
	for _, t := range []time.Time{m.UnreadySince, m.ReadySince, m.RunningSince()} {
		if !t.IsZero() {
			return t
		}
	}
	return m.CreatedAt
}

// recoveredAfter is how long a member must stay ready for its next failure to count as a new problem.
const recoveredAfter = time.Minute

// troubleSince is becameUnhealthy, except that short periods of readiness between crashes or failed probes do not reset it.
// It reads the namespace's events, so it is too slow for lists of members.
func (s memberState) troubleSince(v *state.View) time.Time {
	last, m := s.becameUnhealthy(v), s.member
	runsCurrentStart := m.Desired == state.DesiredRun && m.Seen.Epoch == m.Epoch
	neverReady := m.ReadySince.IsZero()
	if last.IsZero() || s.unconfirmed != nil || !runsCurrentStart || neverReady {
		return last
	}
	if m.Seen.ExitedEarly {
		return spec.Earlier(last, m.RunningSince())
	}

	// Replay the member's events to find the first failure that no lasting recovery has followed.
	var began, readyAt time.Time
	object, restarts := "member/"+m.Name(), 0
	for e := range v.EventsOf(m.Namespace) {
		if e.Object != object {
			continue
		}
		if n := e.Facts.Restarts; n > 0 {
			if n > restarts+1 { // the events of the crashes in between were trimmed
				readyAt = time.Time{}
			}
			restarts = n
		}

		switch e.Reason {
		case eventStarted:
			began = time.Time{}
			readyAt = time.Time{}
			restarts = 0
		case eventReady:
			readyAt = e.At
		case spec.ReasonNotReady:
			if began.IsZero() || (!readyAt.IsZero() && e.At.Sub(readyAt) >= recoveredAfter) {
				began = e.At
			}
			readyAt = time.Time{}
		}
	}
	return spec.Earlier(last, began)
}
