package state

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"supd/supervisor/spec"
)

// Each history of a set's data is archived separately, as a lineage. Two histories in one place would overwrite or block
// each other's files, and a restore could mix them.

// Archive is what the cluster knows about the repository of a set.
type Archive struct {
	// To is the repository that the lineages are in.
	To string `json:"to"`
	// Lineage is the ID of the present history. The IDs of one set sort by age.
	Lineage string    `json:"lineage"`
	BegunAt time.Time `json:"begunAt"`
	// Window is zero until a check has found a backup that can be restored.
	Window spec.RecoveryWindow `json:"window,omitzero"`
	// Gaps is as in ArchiveReport. GapFoundAt is when a check last found a new gap.
	Gaps       int       `json:"gaps,omitempty"`
	GapFoundAt time.Time `json:"gapFoundAt,omitzero"`
	// Contents, Warning and Damaged are the latest values of an ArchiveReport. WarnedAt is when the warnings began.
	Contents spec.ArchiveContents `json:"contents,omitzero"`
	Warning  string               `json:"warning,omitempty"`
	WarnedAt time.Time            `json:"warnedAt,omitzero"`
	Damaged  string               `json:"damaged,omitempty"`
	// RepairAskedAt is when a run last requested a base backup. A successful check clears it.
	RepairAskedAt time.Time `json:"repairAskedAt,omitzero"`
	// Earlier lists the set's ended lineages that may still be in the repository, the oldest first.
	Earlier []spec.EarlierLineage `json:"earlier,omitempty"`
	// Predecessor is the latest value of an ArchiveReport.
	Predecessor string `json:"predecessor,omitempty"`
}

// maxEarlierLineages bounds Archive.Earlier. A lineage that is dropped from that list stays in the repository.
const maxEarlierLineages = 100

// followArchive gives s a lineage in the repository of its definition. The set never deletes from a repository that it has left.
func (t *tx) followArchive(s *Set) {
	switch {
	case s.Spec.Archive == nil:
		s.Archive = nil
	case s.Archive == nil || s.Archive.To != s.Spec.Archive.To:
		t.openLineage(s, nil)
	}
}

// beginLineage ends the lineage of s, if it has one, because its data no longer continues that history. cause is a clause
// that says why. The caller stores s.
func (t *tx) beginLineage(s *Set, cause string) {
	old := s.Archive
	if old == nil {
		return
	}

	ended := spec.EarlierLineage{ID: old.Lineage, EndedAt: t.now, Cause: cause, Window: old.Window}
	if t.Supports(LineageExaminations) {
		ended.Examined = s.lastExamination()
	} else { // all nodes must record the same event
		cause += ". Lineage " + old.Lineage + " can still be restored"
	}

	earlier := append(slices.Clone(old.Earlier), ended)
	t.openLineage(s, earlier[max(0, len(earlier)-maxEarlierLineages):])
	t.event(s.Meta.Namespace, "statefulset/"+s.Meta.Name, "LineageBegun",
		"the archive continues in the new lineage %s, because %s", s.Archive.Lineage, cause)
}

// forkArchive is beginLineage for a stored set.
func (t *tx) forkArchive(ns, name, cause string) {
	s := *t.Set(ns, name)
	if s.Archive != nil {
		t.beginLineage(&s, cause)
		t.noteSet(&s)
	}
}

// openLineage gives s an empty lineage. The archive's backups start over, which also ends the runs that are in progress.
func (t *tx) openLineage(s *Set, earlier []spec.EarlierLineage) {
	begun := t.now.UTC().Truncate(time.Second)
	if s.Archive != nil {
		begun = spec.Later(begun, s.Archive.BegunAt.Add(time.Second))
	}
	digest := sha256.Sum256([]byte(s.Meta.UID))
	id := fmt.Sprintf("%s-%x", begun.Format("20060102-150405"), digest[:3])
	s.Archive = &Archive{To: s.Spec.Archive.To, Lineage: id, BegunAt: begun, Earlier: earlier}

	s.Backups = slices.Clone(s.Backups)
	for i, r := range s.Backups {
		if spec.IsArchiveBackup(r.Name) {
			s.Backups[i] = BackupRecord{Name: r.Name, DefinedAt: t.now}
		}
	}
}

