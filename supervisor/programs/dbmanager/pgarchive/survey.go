package pgarchive

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/klauspost/compress/zstd"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/pgwal"
)

// A server archives WAL after the last check, for example while it stops. This file finds out how far a lineage really reaches.

// extent is a history up to a WAL file.
type extent struct {
	history catalog.History
	last    catalog.Segment
}

func (l *lineage) recordedEnd(ctx context.Context) (extent, error) {
	history, err := l.readHistory(ctx, catalog.TimelineOf(l.record.Segment))
	if err != nil {
		return extent{}, err
	}
	return extent{history: history, last: history.Number(l.record.Segment)}, nil
}

// findEnd returns the end of the archive, which can be later than the last check, and on a later timeline. A server that
// was rolled back can also have left a timeline there, which does not continue the record.
func (l *lineage) findEnd(ctx context.Context) (extent, error) {
	top, err := l.listWAL(ctx, "")
	if err != nil {
		return extent{}, err
	}

	recorded := catalog.TimelineOf(l.record.Segment)
	for _, directory := range slices.Backward(slices.Sorted(maps.Keys(top))) {
		timeline := catalog.TimelineOf(directory + "00000000")
		if timeline == 0 || directory < catalog.DirectoryOf(l.record.Segment) {
			continue
		}
		listed, err := l.listWAL(ctx, directory)
		if err != nil {
			return extent{}, err
		}
		names := slices.Sorted(maps.Keys(catalog.WALIn(listed)))
		if len(names) == 0 {
			continue
		}

		switch history, err := l.readHistory(ctx, timeline); {
		case err != nil:
			return extent{}, err
		case history.Contains(recorded, l.record.Confirmed):
			return extent{history: history, last: history.Number(max(names[len(names)-1], l.record.Segment))}, nil
		case len(history.Forks) == 0:
			return extent{}, &lostWAL{name: timeline.HistoryFile(), state: "missing"}
		}
	}
	return l.recordedEnd(ctx)
}

// survey returns the catalog up to the last archived commit, and the WAL that leads there.
func (l *lineage) survey(ctx context.Context, backups []catalog.Backup) (*catalog.Postgres, extent, error) {
	end, err := l.findEnd(ctx)
	var last catalog.Commit
	if err == nil {
		last, err = l.lastUncheckedCommit(ctx, end)
	}
	if _, isGap := errors.AsType[*lostWAL](err); err != nil && !isGap { // the times before a gap remain
		return nil, end, err
	}

	followsBackup := len(backups) > 0 && last.End > backups[0].Stop && last.Time.After(backups[0].Time)
	if followsBackup && last.Time.After(l.record.Until) {
		c := catalog.NewPostgres(l.record, end.history, backups)
		c.ObserveCommit(last)
		return c, end, nil
	}

	if end, err = l.recordedEnd(ctx); err != nil {
		return nil, end, err
	}
	c := catalog.NewPostgres(l.record, end.history, backups)
	c.ExpectRecordedWAL()
	return c, end, nil
}

// lastUncheckedCommit searches backward through the files after the record's. It returns zero if they have no commit.
func (l *lineage) lastUncheckedCommit(ctx context.Context, end extent) (catalog.Commit, error) {
	for _, d := range slices.Backward(end.history.Directories(1, end.last)) {
		if end.history.Name(d.Last) <= l.record.Segment {
			break
		}
		listed, err := l.listWAL(ctx, d.Name)
		if err != nil {
			return catalog.Commit{}, err
		}

		for n := d.Last; n >= d.First && end.history.Name(n) > l.record.Segment; n-- {
			stored := catalog.StoredWAL(listed, end.history.Name(n))
			if listed[stored] == 0 {
				continue
			}
			if last, err := l.lastCommitIn(ctx, d.Name+"/"+stored, end.history.Start(n)); err != nil || last.End != 0 {
				return last, err
			}
		}
	}
	return catalog.Commit{}, nil
}

// lastCommitIn returns zero for a damaged file. It does not use archive-get, which needs a data directory.
func (l *lineage) lastCommitIn(ctx context.Context, path string, start catalog.LSN) (last catalog.Commit, err error) {
	packed, err := l.get(ctx, request{lineage: l.id, patience: transferPatience}, l.walDir()+"/"+path)
	if err != nil {
		return last, ignoreDamage(err)
	}
	content, err := zstd.NewReader(bytes.NewReader(packed), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return last, err
	}
	defer content.Close()

	scanner := pgwal.Scanner{OnCommit: func(c catalog.Commit) { last = c }, OnTablespace: func(pgwal.Tablespace) {}}
	if err := scanner.Scan(content, start, l.record.SegmentSize); err != nil {
		l.call.Say("cannot read the WAL file %s of lineage %s: %v", path, l.id, err)
		return catalog.Commit{}, nil
	}
	return last, nil
}
