package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

// An archive is three ordinary backups. This file has the rules that connect them: a base backup makes a check due, a
// check allows the test, and any of them can ask for a new base backup or a new lineage.

// ArchiveReport is what a run of one of an archive's backups has printed for supd.
type ArchiveReport struct {
	// Window is zero unless the run has found times that can be restored.
	Window spec.RecoveryWindow `json:"window,omitzero"`
	// Gaps counts the base backups that are damaged, or that a missing part of the archive separates from the window.
	Gaps  int         `json:"gaps,omitempty"`
	Needs ArchiveNeed `json:"needs,omitempty"`
	// Damaged names the backup or log file that a restore test could not read.
	Damaged string `json:"damaged,omitempty"`
	// Warning describes a weakness that a check has found.
	Warning string `json:"warning,omitempty"`
	// Contents has the backups and the windows before Window, without a warning. It is nil if they have not changed, which
	// keeps the entry of each minute's check small.
	Contents *spec.ArchiveContents `json:"contents,omitempty"`
	// Ended is nil unless the run has examined earlier lineages. The pointer keeps reports comparable.
	Ended *[]LineageFindings `json:"ended,omitempty"`
	// Predecessor is unused. The stored reports of releases up to 0.9.0 can have it.
	Predecessor string `json:"predecessor,omitempty"`
}

// Equal reports whether both reports have the same values.
func (r ArchiveReport) Equal(other ArchiveReport) bool {
	if r.Contents != nil && other.Contents != nil && r.Contents.Equal(*other.Contents) {
		r.Contents = other.Contents
	}
	if r.Ended != nil && other.Ended != nil && slices.EqualFunc(*r.Ended, *other.Ended, LineageFindings.equal) {
		r.Ended = other.Ended
	}
	return r == other
}

// WithoutExaminations returns the observation without the field that needs the feature LineageExaminations. While the cluster has
// an older node, the log drops that field, so an agent that included it would repeat its report forever.
func (o Observation) WithoutExaminations() Observation {
	o.Backups = slices.Clone(o.Backups)
	for i := range o.Backups {
		o.Backups[i].Archive.Ended = nil
	}
	return o
}

// WithoutCatalog returns the observation without the fields that need the feature ArchiveCatalogs. While the cluster has an older
// node, the log drops those fields, so an agent that included them would repeat its report forever.
func (o Observation) WithoutCatalog() Observation {
	o.Restored = nil
	o.Backups = slices.Clone(o.Backups)
	for i, result := range o.Backups {
		o.Backups[i].Archive = ArchiveReport{Window: result.Archive.Window, Gaps: result.Archive.Gaps, Needs: result.Archive.Needs}
	}
	return o
}

// ArchiveNeed is a repair that a run asks for.
type ArchiveNeed string

// The repairs.
const (
	NeedsBase    ArchiveNeed = "base"    // no base backup leads to the present
	NeedsLineage ArchiveNeed = "lineage" // the data does not continue the archived history
)

// repairPause keeps a fault that a base backup does not fix from causing one after every check.
const repairPause = 30 * time.Minute

// archiveAwaits returns a clause that says why one of the archive's backups cannot run yet, or "". The check needs a base backup
// to examine, and the restore test needs a check that has found something to restore. An earlier run could only fail.
func (s *Set) archiveAwaits(name string) string {
	if !s.IsArchiveBackup(name) || name == spec.ArchiveBase {
		return ""
	}
	if s.Backups[s.backupIndex(spec.ArchiveBase)].LastSuccess == nil {
		return "the archive has no base backup yet"
	}
	if name == spec.ArchiveTest && s.Archive.Window.From.IsZero() {
		return "no check has found a base backup that can be restored"
	}
	return ""
}

// hasArchive reports whether a member's revision has the repository that the set's definition now names. During the rollout of a
// new or changed archive, some members lack it, and must not run the archive's backups.
func (v *View) hasArchive(s *Set, m *Member) bool {
	r := v.Revision(m.Namespace, m.Set, m.Revision)
	return r != nil && r.Template.Archive.SameLocation(s.Spec.Archive)
}

