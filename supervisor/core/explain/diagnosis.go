package explain

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// diagnosis describes how a set differs from its definition and what is blocking it. The set's conditions, explanation
// and problems are all derived from it.
type diagnosis struct {
	view    *state.View
	facts   known.Facts
	set     *state.Set
	waits   []spec.Wait   // from the planner, most important first
	members []memberState // by ordinal
	memberCounts

	// unhealthy lists the desired members that are not known to be healthy, followed by the unassigned ordinals.
	unhealthy      []state.Unhealthy
	unhealthySince time.Time
	// awaitingAfterLeave names the removed members for which that hook is due.
	awaitingAfterLeave []string
	// failing is the lowest desired member that was started and is not healthy, or nil.
	failing *memberState

	progress    *spec.Progress // nil if no operation is in progress
	progressing spec.Condition // its message does not name a wait
	blocked     bool           // the first wait is what blocks that operation
	lastMoved   time.Time      // the last progress
	stalledAt   time.Time      // zero unless the work has made no progress for the set's progressDeadline
	canStall    bool           // false while an operator has put the set on hold
}

// memberCounts groups the members of a set by state.
type memberCounts struct {
	wanted, started, ready, available, updated int
	missing, unready, outdated, leaving, due   []string
	unsteady                                   []string      // ready, but not for long enough to be called steady
	running                                    []string      // of a stopped set: not known to have stopped
	stops                                      []*state.Stop // of the desired members that were stopped individually
	cancelling, cancelled                      []string      // wanted again after their onLeave hook had begun
	crashing                                   []string
	reloading                                  []string          // a reload is due or in progress
	unconfigured                               []string          // their database has not loaded its configuration
	settles                                    time.Duration     // how long the unavailable members must be ready
	unavailableSince                           time.Time         // earliest
	availableSince                             time.Time         // latest
	unknown                                    []string          // unconfirmed, and available when last reported
	unconfirmed                                *spec.Unconfirmed // of the first of these
	leaver                                     *state.Member     // a member whose onLeave hook has failed
}

// diagnose assesses a set. waits holds the planner's waits for this set.
func diagnose(v *state.View, s *state.Set, k known.Facts, waits []spec.Wait) *diagnosis {
	members := v.SetMembers(s.Meta.Namespace, s.Meta.Name)
	d := &diagnosis{view: v, facts: k, set: s, waits: waits, members: make([]memberState, len(members)), lastMoved: v.Moved(s, k.Now)}
	d.wanted = s.Replicas()

	for i, m := range members {
		ms := &d.members[i]
		*ms = stateOf(v, m, k)
		d.countHealth(*ms)
		d.countWork(*ms)
		if d.failing == nil && !ms.healthy && s.Wants(m.Ordinal) && m.Epoch != 0 {
			d.failing = ms
		}
	}
	d.findUnhealthy(members)
	for _, l := range v.AwaitingAfterLeave(s) {
		d.awaitingAfterLeave = append(d.awaitingAfterLeave, spec.MemberName(s.Meta.Name, l.Ordinal))
	}

	d.progress = d.measureProgress()
	d.progressing, d.blocked = d.pendingWork()

	var at time.Time
	at, d.canStall = v.Stalls(s, k.Now)
	inProgress := d.progressing.Status == "True"

	// A removed member takes the times of its progress with it, such as the end of an onLeave hook that has outlasted the deadline.
	if inProgress && len(v.FailedSteps(s)) == 0 {
		d.lastMoved = spec.Later(d.lastMoved, lastRemoval(v, s))
		at = d.lastMoved.Add(s.ProgressDeadline())
	}
	if d.canStall && inProgress && !d.heldByStop() && k.Now.After(at) {
		d.stalledAt = at
	}
	return d
}

// heldByStop reports whether the set is incomplete only because a user stopped it or some of its members.
func (d *diagnosis) heldByStop() bool {
	return (d.set.Stopped != nil && !d.set.Deleting) || d.progressing.Reason == spec.ReasonMembersStopped
}

