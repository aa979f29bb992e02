package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// An archive's check also examines the lineages that the set no longer writes, because those can hold most of the retention period.

// examineEvery leaves half a day for an examination that takes many checks.
const examineEvery = 12 * time.Hour

// LineageFindings is what a run has found in a lineage that has ended, or that ends with the run.
type LineageFindings struct {
	ID      string                `json:"id"`
	Windows []spec.RecoveryWindow `json:"windows,omitempty"`
	Problem string                `json:"problem,omitempty"`
}

func (f LineageFindings) equal(other LineageFindings) bool {
	return f.ID == other.ID && f.Problem == other.Problem && slices.Equal(f.Windows, other.Windows)
}

// LineagesToExamine returns the IDs of the ended lineages that a check of the archive should verify. Their backups may still be
// needed for a restore, so damage to them must be noticed. A lineage is due if it has not been examined since it ended or within
// examineEvery, and all are due if the run was requested. One check may not get through all of them, so the most overdue comes
// first.
func (a *Archive) LineagesToExamine(run BackupRun) []string {
	due := xslices.Filter(a.Earlier, func(l spec.EarlierLineage) bool {
		at := l.LastExamination().At
		return run.Requested || !at.After(l.EndedAt) || run.StartedAt.Sub(at).Abs() >= examineEvery
	})
	slices.SortStableFunc(due, func(a, b spec.EarlierLineage) int { return a.LastExamination().At.Compare(b.LastExamination().At) })
	return xslices.Map(due, func(l spec.EarlierLineage) string { return l.ID })
}

// lastExamination summarizes what the checks have found in the present lineage: which periods can be restored, and when that was
// last verified. A lineage keeps this summary when it ends, so that later examinations can notice if a period has been lost.
func (s *Set) lastExamination() *spec.LineageExamination {
	a := s.Archive
	e := &spec.LineageExamination{Windows: a.Contents.Windows, LostAt: a.GapFoundAt}
	if !a.Window.From.IsZero() {
		e.Windows = append(slices.Clip(e.Windows), a.Window)
	}
	check, _ := xslices.Find(s.Backups, func(r BackupRecord) bool { return r.Name == spec.ArchiveCheck })
	if check.LastSuccess != nil {
		e.At = check.LastSuccess.EndedAt
	}
	return e
}

// recordExaminations stores what a check has found in a set's ended lineages. If a period that could be restored before is now
// missing, it records the time of that loss, so that users are warned. A lineage that has expired is exempt, because supd itself
// deletes it.
func (t *tx) recordExaminations(ns, set string, all *[]LineageFindings) {
	if all == nil {
		return
	}
	s := *t.Set(ns, set)
	archive := *s.Archive
	archive.Earlier = slices.Clone(archive.Earlier)
	expired := s.ExpiredLineages(t.now) // a base backup may be deleting these

	for i, l := range archive.Earlier {
		found, examined := xslices.Find(*all, func(f LineageFindings) bool { return f.ID == l.ID })
		if !examined {
			continue
		}

		before := l.LastExamination()
		l.Examined = &spec.LineageExamination{At: t.now, Windows: found.Windows, Problem: found.Problem, LostAt: before.LostAt}
		if !includesAll(found.Windows, before.Windows) && !slices.Contains(expired, l.ID) {
			l.Examined.LostAt = t.now
		}
		l.Window = spec.RecoveryWindow{}
		if len(found.Windows) > 0 {
			l.Window = found.Windows[len(found.Windows)-1]
		}
		archive.Earlier[i] = l
	}

	s.Archive = &archive
	t.noteSet(&s)
}

// includesAll reports whether each of the parts lies within one of the windows.
func includesAll(windows, parts []spec.RecoveryWindow) bool {
	for _, part := range parts {
		includes := func(w spec.RecoveryWindow) bool { return !w.From.After(part.From) && !w.Until.Before(part.Until) }
		if !slices.ContainsFunc(windows, includes) {
			return false
		}
	}
	return true
}