// ExpiredLineages returns the IDs of the earlier lineages that a base backup deletes if it starts at the given time.
func (s *Set) ExpiredLineages(started time.Time) (ids []string) {
	if s.Archive == nil {
		return nil
	}
	for _, l := range s.Archive.Earlier {
		if started.After(l.ExpiresAt(s.Spec.Archive.Retention())) {
			ids = append(ids, l.ID)
		}
	}
	return ids
}

// IsRestoring reports whether a member's node is running the restore step.
func (v *View) IsRestoring(s *Set, m *Member) bool {
	if s.Spec.Restore == nil || m.Seen.Epoch != m.Epoch || m.Seen.Reason != spec.ReasonInit {
		return false
	}
	n := v.Node(m.Node)
	return m.Seen.Log == spec.InitProcess(spec.RestoreStep) && n != nil && n.State == spec.NodeReady
}

// HasServed reports whether an empty volume means that the set has lost its data, so that its restore must not run again.
// A definition that deletes its only volume at a scale to 0 asks for a new start.
func (s *Set) HasServed() bool {
	return s.Formed && s.Spec.VolumeRetention.WhenScaled != spec.Delete
}

// Restored is the result of the restore that has filled a set.
type Restored struct {
	At time.Time `json:"at"`
	// Result is a clause that says where the restore stopped.
	Result string `json:"result"`
}

// recordRestore keeps the result of a member's restore step, which its reports include for only one epoch.
func (t *tx) recordRestore(old, m *Member) {
	stored := t.Set(m.Namespace, m.Set)
	reportedBefore := old.Seen.Restored != nil && old.Seen.Epoch == m.Seen.Epoch
	if stored == nil || m.Seen.Restored == nil || reportedBefore {
		return
	}
	if t.ranEarlierRestore(stored, m) {
		t.warn(m.Namespace, "statefulset/"+m.Set, "RestoredFromArchive", "%s was restored before the correction took effect: %s", m.Name(), *m.Seen.Restored)
		return
	}

	s := *stored
	s.Restored = &Restored{At: t.now, Result: *m.Seen.Restored}
	t.noteSet(&s)
	t.event(m.Namespace, "statefulset/"+m.Set, "RestoredFromArchive", "%s was restored from the archive: %s", m.Name(), s.Restored.Result)
}

// IsArchiveBackup reports whether the set has a backup of that name because of its archive.
func (s *Set) IsArchiveBackup(name string) bool {
	return s.Archive != nil && spec.IsArchiveBackup(name)
}

// keepLongerRetention keeps a rollback from deleting backups, which no later change could bring back.
func keepLongerRetention(old, s *Set) {
	was, is := old.Spec.Archive, s.Spec.Archive
	if was != nil && is != nil && was.Retention() > is.Retention() {
		longer := *is
		longer.Keep = was.Keep
		s.Spec.Archive = &longer
	}
}

// ArchivePreventsRollback reports whether the last revision that all members ran has an archive or a restore, which the set
// has outgrown since.
func (v *View) ArchivePreventsRollback(s *Set) bool {
	r := v.Revision(s.Meta.Namespace, s.Meta.Name, s.Current)
	if r == nil {
		return false
	}
	definition, _ := v.Definition(s, r)
	return checkArchiveSize(&Set{Meta: s.Meta, Spec: definition}) != nil
}

// checkArchiveSize refuses a second database in a set that archives or restores one.
func checkArchiveSize(s *Set) *spec.Error {
	usesArchive := s.Spec.Archive != nil || s.Spec.Restore != nil
	if !usesArchive || s.Spec.Failover != nil || s.Replicas() <= 1 {
		return nil
	}
	return refuse("Invalid", "statefulset %s cannot have %d members: an archive holds one database, but the members of a set without "+
		"failover each have their own. Add a failover block first, or remove the archive and restore blocks", s.Meta.Name, s.Replicas())
}