// followArchiveRun updates a set's archive after a run of its base backup, its check or its restore test has ended. The three are
// scheduled like any other backups, and this function connects them:
//   - A successful base backup has deleted the expired lineages, and makes a check due, which verifies the new backup.
//   - A check updates the periods that can be restored, and records the time if any of them was lost.
//   - A restore test records the file that it found damaged.
//   - Any run can ask for a new lineage, or for a new base backup that repairs the archive.
func (t *tx) followArchiveRun(ns, set, name string, run BackupRun, report ArchiveReport) {
	s := *t.Set(ns, set)
	if report.Needs == NeedsLineage {
		t.forkArchive(ns, set, "the database no longer continues the archived history")
		return
	}

	archive := *s.Archive
	s.Backups = slices.Clone(s.Backups)
	base, check := &s.Backups[s.backupIndex(spec.ArchiveBase)], &s.Backups[s.backupIndex(spec.ArchiveCheck)]
	test := &s.Backups[s.backupIndex(spec.ArchiveTest)]
	succeeded := run.Failure == ""

	switch {
	case name == spec.ArchiveBase && succeeded:
		expired := s.ExpiredLineages(run.StartedAt)
		archive.Earlier = slices.DeleteFunc(slices.Clone(archive.Earlier), func(l spec.EarlierLineage) bool { return slices.Contains(expired, l.ID) })
		check.Requested = t.now
		// The check could not run before the first base backup, so it must not count as overdue.
		if check.LastSuccess == nil {
			check.RescheduledAt = t.now
		}
	case name == spec.ArchiveCheck && (succeeded || report.Needs == NeedsBase):
		hadWindow := !archive.Window.From.IsZero()
		hasWindow := succeeded || (!report.Window.From.IsZero() && t.Supports(ArchiveCatalogs))
		hasShrunk := archive.losesItsStart(report, t.now.Add(-s.Spec.Archive.Retention())) && t.Supports(LineageExaminations)
		hasNewGap, hasLostWindow := report.Gaps > archive.Gaps, hadWindow && !hasWindow
		if hasNewGap || hasLostWindow || hasShrunk {
			archive.GapFoundAt = t.now
		}
		archive.takeFindings(report, t.now)
		if succeeded {
			archive.RepairAskedAt = time.Time{}
		}
		// The restore test could not run without a window, so it must not count as overdue.
		if hasWindow && !hadWindow {
			test.RescheduledAt = t.now
		}
	case name == spec.ArchiveTest && report.Damaged != "":
		archive.Damaged = report.Damaged
	}

	// A fault that a base backup does not fix must not cause one base backup after another. A failed base backup is retried
	// anyway, a restore test asks only at its first failure, and requests are at least repairPause apart.
	baseIsComing := base.Running != nil || base.Failures > 0
	askedBefore := name == spec.ArchiveTest && test.Failures > 1
	mayAsk := !baseIsComing && !askedBefore && t.now.Sub(archive.RepairAskedAt) > repairPause
	if report.Needs == NeedsBase && mayAsk {
		base.Requested, archive.RepairAskedAt = t.now, t.now
	}

	s.Archive = &archive
	t.noteSet(&s)
}

// losesItsStart reports whether a check shows that the oldest backup has vanished too early: the period that can be restored now
// begins later than before, and later than keptFrom, the start of the retention period. A check normally reports a missing backup
// as a gap. It cannot do so if supd's record in the repository has vanished too, so the period would shrink without a warning.
func (a *Archive) losesItsStart(report ArchiveReport, keptFrom time.Time) bool {
	if report.Contents == nil || len(a.Contents.Backups) == 0 || report.Gaps > 0 {
		return false
	}
	isOldest := func(b spec.ArchivedBackup) bool { return b.ID == a.Contents.Backups[0].ID }
	return report.Window.From.After(spec.Later(a.Window.From, keptFrom)) && !slices.ContainsFunc(report.Contents.Backups, isOldest)
}

// takeFindings stores the report of a check that has examined the repository. A report omits contents that have not changed, so
// the stored ones stay. WarnedAt remains the time of the first warning for as long as the checks keep warning.
func (a *Archive) takeFindings(report ArchiveReport, now time.Time) {
	a.Window, a.Gaps, a.Predecessor = report.Window, report.Gaps, report.Predecessor
	if report.Contents != nil {
		a.Contents = *report.Contents
	}

	switch {
	case report.Warning == "":
		a.WarnedAt = time.Time{}
	case a.Warning == "":
		a.WarnedAt = now
	}
	a.Warning = report.Warning
}
