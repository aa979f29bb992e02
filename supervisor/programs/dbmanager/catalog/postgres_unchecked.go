package catalog

import (
	"maps"
	"slices"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A record only saves work. This file derives from the repository what no check has recorded.

// Record returns what a lineage's record says before its first check. The index must have a backup.
func (x Index) Record() PostgresRecord {
	record := PostgresRecord{Record: Record{Database: x.Database, Version: x.Version}, Segment: x.Backups[0].FirstWAL}

	// Only one size puts the start of a backup into its first file, unless that file begins a directory.
	const usualSize = 16 << 20
	for size := uint64(maxSegmentSize); size >= minSegmentSize && record.SegmentSize != usualSize; size /= 2 {
		h := History{SegmentSize: size}
		contradicts := func(b Backup) bool { return h.SegmentAt(b.start) != h.Number(b.FirstWAL) }
		if !slices.ContainsFunc(x.Backups, contradicts) {
			record.SegmentSize = size
		}
	}
	return record
}

// ObserveCommit adds a commit that was archived after the last check. Like a check's own commit, it proves all earlier times.
func (p *Postgres) ObserveCommit(c Commit) {
	p.Observe(Check{
		Time: c.Time.Add(-time.Microsecond), Position: c.End - 1, Segment: p.history.Name(p.history.SegmentBefore(c.End)),
		Confirmed: p.record.Confirmed, Libraries: p.Libraries,
	})
}

// Summary returns the record by which a restore selects the lineage. It includes the backups that no commit has followed.
func (p *Postgres) Summary() Record {
	record := p.record.Record
	for _, b := range p.backups {
		record.From, record.Until = spec.Earlier(record.From, b.Time), spec.Later(record.Until, b.Time)
	}
	record.Checked = spec.Later(record.Checked, record.Until)
	return record
}

// ForgetListings makes all files unexamined. It keeps the results of restore tests.
func (p *Postgres) ForgetListings() {
	maps.DeleteFunc(p.Backups, func(_ string, v verdict) bool { return !v.Corrupt })
	corrupt := xslices.Filter(p.Gaps, func(g gap) bool { return g.Kind == gapCorrupt })

	p.Gaps, p.Listed = nil, 0
	p.ExpectRecordedWAL()
	for _, g := range corrupt {
		p.Gaps = addGap(p.Gaps, g)
	}
}

// Contents describes a lineage for a reader that cannot repair it. Its warning names the first lost WAL file.
func (p *Postgres) Contents() spec.ArchiveContents {
	contents := p.Assess().Contents
	if lost, found := firstLoss(p.Gaps, 0, p.Listed); found {
		contents.Warning = p.describeGap(lost)
	}
	return contents
}
