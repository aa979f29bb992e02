package explain

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// measureProgress returns the progress of the set's current operation, or nil if there is none. Repairing a member does
// not count as an operation.
func (d *diagnosis) measureProgress() *spec.Progress {
	v, s := d.view, d.set
	if s.Stopped != nil && !s.Deleting {
		if len(d.running) == 0 {
			return nil
		}
		return &spec.Progress{What: spec.WorkStop, Done: len(d.members) - len(d.running), Total: len(d.members)}
	}
	if s.Deleting {
		return removalProgress(v, s, len(d.leaving))
	}
	if len(d.leaving)+len(d.awaitingAfterLeave) > 0 {
		p := removalProgress(v, s, len(d.leaving))
		p.Total = max(p.Total, len(d.leaving)+len(d.awaitingAfterLeave))
		p.Done = p.Total - len(d.leaving) - len(d.awaitingAfterLeave)
		return p
	}

	p := &spec.Progress{Total: d.wanted}
	pending := map[string]bool{}
	for _, name := range slices.Concat(d.outdated, d.due, d.reloading) {
		pending[name] = true
	}

	var starting, restarting, updating bool
	for _, ms := range d.members {
		m := ms.member
		if m.Stopped != nil {
			p.Total--
			continue
		}
		if ms.available(v, s, d.facts) {
			if len(pending) == 0 || !pending[m.Name()] {
				p.Done++
			}
			continue
		}

		settling := ms.healthy // only minReady has yet to elapse
		offCurrentRevision := s.Current != "" && m.Revision != s.Current
		starting = starting || m.ReadySince.IsZero() || (settling && !s.Formed)
		updating = updating || (offCurrentRevision && (!m.WasAvailable || settling))
		restarting = restarting || (m.Stopping() && (m.Why == state.WhyRestart || m.Why == state.WhyRaiseLimits || m.Why == state.WhyLowerLimits))
	}

	switch {
	case len(d.outdated) > 0 || updating:
		p.What = spec.WorkRollout
	case len(d.due) > 0 || restarting:
		p.What = spec.WorkRestart
	case len(d.reloading) > 0:
		p.What = spec.WorkReload
	case len(d.missing) > 0 || starting:
		p.What = spec.WorkStart
	default:
		return nil
	}
	return p
}

// removalProgress counts the members removed since the set was scaled or deleted. Only events record them.
func removalProgress(v *state.View, s *state.Set, left int) *spec.Progress {
	p := &spec.Progress{What: spec.WorkScaleDown}
	if s.Deleting {
		p.What = spec.WorkDeletion
	}
	since := shrunkAt(v, s)
	for e := range v.EventsOf(s.Meta.Namespace) {
		if e.Reason == eventRemoved && !e.At.Before(since) && setOfEvent(e) == s.Meta.Name {
			p.Done++
		}
	}
	p.Total = p.Done + left
	return p
}

// lastRemoval returns when a member of s was last removed, or the zero time.
func lastRemoval(v *state.View, s *state.Set) (at time.Time) {
	for e := range v.EventsOf(s.Meta.Namespace) {
		if e.Reason == eventRemoved && setOfEvent(e) == s.Meta.Name {
			at = e.At
		}
	}
	return at
}

// shrunkAt is when the set was deleted, or else last scaled.
func shrunkAt(v *state.View, s *state.Set) time.Time {
	at := s.ScaledAt
	if !s.Deleting {
		return at
	}
	for e := range v.EventsOf(s.Meta.Namespace) {
		if e.Reason == spec.ReasonDeleting && setOfEvent(e) == s.Meta.Name {
			at = e.At
		}
	}
	return at
}

// drainProgress returns the progress of a node's drain, or nil if none is running. A member without volumes no longer
// counts once it is on another node.
func drainProgress(v *state.View, n *state.Node) *spec.Progress {
	if !n.Draining || v.Drained(n) {
		return nil
	}
	p := &spec.Progress{What: spec.WorkDrain}
	for range v.NodeMembers(n.Name) {
		p.Total++
	}
	if n.DrainMoves() {
		for m := range v.Members("") {
			if last := m.LastMove; last != nil && last.From == n.Name && m.Node != n.Name && !last.At.Before(n.DrainSince) {
				p.Total++
			}
		}
	}
	p.Done = p.Total - len(v.DrainLeft(n.Name))
	p.Total += len(v.RetainedLeft(n))
	return p
}
