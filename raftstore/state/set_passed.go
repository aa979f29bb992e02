package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

// This file records the facts that the rule for rollouts cannot read from the members' present state: where a revision has
// passed its trial, and when a restart became due.

// HasPassed reports whether the member has passed a trial with its revision, also if it has failed or restarted since.
func (v *View) HasPassed(s *Set, m *Member, now time.Time) bool {
	if m.Passed == m.Revision {
		return true
	}
	if !m.Ready() || !m.Seen.Steady || m.Unproven() {
		return false
	}

	switch n := v.Node(m.Node); {
	case n == nil || n.State == spec.NodeLost: // the node no longer shows when it fell silent, so only noteSilence knew
		return false
	case n.State == spec.NodeSuspect:
		now = n.Since
	}
	return now.Sub(m.ReadySince) >= s.Trial(m)
}

// HasFailed reports whether another revision has replaced r before r passed on any member.
func (v *View) HasFailed(s *Set, r *Revision) bool {
	return r.Hash != s.Revision && (r.DownloadFailed || r.Untried) && !v.WasRolledOut(s, r.Hash)
}

// keepPassed records in m that its previous record has passed. A trial can end without a log entry, so the member's next change
// has to record that.
func (t *tx) keepPassed(old, m *Member) {
	if old.Passed == old.Revision || !old.Ready() {
		return
	}
	if s := t.Set(old.Namespace, old.Set); s != nil && t.HasPassed(s, old, t.now) && t.Supports(TrialRecords) {
		m.Passed = old.Revision
		t.markTried(s, old.Revision)
	}
}

func (t *tx) markTried(s *Set, revision string) {
	if old := t.Revision(s.Meta.Namespace, s.Meta.Name, revision); old != nil && old.Untried {
		r := *old
		r.Untried = false
		put(t, &t.revisions, r.Namespace+"/"+r.Set+"/"+r.Hash, &r)
	}
}

// markIfPassed is markTried for the set's desired revision, which is about to be replaced.
func (t *tx) markIfPassed(s *Set) {
	hasPassed := func(m *Member) bool { return m.Revision == s.Revision && t.HasPassed(s, m, t.now) }
	if slices.ContainsFunc(t.SetMembers(s.Meta.Namespace, s.Meta.Name), hasPassed) {
		t.markTried(s, s.Revision)
	}
}

func (t *tx) dateRestart(m *Member) {
	if t.Supports(TrialRecords) {
		m.RestartAsked = t.now
	}
}

// Serves reports whether the member is ready on a reachable node, and not only between crashes.
func (v *View) Serves(m *Member) bool {
	if !m.Ready() || m.Flapping() {
		return false
	}
	n := v.Node(m.Node)
	return n != nil && n.State == spec.NodeReady
}

// noteSilence records what is known of the members that have served until their node became unreachable. Neither the end of a trial
// nor the return of a node during a repair causes a report.
func (t *tx) noteSilence(node string) {
	for old := range t.NodeMembers(node) {
		s := t.Set(old.Namespace, old.Set)
		if s == nil || !t.Serves(old) || !old.endsRepair() {
			continue
		}
		t.recordRepairEnd(old)

		if old.Revision != s.Current {
			m := *old
			if t.keepPassed(old, &m); m.Passed != old.Passed {
				t.saveMember(&m)
			}
		}
	}
}
