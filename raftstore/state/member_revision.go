package state

import (
	"time"

	"supd/supervisor/spec"
)

// nameRevision returns the name of the set's revision with the template tpl. Revisions that a member can move between without a
// restart share their first ten characters, so comparing two names shows whether a restart is needed. The first such revision has
// only that prefix. One that differs from it in probes, or in what a reload delivers, gets five more characters.
func (t *tx) nameRevision(s *Set, tpl spec.Template) string {
	ns, set := s.Meta.Namespace, s.Meta.Name
	start := t.reloadedStart(s, tpl)
	isReloaded := start != ""
	if !isReloaded {
		start = t.startName(ns, set, tpl)
	}

	live, first := tpl.LiveHash(start), t.Revision(ns, set, start)
	hasLongName := t.Revision(ns, set, start+live) != nil
	differsFromFirst := first != nil && first.Template.LiveHash(start) != live
	if isReloaded || hasLongName || differsFromFirst {
		return start + live
	}
	return start
}

// reloadedStart helps to name a revision that changes only files that members can reload. Those files are part of the template's
// hash, so the revision would get a new prefix, and every member would restart. reloadedStart returns the prefix to use instead:
// that of the newest revision from which a member can reload to tpl. It returns "" if there is no such revision, or if tpl has
// that prefix anyway.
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

// startName returns the prefix that a revision with the template tpl shares with all revisions that a member can move between
// without a restart. That is normally the template's Hash, which ignores probes. But a process gets its sd_notify settings only
// at its start. So if a revision with that Hash has other such settings, the prefix is NotifiedHash, which makes the members
// restart.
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

// apply updates a running member in place: it gives the member new probes or orders a reload, and begins a trial. A wrong probe
// or file can take the member down like a wrong restart, so the update must fit into the budget. It is refused if the set has
// changed since the plan, if its rollout is paused or halted, or if the member no longer needs this update.
func (c *FollowRevision) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}

	s := t.Set(c.Namespace, c.Set)
	isUnchanged := s != nil && s.Meta.Generation == c.IfSet && !s.Deleting
	isHalted := isUnchanged && s.FailedReload != nil && !(s.ReloadsDespiteHalt(old) && old.Revision == c.Revision)
	if !isUnchanged || s.Paused != nil || isHalted {
		return stale("statefulset %s was modified concurrently", c.Set)
	}

	switches := (s.Follows(old) || t.FollowsUndo(s, old)) && s.DesiredRevision(old.Ordinal) == c.Revision
	reloadsOnly := old.ReloadDue() && old.Revision == c.Revision
	work, needsNoRestart := t.ReloadTo(old, c.Revision)
	isPossible := old.Desired == DesiredRun && needsNoRestart && t.Revision(c.Namespace, c.Set, c.Revision) != nil
	if !isPossible || !(switches || reloadsOnly) {
		return stale("member %s no longer needs to switch to revision %s", old.Name(), c.Revision)
	}
	if !old.Flapping() { // the set cannot rely on a flapping member anyway, so its update needs no room in the budget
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

// beginTrial starts the trial of a running member that has just received new probes or files. The member stops being steady, so
// the rollout does not continue on the strength of earlier results. Probes gets the index of this entry, which the node repeats
// in its reports once it uses the new probes.
func (t *tx) beginTrial(m *Member) {
	m.Generation, m.Probes = t.Index, t.Index
	m.Trying = true
	m.Seen.Steady = false
}

// tryProbes evaluates a report about a member that has new probes or files. The member counts as steady only once its node has
// received the change, and reports that all probes have passed since. An earlier result would let a wrong probe spread to the
// next member. The member's time of readiness, and with it minReady, then begins again.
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
