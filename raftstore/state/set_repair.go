package state

import "slices"

// A change that is applied while no member serves is a repair. endsRepair alone decides when that is over. InRepair applies it to the
// present members, and recordRepairEnd saves the result before a report or a silent node can hide it.

// beginsRepair reports whether a revision that is applied now is a repair. See Set.Repair.
func (t *tx) beginsRepair(s *Set) bool {
	return s.Formed && t.Supports(TrialRecords) && !slices.ContainsFunc(t.SetMembers(s.Meta.Namespace, s.Meta.Name), t.Serves)
}

// endsRepair reports whether m serves, and not only in the moment after a start. A reload hides that a member was steady.
func (m *Member) endsRepair() bool {
	return m.Ready() && (m.Seen.Steady || (m.Trying && !m.Flapping()))
}

// InRepair reports whether the set's change is still a repair. Set.Repair can lag behind, because a node that returns does not report
// an unchanged member.
func (v *View) InRepair(s *Set) bool {
	endsIt := func(m *Member) bool { return m.endsRepair() && v.Serves(m) }
	return s.Repair && !slices.ContainsFunc(v.SetMembers(s.Meta.Namespace, s.Meta.Name), endsIt)
}

// recordRepairEnd makes a repair an ordinary rollout if m ends it. A later outage then does not spread the revision.
func (t *tx) recordRepairEnd(m *Member) {
	if !m.endsRepair() {
		return
	}
	if old := t.Set(m.Namespace, m.Set); old != nil && old.Repair {
		s := *old
		s.Repair = false
		t.noteSet(&s)
	}
}
