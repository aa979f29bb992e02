package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// SnapshotCheck is the result of a check.
type SnapshotCheck struct {
	Contents spec.ArchiveContents
	// Window is the last of the contents' windows, or zero.
	Window spec.RecoveryWindow
	// Gaps counts the backups that are damaged, or that a damaged one separates from the window.
	Gaps int
	// Repair says why the archive needs a new backup, or is "".
	Repair string
	// Record replaces the lineage's record, unless its Until is zero.
	Record Record
}

// Check judges the lineage. It forgets the backups that a base backup may have deleted because they were older than keep.
func (c *Snapshots) Check(keep time.Duration) SnapshotCheck {
	kept := *c
	for range c.firstNeeded(c.now.Add(-keep)) {
		if first := kept.All[0]; first.Info.Name != "" {
			break
		}
		kept.All = kept.All[1:]
	}

	for _, s := range kept.All {
		if s.damaged() && s.mark == "" {
			kept.noteDamage(s, snapshotLost, kept.All[len(kept.All)-1])
		}
	}

	check := SnapshotCheck{Contents: kept.Contents(), Repair: kept.repairCause()}
	if windows := check.Contents.Windows; len(windows) > 0 {
		check.Window = windows[len(windows)-1]
	}
	check.Gaps = kept.gaps(check.Window)
	check.Record = kept.nextRecord(check.Contents.Windows)
	return check
}

// Contents describes the backups. A damaged backup separates two windows.
func (c *Snapshots) Contents() (contents spec.ArchiveContents) {
	continues := false
	for i, s := range c.All {
		contents.Backups = append(contents.Backups, c.describe(i))
		switch {
		case s.damaged():
			continues = false
		case s.Misdated:
			contents.Warning = fmt.Sprintf("a clock has gone backward, so a restore to a time does not select the backup that is dated %s. "+
				"Check the clocks of the nodes", Readable(s.End))
		case continues:
			contents.Windows[len(contents.Windows)-1].Until = s.End
		default:
			contents.Windows = append(contents.Windows, spec.RecoveryWindow{From: s.End, Until: s.End})
			continues = true
		}
	}
	return contents
}

func (c *Snapshots) describe(i int) spec.ArchivedBackup {
	s := c.All[i]
	backup := spec.ArchivedBackup{
		ID: s.ID(), Time: c.TimeOf(s), Type: spec.FullBackup, Size: s.Info.Bytes + s.Data.Bytes, State: spec.BackupIntact, Problem: s.Problem(),
	}
	if s.damaged() {
		backup.State = spec.BackupDamaged
	} else if s.Unread() {
		backup.State = spec.BackupUnchecked
	}
	return backup
}

// TimeOf returns the time of a backup. For a misdated one, it returns a time by which the backup had been taken.
func (c *Snapshots) TimeOf(s *Snapshot) time.Time {
	if !s.Misdated {
		return s.End
	}
	if next, found := xslices.Find(c.All[slices.Index(c.All, s):], func(s *Snapshot) bool { return !s.Misdated }); found {
		return next.End
	}
	return c.now.UTC().Truncate(time.Second)
}

func (c *Snapshots) gaps(window spec.RecoveryWindow) (gaps int) {
	separated := 0
	for _, s := range c.All {
		inWindow := !s.Misdated && s.End.Equal(window.From)
		switch {
		case s.damaged():
			gaps, separated = gaps+separated+1, 0
		case inWindow:
			return gaps + xslices.Count(c.All[slices.Index(c.All, s):], (*Snapshot).damaged)
		default:
			separated++
		}
	}
	return gaps
}

func (c *Snapshots) repairCause() string {
	intact := xslices.Filter(c.All, func(s *Snapshot) bool { return !s.damaged() })
	damaged := xslices.Filter(c.All, (*Snapshot).damaged)
	repaired := len(intact) > 0 && intact[len(intact)-1].Begin.After(c.repair)

	switch {
	case len(c.All) == 0:
		return "the lineage has no backup. The backups were deleted, or a directory is not shared by all nodes"
	case len(damaged) > 0 && (!repaired || c.All[len(c.All)-1].damaged()):
		s := damaged[len(damaged)-1]
		return fmt.Sprintf("the archive has a gap: the backup of %s is damaged, because %s", Readable(s.End), s.Problem())
	case c.All[len(c.All)-1].Misdated:
		return fmt.Sprintf("a clock has gone backward, and the last backup is dated %s", Readable(c.All[len(c.All)-1].End))
	default:
		return ""
	}
}

// ExtendedRecord returns the lineage's record, with the times of the backups that no check has seen yet. Damaged backups
// count too, because a restore would otherwise select an older lineage.
func (c *Snapshots) ExtendedRecord() Record {
	record := c.record
	for _, s := range c.All {
		if s.Misdated && !c.record.Until.IsZero() {
			continue
		}
		at := c.TimeOf(s)
		record.From, record.Until = spec.Earlier(record.From, at), spec.Later(record.Until, at)
	}
	record.Checked = spec.Later(record.Checked, record.Until)
	return record
}

// nextRecord keeps the earlier times if nothing can be restored. A restore would otherwise select an older lineage.
func (c *Snapshots) nextRecord(windows []spec.RecoveryWindow) Record {
	record := c.record
	record.Checked = c.now
	if len(windows) > 0 {
		record.From, record.Until = windows[0].From, windows[len(windows)-1].Until
		if record.Until.After(c.now) {
			record.Checked = record.Until
		}
	}

	record.Own = map[string]string{}
	maps.Copy(record.Own, c.record.Own)
	record.Own[snapshotEndsKey] = strings.Join(xslices.Map(c.All, (*Snapshot).ID), "+")
	record.Own[snapshotSeenKey] = strings.Join(xslices.Map(c.All, func(s *Snapshot) string {
		return fmt.Sprintf("%s/%s/%d/%s", s.ID(), snapshotStamp(s.Begin), s.readBytes, s.mark)
	}), "+")
	record.Own[snapshotPausesKey] = strings.Join(xslices.Map(c.pauses(), func(p snapshotPause) string {
		return snapshotStamp(p.from) + "/" + snapshotStamp(p.until)
	}), "+")

	delete(record.Own, snapshotRepairKey)
	if slices.ContainsFunc(c.All, (*Snapshot).damaged) {
		record.Own[snapshotRepairKey] = snapshotStamp(c.repair)
	}
	return record
}
