package state

import (
	"maps"

	"supd/supervisor/spec"
)

// The stop of a single member is part of its record. When the record is removed although the definition still has the
// ordinal, as in a deletion that can be undone, the set keeps the stop until the ordinal is reserved again.

// keepStop moves the stop of a member that is being removed to its set.
func (t *tx) keepStop(m *Member) {
	s := *t.Set(m.Namespace, m.Set)
	if m.Stopped == nil || !s.defines(m.Ordinal) {
		return
	}

	kept := *m.Stopped
	kept.Kept = true
	stops := map[int]*Stop{}
	maps.Copy(stops, s.MemberStops)
	stops[m.Ordinal] = &kept
	s.MemberStops = stops
	t.noteSet(&s)
}

// takeKeptStop removes the stop that a set keeps for an ordinal, and returns it. It returns nil if there is none.
func (t *tx) takeKeptStop(ns, set string, ordinal int) *Stop {
	old := t.Set(ns, set)
	stop := old.MemberStops[ordinal]
	if stop == nil {
		return nil
	}
	s := *old
	s.MemberStops = maps.Clone(s.MemberStops)
	delete(s.MemberStops, ordinal)
	if len(s.MemberStops) == 0 {
		s.MemberStops = nil
	}
	t.noteSet(&s)
	return stop
}

// setAbsentStopped handles a SetStopped for an ordinal that has no record. It can only end a stop that the set keeps.
func (t *tx) setAbsentStopped(s *Set, c *SetStopped) *spec.Error {
	name := spec.MemberName(c.Set, *c.Ordinal)
	if s == nil || s.Deleting || c.Stopped || s.MemberStops[*c.Ordinal] == nil {
		return notFound("member", c.Namespace, name)
	}
	t.nextStop(t.takeKeptStop(c.Namespace, c.Set, *c.Ordinal), c, "member", name)
	return nil
}
