package main

import (
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// archive writes the fields on a set's archive and on the restore that filled it.
func (d *describer) archive(s *spec.StatefulSet, st *spec.StatefulSetStatus) {
	if r := s.Spec.Restore; r != nil {
		target := "the end of the archive"
		if r.Time != "" {
			target = r.Time
		}
		d.field("Restore", "set %s in %s, up to %s", r.Set, r.From, target)
	}
	switch r := st.Restore; {
	case r == nil:
	case r.Awaited:
		d.field("Waiting for", "a restore, because the set has no database and its archive may have one")
	case r.CompletedAt == nil:
		d.field("Restoring", "%s", r.Progress)
	default:
		d.field("Restored", "%s ago: %s", age(r.CompletedAt, d.app.now()), r.Result)
	}

	a := st.Archive
	if a == nil {
		return
	}
	now := d.app.now()
	d.field("Archive", "%s, lineage %s", a.To, a.Lineage)
	if archive := s.Spec.Archive; archive != nil {
		d.field("Encryption", "%s", spec.EncryptionWords(a.Encrypted, archive.Secret))
	}
	d.field("Recoverable", "%s", recoverableWords(st, now))
	if a.GapFoundAt != nil {
		d.field("Archive gap", "found %s ago. Some of the times before the window cannot be restored", age(a.GapFoundAt, now))
	}
	if damaged := a.Damaged(); len(damaged) > 0 {
		d.field("Damaged", "%s. To see them, run: supctl archive list %s", human.Count(len(damaged), "base backup"),
			spec.WithNamespace(s.Metadata.Name, s.Metadata.Namespace))
	}
	if a.Warning != "" {
		d.field("Check warning", "%s", a.Warning)
	}
}

// recoverableWords describes the window of a set with an archive, and how far it can be trusted.
func recoverableWords(st *spec.StatefulSetStatus, now time.Time) string {
	reasonOf := func(name string) string {
		b, _ := xslices.Find(st.Backups, func(b spec.BackupStatus) bool { return b.Name == name })
		return b.Reason
	}
	window, check := st.Archive.Window, reasonOf(spec.ArchiveCheck)
	switch {
	case window == nil && check == spec.ReasonBackupFailed:
		return "no time is known to be recoverable; the last check FAILED"
	case window == nil:
		return "nothing until a base backup has been taken and checked"
	}

	words := windowWords(*window, age(&window.Until, now)+" ago")
	switch check {
	case spec.ReasonBackupFailed:
		words += "; the last check FAILED"
	case spec.ReasonBackupOverdue:
		words += "; the check is overdue"
	}

	switch {
	case reasonOf(spec.ArchiveTest) == spec.ReasonBackupFailed:
		return words + "; the last restore test FAILED"
	case st.Archive.TestedAt == nil:
		return words + "; not tested yet"
	}
	return words + "; tested " + age(st.Archive.TestedAt, now) + " ago"
}

// windowWords describes a window whose end is written as until. Its start can be pasted into a restore block.
func windowWords(w spec.RecoveryWindow, until string) string {
	from := w.From.Add(time.Second - 1).Truncate(time.Second) // rounding down would leave the window
	switch {
	case w.From.IsZero():
		return "unknown"
	case w.Continuous:
		return timeWord(&from) + " to " + until
	case w.From.Equal(w.Until):
		return "only the base backup from " + until
	}
	return "only the base backups from " + timeWord(&from) + " to " + until
}

// earlierLineages writes the section on the histories that a set's archive has ended, if there are any.
func (d *describer) earlierLineages(a *spec.ArchiveStatus) {
	if a == nil || len(a.Earlier) == 0 {
		return
	}

	g := grid{head: []string{"LINEAGE", "RECOVERABLE AT ITS LAST CHECK", "ENDED", "CAUSE"}}
	for _, l := range a.Earlier {
		g.rows = append(g.rows, []string{l.ID, windowWords(l.Window, timeWord(&l.Window.Until)), age(&l.EndedAt, d.app.now()) + " ago", l.Cause})
	}
	d.section("Earlier lineages", g)
}
