package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"supd/supervisor/sys/durable"
)

// walLog stores the log entries with raft-wal, in a directory next to raft.db. Terms, votes and the list of segments
// stay in raft.db. Unlike plain raft-wal, it accepts every write that bolt accepts from Raft.
type walLog struct {
	walOptions

	mu  sync.RWMutex // held for writing while wal is replaced
	wal *wal.WAL
}

type walOptions struct {
	dir         string // the store's directory
	stable      checksummed
	segmentSize int
	log         *slog.Logger
}

var _ raft.LogStore = (*walLog)(nil)

// open opens the segments of an index. It returns ErrDamaged if one is missing.
func (o walOptions) open(files *walFiles) (*wal.WAL, error) {
	if err := files.check(); err != nil {
		return nil, err
	}
	return wal.Open(files.dir, wal.WithMetaStore(files), wal.WithSegmentFiler(filer{segment.NewFiler(files.dir, files)}),
		wal.WithSegmentSize(o.segmentSize), wal.WithLogger(adaptLogger(o.log)))
}

// filer keeps raft-wal from trusting the index of a last segment that is already sealed. See walLog.write.
type filer struct{ *segment.Filer }

// RecoverTail opens the last segment.
func (f filer) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	sealed, _, err := w.Sealed()
	if sealed {
		w = sealedTail{w}
	}
	return w, err
}

type sealedTail struct{ types.SegmentWriter }

// ForceSeal always returns wal.ErrSealed.
func (sealedTail) ForceSeal() (uint64, error) { return 0, wal.ErrSealed }

// copyOf writes the entries of from into a new directory, and then makes that the store's log by one write to raft.db.
func (o walOptions) copyOf(from raft.LogStore, indexes []uint64) (*wal.WAL, error) {
	dir, err := os.MkdirTemp(o.dir, walPrefix)
	if err != nil {
		return nil, err
	}
	files := &walFiles{dir: dir, index: walIndex{Dir: filepath.Base(dir)}}
	w, err := o.open(files)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := errors.Join(copyEntries(w, from, lastRun(indexes)), durable.SyncDir(o.dir)); err != nil {
		return nil, errors.Join(err, w.Close(), os.RemoveAll(dir))
	}
	if err := files.keepIn(o.stable); err != nil { // the write may have reached the disk, so keep the directory
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

// lastRun returns the indexes after the last gap. A snapshot covers those before it.
func lastRun(indexes []uint64) []uint64 {
	for i := len(indexes) - 1; i > 0; i-- {
		if indexes[i-1]+1 != indexes[i] {
			return indexes[i:]
		}
	}
	return indexes
}

// indexesOf lists the entries of a log without gaps.
func indexesOf(l raft.LogStore) ([]uint64, error) {
	first, err := l.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := l.LastIndex()
	var indexes []uint64
	for i := max(first, 1); i <= last; i++ {
		indexes = append(indexes, i)
	}
	return indexes, err
}

// FirstIndex returns the index of the oldest entry, or 0.
func (l *walLog) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.wal.FirstIndex()
}

// LastIndex returns the index of the newest entry, or 0.
func (l *walLog) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.wal.LastIndex()
}

// GetLog reads an entry.
func (l *walLog) GetLog(index uint64, entry *raft.Log) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	first, err := l.wal.FirstIndex()
	if err != nil {
		return err
	}
	if first == 0 || index < first { // raft-wal still finds removed entries in its last segment
		return raft.ErrLogNotFound
	}
	return l.wal.GetLog(index, entry)
}

// StoreLog stores one entry.
func (l *walLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs stores consecutive entries.
func (l *walLog) StoreLogs(entries []*raft.Log) error {
	if len(entries) == 0 {
		return nil
	}
	return l.write(func() error { return l.store(entries) })
}

// write applies a change. After a crash or a full disk between the end of one segment and the start of the next, raft-wal
// never writes again, and the end of that segment may be torn. In that case write continues in a copy.
func (l *walLog) write(change func() error) error {
	try := func() error {
		l.mu.RLock()
		defer l.mu.RUnlock()
		return change()
	}
	if err := try(); !errors.Is(err, wal.ErrSealed) {
		return err
	}
	if err := l.rewrite(); err != nil {
		return fmt.Errorf("cannot start a new Raft log segment: %w", err)
	}
	return try()
}

func (l *walLog) store(entries []*raft.Log) error {
	last, err := l.wal.LastIndex()
	if err != nil {
		return err
	}
	switch next := entries[0].Index; {
	case next <= last: // left over from a write that Raft considers failed
		err = l.wal.DeleteRange(next, last)
	case next > last+1 && last > 0: // a snapshot from the leader covers all existing entries
		err = l.wal.DeleteRange(1, last)
	}
	if err != nil {
		return err
	}
	return l.wal.StoreLogs(entries)
}

// rewrite replaces the segments with a copy.
func (l *walLog) rewrite() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	indexes, err := indexesOf(l.wal)
	if err != nil {
		return err
	}
	fresh, err := l.copyOf(l.wal, indexes)
	if err != nil {
		return err
	}
	old := l.wal
	l.wal = fresh
	return errors.Join(old.Close(), l.removeUnused())
}

// DeleteRange removes entries from the start or from the end.
func (l *walLog) DeleteRange(low, high uint64) error {
	return l.write(func() error { return l.wal.DeleteRange(low, high) })
}

// Close closes the segments.
func (l *walLog) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wal.Close()
}