// findUnhealthy lists what a scale-down would wait for.
func (d *diagnosis) findUnhealthy(members []*state.Member) {
	d.unhealthy = d.view.UnhealthyAmong(members, d.set, nil, func(m *state.Member) (bool, string, string) {
		ms := d.stateOf(m)
		return ms.healthy || !d.set.Wants(m.Ordinal), ms.reason, ms.message
	})
	for _, u := range d.unhealthy {
		since := d.set.ScaledAt
		if u.Member != nil {
			since = d.stateOf(u.Member).becameUnhealthy(d.view)
		} else {
			d.missing = append(d.missing, u.Name)
			d.unavailableSince = spec.Earlier(d.unavailableSince, since)
		}
		d.unhealthySince = spec.Earlier(d.unhealthySince, since)
	}
}

// stateOf returns the state of a member of the set.
func (d *diagnosis) stateOf(m *state.Member) memberState {
	i, _ := slices.BinarySearchFunc(d.members, m.Ordinal, func(ms memberState, ordinal int) int { return ms.member.Ordinal - ordinal })
	return d.members[i]
}

// describeUnhealthy returns one line for each unhealthy member, with its reason.
func (d *diagnosis) describeUnhealthy() []string {
	return xslices.Map(d.unhealthy, state.Unhealthy.String)
}

// countWork records whether a member has yet to be stopped, updated, restarted or removed.
func (d *diagnosis) countWork(ms memberState) {
	s, m := d.set, ms.member
	if s.Stopped != nil && !d.view.Over(s, m) {
		d.running = append(d.running, m.Name())
	}
	switch {
	case !s.Wants(m.Ordinal):
	case m.Stopped != nil && m.Down():
		d.stops = append(d.stops, m.Stopped)
	case m.Epoch == 0:
	case s.FailedReload != nil && s.RestartDue(m): // it keeps its revision
		d.due = append(d.due, m.Name())
	case (s.Behind(m) || s.Follows(m)) && s.Spec.UpdateStrategy.Type != spec.OnDelete:
		d.outdated = append(d.outdated, m.Name())
	case s.RestartDue(m):
		d.due = append(d.due, m.Name())
	case m.ReloadDue() || m.IsReloading():
		d.reloading = append(d.reloading, m.Name())
	case d.view.AwaitsConfiguration(s, m):
		d.unconfigured = append(d.unconfigured, m.Name())
	}

	switch departure := s.Departure(m); {
	case departure == state.Cancelling:
		d.cancelling = append(d.cancelling, m.Name())
	case departure == state.Cancelled:
		d.cancelled = append(d.cancelled, m.Name())
	case departure != state.Staying:
		d.leaving = append(d.leaving, m.Name())
		if a := m.Asked; a != nil && a.Hook == spec.HookOnLeave && !m.RanOnLeave() && a.Message != "" {
			d.leaver = m
		}
		return
	}
	if ms.reason == spec.ReasonCrashLoop {
		d.crashing = append(d.crashing, m.Name())
	}
}

// countHealth records whether a member is started, ready and available.
func (d *diagnosis) countHealth(ms memberState) {
	v, s := d.view, d.set
	k, m := d.facts, ms.member
	if m.Epoch != 0 {
		d.started++
		if m.Revision == s.Revision {
			d.updated++
		}
	}

	wasAvailable := ms.unconfirmed != nil && v.Settled(s, m, k.Now) && s.Wants(m.Ordinal)
	if wasAvailable {
		d.unknown = append(d.unknown, m.Name())
		if d.unconfirmed == nil {
			d.unconfirmed = ms.unconfirmed
		}
	}

	if ms.ready {
		d.ready++
		if s.Wants(m.Ordinal) && !m.Seen.Steady {
			d.unsteady = append(d.unsteady, m.Name())
		}
	} else if s.Wants(m.Ordinal) && !wasAvailable {
		d.unready = append(d.unready, m.Name())
	}

	switch {
	case ms.available(v, s, k):
		d.available++
		d.availableSince = spec.Later(d.availableSince, m.ReadySince.Add(s.SettlesAfter(m)))
	case s.Wants(m.Ordinal):
		d.settles = max(d.settles, s.SettlesAfter(m))
		d.unavailableSince = spec.Earlier(d.unavailableSince, ms.becameUnhealthy(v))
	}
}
