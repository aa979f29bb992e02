package state

import (
	"time"

	"supd/supervisor/spec"
)

// Departure is how far a member has left its set. It is derived from the stored fields, and is never stored itself.
// supervisor/agent/hooks/DESIGN.md shows the transitions.
type Departure int

// The states of a member's departure.
const (
	// Staying means that the set wants the member.
	Staying Departure = iota
	// Surplus means that the set no longer wants the member, and that its removal has not begun.
	Surplus
	// HookRunning means that the member is running its onLeave hook.
	HookRunning
	// HookFailed means that the hook has failed, or was ended by a stop of the member. It may still have taken effect.
	HookFailed
	// Left means that the hook has succeeded. The member is removed even if the set wants its ordinal again.
	Left
	// Dismissed means that the member is being stopped for its removal, although no onLeave hook has succeeded for it.
	Dismissed
	// Cancelling means that the set wants the member again, but its hook is still running.
	Cancelling
	// Cancelled means that this hook has ended without success, and that no user has checked the program's list since.
	Cancelled
	// Recalled means that the set wants a dismissed member again. KeepMember makes it stay.
	Recalled

	departureCount
)

// departures has the consequences of each state. The methods of the same names describe the columns.
var departures = [departureCount]struct{ stays, runsHook, mayDropOut, isFinal bool }{
	Staying:     {stays: true},
	Surplus:     {},
	HookRunning: {runsHook: true, mayDropOut: true},
	HookFailed:  {mayDropOut: true},
	Left:        {isFinal: true},
	Dismissed:   {isFinal: true},
	Cancelling:  {stays: true, runsHook: true, mayDropOut: true},
	Cancelled:   {stays: true},
	Recalled:    {stays: true},
}

// Stays reports whether the member remains in the set. All other members are removed, one at a time.
func (d Departure) Stays() bool { return departures[d].stays }

// RunsHook reports whether the member's onLeave hook is running, which supd does not interrupt.
func (d Departure) RunsHook() bool { return departures[d].runsHook }

// MayDropOut reports whether the program may drop the member at any moment, so that it uses the budget even while it is healthy.
func (d Departure) MayDropOut() bool { return departures[d].mayDropOut }

// IsFinal reports whether the member never starts again. It need not be healthy, and gets no other revision.
func (d Departure) IsFinal() bool { return departures[d].isFinal }

// Departure returns how far a member of s has left.
func (s *Set) Departure(m *Member) Departure {
	isKept := s.Wants(m.Ordinal) && !s.wasEndedByHook(m)
	runsHook := m.Runs(spec.HookOnLeave) && m.Desired == DesiredRun && !m.MayStart()

	switch {
	case m.RanOnLeave():
		return Left
	case isKept && m.Desired == DesiredGone:
		return Recalled
	case isKept && runsHook:
		return Cancelling
	case isKept && m.LeaveCancelled:
		return Cancelled
	case isKept:
		return Staying
	case m.Desired == DesiredGone:
		return Dismissed
	case runsHook:
		return HookRunning
	case m.hasOpenLeave():
		return HookFailed
	}
	return Surplus
}

// leaveTakesEffect is how long after its end an onLeave hook may still be what has made its member unready.
const leaveTakesEffect = time.Minute

// wasEndedByHook reports whether a scale-up came too late, because the member has not been ready since its unfinished onLeave hook.
// The program has probably dropped that member, so it finishes leaving and joins again. If that would delete its volumes, a failing
// probe is not evidence enough.
func (s *Set) wasEndedByHook(m *Member) bool {
	if !m.LeaveCancelled || !m.hasOpenLeave() || m.Ready() {
		return false
	}
	followsHook := m.UnreadySince.Before(m.Asked.At.Add(leaveTakesEffect))
	return followsHook && (m.Seen.CannotRun() || !s.DeletesVolumes())
}

// hasOpenLeave reports whether the member was asked to run onLeave, in any epoch, and the hook has not succeeded.
func (m *Member) hasOpenLeave() bool { return m.Asked.isFor(spec.HookOnLeave, nil) && !m.RanOnLeave() }
