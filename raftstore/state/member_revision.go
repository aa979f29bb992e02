package state

import (
	"time"

	"supd/supervisor/spec"
)

// nameRevision returns the name of the set's revision with this template. A revision that differs from another only in
// startup, readiness or liveness probes, or in what a reload delivers, gets that one's name plus five characters.
func (t *tx) nameRevision(s *Set, tpl spec.Template) string {
	ns, set := s.Meta.Namespace, s.Meta.Name
	start := t.reloadedStart(s, tpl)
	isReloaded := start != ""
	if !isReloaded {
		start = t.startName(ns, set, tpl)
	}

	live, first := tpl.LiveHash(start), t.Revision(ns, set, start)
	if isReloaded || t.Revision(ns, set, start+live) != nil || (first != nil && first.Template.LiveHash(start) != live) {
		return start + live
	}
	return start
}

// reloadedStart returns the prefix of the newest revision from which a member can reach the template without a restart, if
// that prefix comes from files with other contents. Otherwise it returns "".
func (t *tx) reloadedStart(s *Set, tpl spec.Template) string {
	for _, r := range t.History(s) {
		if _, ok := tpl.ReloadFrom(r.Template); !ok || r.Template.Notified() != tpl.Notified() {
			continue
		}
		if start := spec.StartOf(r.Hash); start != tpl.Hash() && start != tpl.NotifiedHash() {
			return start
		}
		break
	}
	return ""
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

// FollowRevision moves a running member to another revision that needs no restart, and orders the reload that this
// takes. If a reload is due anyway, Revision may be the member's own. The member is not steady until the reload and all probes
// of that revision have passed, so the next member waits. Planned.
type FollowRevision struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	Ordinal      int    `json:"ordinal"`
	Revision     string `json:"revision"`
	Budget       int    `json:"budget"` // as StopMember's
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"` // the member's
	IfSet        uint64 `json:"ifSet"`        // the set's generation

	// These fields are as StopMember's.
	UnreadyBudget  int       `json:"unreadyBudget,omitempty"`
	Excused        []int     `json:"excused,omitempty"`
	IfUnreadySince time.Time `json:"ifUnreadySince,omitzero"`
}

func (c *FollowRevision) traits() Traits {
	return Traits{Kind: "FollowRevision", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will be updated without a restart"}
}

func (c *FollowRevision) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}

	s := t.Set(c.Namespace, c.Set)
	if s == nil || s.Meta.Generation != c.IfSet || s.Deleting || s.Paused != nil || s.FailedReload != nil {
		return stale("statefulset %s was modified concurrently", c.Set)
	}

	switches := (s.Follows(old) || t.FollowsUndo(s, old)) && s.DesiredRevision(old.Ordinal) == c.Revision
	reloadsOnly := old.ReloadDue() && old.Revision == c.Revision
	work, needsNoRestart := t.ReloadTo(old, c.Revision)
	isPossible := old.Desired == DesiredRun && needsNoRestart && t.Revision(c.Namespace, c.Set, c.Revision) != nil
	if !isPossible || !(switches || reloadsOnly) {
		return stale("member %s no longer needs to switch to revision %s", old.Name(), c.Revision)
	}
	if !old.Flapping() { // a flapping member does not count against the budget
		if err := t.checkBudget(s, old, allowance{c.Budget, c.UnreadyBudget, c.Excused, c.IfUnreadySince}); err != nil {
			return err
		}
	}

	m := *old
	m.Revision = c.Revision
	m.setReload(t.newReload(s, old, c.Revision, work))
	t.beginTrial(&m)
	t.saveMember(&m)
	if m.Reload != nil {
		t.event(m.Namespace, "member/"+m.Name(), spec.ReasonReloading, "reloading with revision %s", m.Revision)
		return nil
	}
	t.event(m.Namespace, "member/"+m.Name(), "Followed", "switched to the probes of revision %s without a restart", m.Revision)
	return nil
}

// beginTrial makes a running member prove its new probes or files.
func (t *tx) beginTrial(m *Member) {
	m.Generation, m.Probes = t.Index, t.Index
	m.Trying = true
	m.Seen.Steady = false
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
		if m.Reload != nil {
			passed := *m.Reload
			passed.PassedAt = t.now
			m.Reload = &passed
		}
	}
}
