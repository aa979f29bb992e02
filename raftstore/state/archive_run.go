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
	// Predecessor is the latest lineage in which an earlier set of this name has archived another database. Only the checks of
	// a new set look for one.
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

// WithoutExaminations returns an observation without the fields that need LineageExaminations.
func (o Observation) WithoutExaminations() Observation {
	o.Backups = slices.Clone(o.Backups)
	for i := range o.Backups {
		o.Backups[i].Archive.Ended, o.Backups[i].Archive.Predecessor = nil, ""
	}
	return o
}

// WithoutCatalog returns an observation without the fields that need ArchiveCatalogs.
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

// archiveAwaits returns a clause that says which of the archive's other backups must succeed before this one can run, or "".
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

// hasArchive reports whether m was started with the repository of the set's definition.
func (v *View) hasArchive(s *Set, m *Member) bool {
	r := v.Revision(m.Namespace, m.Set, m.Revision)
	return r != nil && r.Template.Archive.SameLocation(s.Spec.Archive)
}

// followArchiveRun updates the archive after a run of one of its backups has ended.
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
		if check.LastSuccess == nil { // it could not run until now, so it has not missed a run
			check.RescheduledAt = t.now
		}
	case name == spec.ArchiveCheck && (succeeded || report.Needs == NeedsBase):
		hadWindow := !archive.Window.From.IsZero()
		hasWindow := succeeded || (!report.Window.From.IsZero() && t.Supports(ArchiveCatalogs))
		hasShrunk := archive.losesItsStart(report, t.now.Add(-s.Spec.Archive.Retention())) && t.Supports(LineageExaminations)
		if report.Gaps > archive.Gaps || (hadWindow && !hasWindow) || hasShrunk {
			archive.GapFoundAt = t.now
		}
		archive.takeFindings(report, t.now)
		if succeeded {
			archive.RepairAskedAt = time.Time{}
		}
		if hasWindow && !hadWindow { // the test could not run until now, so it has not missed a run
			test.RescheduledAt = t.now
		}
	case name == spec.ArchiveTest && report.Damaged != "":
		archive.Damaged = report.Damaged
	}

	baseIsComing := base.Running != nil || base.Failures > 0
	askedBefore := name == spec.ArchiveTest && test.Failures > 1
	if report.Needs == NeedsBase && !baseIsComing && !askedBefore && t.now.Sub(archive.RepairAskedAt) > repairPause {
		base.Requested, archive.RepairAskedAt = t.now, t.now
	}

	s.Archive = &archive
	t.noteSet(&s)
}

// losesItsStart reports whether the oldest backup has vanished although the times since keptFrom need it. If supd's record in
// the repository has vanished too, the check cannot know that.
func (a *Archive) losesItsStart(report ArchiveReport, keptFrom time.Time) bool {
	if report.Contents == nil || len(a.Contents.Backups) == 0 || report.Gaps > 0 {
		return false
	}
	isOldest := func(b spec.ArchivedBackup) bool { return b.ID == a.Contents.Backups[0].ID }
	return report.Window.From.After(spec.Later(a.Window.From, keptFrom)) && !slices.ContainsFunc(report.Contents.Backups, isOldest)
}

// takeFindings stores the report of a check that has examined the repository.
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
