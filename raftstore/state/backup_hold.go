package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

// After a set's data has been replaced, its backup may be the only copy of the earlier data. A command that mirrors the data or keeps
// the last few runs would destroy that copy, so the set's own backups wait for a user. An archive protects itself, by beginning a new
// lineage.

// holdBackupsAfterLoss is called with the record that m had before its start. It holds the backups if m gets other volumes and no other
// member can fill them. A set that has only grown has lost nothing, so its backups continue on the member of their last success.
func (t *tx) holdBackupsAfterLoss(s *Set, m *Member) {
	if !t.HasVolumes(s, m.Ordinal) || !t.Supports(HeldBackups) {
		return
	}

	isNew := m.Epoch == 0 && m.VolumesState == VolumesNew
	startsEmpty := m.Fresh || isNew
	hasLostData := t.replacesData(s, m) && !t.hasSource(m, BackupRecord{})
	for _, r := range s.Backups {
		if !startsEmpty || s.IsArchiveBackup(r.Name) || r.LastSuccess == nil || r.AwaitsRequest || t.hasSource(m, r) {
			continue
		}
		if hasGrown := !m.Fresh && m.Ordinal > r.LastSuccess.Ordinal; hasGrown {
			r.IsPinned = true
			t.saveBackup(t.Set(m.Namespace, m.Set), r)
		} else {
			hasLostData = true
			t.holdBackup(t.Set(m.Namespace, m.Set), r)
		}
	}

	if hasLostData {
		t.holdOwnBackups(m.Namespace, m.Set)
	}
}

// replacesData reports whether a member that has just been started gets other volumes than those that held its data. m is its record
// from before that start. For a definition that hides data, see Traits.HidesData.
func (t *tx) replacesData(s *Set, m *Member) bool {
	switch {
	case m.Fresh:
		return s.Formed
	case m.Epoch == 0: // the lowest member of a recreated set is the first to run its backups
		hadData := func(earlier *Set) bool { return earlier.Formed && len(earlier.Spec.Volumes) > 0 }
		return m.VolumesState == VolumesNew && m.Ordinal == s.Start() && slices.ContainsFunc(t.deletedNamesakes(s), hadData)
	}
	return false
}

// deletedNamesakes returns the deleted sets with the name of s whose definitions are still kept.
func (t *tx) deletedNamesakes(s *Set) (sets []*Set) {
	for d := range t.Deleted(s.Meta.Namespace, t.now) {
		if d.Set != nil && d.Set.Meta.Name == s.Meta.Name {
			sets = append(sets, d.Set)
		}
	}
	return sets
}

// holdBackupsAfterAdoption holds the backups if an adopted directory takes the place of m's volume replaced, and no other member has
// the present data.
func (t *tx) holdBackupsAfterAdoption(m *Member, replaced *Volume) {
	if replaced.mayHaveData() && !t.hasSource(m, BackupRecord{}) {
		t.holdOwnBackups(m.Namespace, m.Set)
	}
}

// holdOwnBackups records that a set's data has replaced earlier data, and suspends its own backups. The record also holds the backups
// that the definition gets later, because removing a block and adding it again must not end the hold.
//
// A set gets no record if neither it nor a deleted namesake has such backups, because there is then no copy to protect.
func (t *tx) holdOwnBackups(ns, set string) {
	stored := t.Set(ns, set)
	mayHaveCopy := stored.hasOwnBackups() || slices.ContainsFunc(t.deletedNamesakes(stored), (*Set).hasOwnBackups)
	if !mayHaveCopy || !t.Supports(ReplacedDataRecords) {
		return
	}

	s := *stored
	s.DataReplaced = true
	t.noteSet(&s)
	for _, r := range s.Backups {
		if !s.IsArchiveBackup(r.Name) && !r.AwaitsRequest {
			t.holdBackup(t.Set(ns, set), r)
		}
	}
}

func (t *tx) holdBackup(s *Set, r BackupRecord) {
	r.AwaitsRequest, r.Requested = true, time.Time{}
	t.warn(s.Meta.Namespace, "statefulset/"+s.Meta.Name, "BackupHeld", "backup %s is suspended, because %s", r.Name, r.WhyHeld(s))
	t.saveBackup(s, r)
}

func (s *Set) hasOwnBackups() bool {
	return slices.ContainsFunc(s.Backups, func(r BackupRecord) bool { return !s.IsArchiveBackup(r.Name) })
}

// inheritsHeldBackups reports whether a new set must hold its backups because its predecessor did. A deletion would otherwise end the
// hold, although the retained volumes still have the wrong data. previous may be nil.
func (t *tx) inheritsHeldBackups(previous *Set) bool {
	if previous == nil || !t.Supports(ReplacedDataRecords) {
		return false
	}
	return previous.DataReplaced || slices.ContainsFunc(previous.Backups, func(r BackupRecord) bool { return r.AwaitsRequest })
}

// hasSource reports whether m can get the data from a healthy member. A member that may not run the backup may be empty itself.
func (t *tx) hasSource(m *Member, r BackupRecord) bool {
	return slices.ContainsFunc(t.SetMembers(m.Namespace, m.Set), func(other *Member) bool {
		healthy, _, _ := t.Healthy(other)
		return healthy && other.Ordinal != m.Ordinal && r.Allows(other)
	})
}

// Allows reports whether neither AwaitsRequest nor IsPinned keeps the backup from running on m.
func (r *BackupRecord) Allows(m *Member) bool {
	return !r.AwaitsRequest && (!r.IsPinned || m.Ordinal == r.LastSuccess.Ordinal)
}

// AwaitsPinnedMember reports whether b is pinned, and cannot run on its member now. Only then does a request end the pin, because a
// retry would otherwise pass over the member that has the data.
func (v *View) AwaitsPinnedMember(s *Set, b Backup) bool {
	canRun := func(m *Member) bool { return b.Allows(m) && v.CanBackUp(s, m, b.Definition) }
	return b.IsPinned && !slices.ContainsFunc(v.SetMembers(s.Meta.Namespace, s.Meta.Name), canRun)
}

// WhyHeld explains AwaitsRequest or IsPinned, and says how to end it.
func (r *BackupRecord) WhyHeld(s *Set) string {
	cause := "a member has started with empty volumes"
	if s.DataReplaced {
		cause = "the set's earlier data was lost or replaced"
	}
	return cause + ", and a run could overwrite the last backup. When the data is back, run: " +
		spec.WithNamespace("supctl backup "+s.Meta.Name+" "+r.Name, s.Meta.Namespace)
}
