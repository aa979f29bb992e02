package state

import "supd/supervisor/spec"

// nameRevision returns the name of the set's revision with this template. A revision that differs from another only in
// startup, readiness or liveness probes gets that one's name plus five characters.
func (t *tx) nameRevision(ns, set string, tpl spec.Template) string {
	start, tried := t.startName(ns, set, tpl), tpl.ProbesHash()
	first := t.Revision(ns, set, start)
	if t.Revision(ns, set, start+tried) != nil || (first != nil && first.Template.ProbesHash() != tried) {
		return start + tried
	}
	return start
}

// startName returns the prefix shared by all revisions that a member can move between without a restart. It is the
// template's Hash, or its NotifiedHash if a revision with that Hash has other notification settings.
func (t *tx) startName(ns, set string, tpl spec.Template) string {
	start := tpl.Hash()
	other := tpl.NotifiedHash()
	notified := tpl.Notified()
	for r := range t.Revisions(ns, set) {
		if spec.SameStart(r.Hash, other) || (spec.SameStart(r.Hash, start) && r.Template.Notified() != notified) {
			return other
		}
	}
	return start
}

// FollowRevision moves a running member to another revision that needs no restart. The member is not steady until all
// probes of that revision have passed, so the next member waits. Planned.
type FollowRevision struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	Ordinal      int    `json:"ordinal"`
	Revision     string `json:"revision"`
	Budget       int    `json:"budget"` // as StopMember's
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"` // the member's
	IfSet        uint64 `json:"ifSet"`        // the set's generation
}

func (c *FollowRevision) traits() Traits {
	return Traits{Kind: "FollowRevision", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will switch to the updated probes"}
}

func (c *FollowRevision) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}

	s := t.Set(c.Namespace, c.Set)
	switch {
	case s == nil || s.Meta.Generation != c.IfSet || s.Deleting || s.Paused != nil:
		return stale("statefulset %s was modified concurrently", c.Set)
	case old.Desired != DesiredRun || !s.Follows(old) || s.DesiredRevision(old.Ordinal) != c.Revision || t.Revision(c.Namespace, c.Set, c.Revision) == nil:
		return stale("member %s no longer needs to switch to revision %s", old.Name(), c.Revision)
	}
	if !old.Flapping() { // a flapping member does not count against the budget
		if err := t.checkBudget(s, old, c.Budget); err != nil {
			return err
		}
	}

	m := *old
	m.Revision, m.Generation = c.Revision, t.Index
	m.Probes = t.Index
	m.Trying = true
	m.Seen.Steady = false
	t.saveMember(&m)
	t.event(m.Namespace, "member/"+m.Name(), "Followed", "switched to the probes of revision %s without a restart", m.Revision)
	return nil
}

// tryProbes evaluates the report of a member whose probes have changed. The member becomes steady once all of them have
// passed, and counts as ready from then. Results from before its node received the new probes do not count.
func (t *tx) tryProbes(m *Member) {
	switch {
	case !m.Trying:
	case m.Seen.Probes < m.Probes || !m.Seen.Steady || !m.Ready():
		m.Seen.Steady = false
	default:
		m.Trying, m.ReadySince = false, t.now
	}
}
