package raftstore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Backend names the library that stores the log entries.
type Backend string

// The backends. Nodes in one cluster may use different ones.
const (
	Bolt Backend = "bolt"
	WAL  Backend = "wal"
)

// ErrOtherBackend is returned by Open when the entries are not stored in Options.Backend. See Migrate.
var ErrOtherBackend = errors.New("the Raft log is not in the configured format")

// entrySize is the approximate size of an entry on disk. A segment is sized for Options.TrailingLogs entries.
const entrySize = 512

func (s *Store) walOptions() walOptions {
	return walOptions{dir: s.opts.Dir, stable: s.stableDB, segmentSize: entrySize * int(s.opts.TrailingLogs), log: s.log}
}

// openEntries opens the backend that raft.db names, and returns the indexes of its entries. inBolt lists the entries in
// raft.db. If segments are in use, those entries are left over from an interrupted migration.
func (s *Store) openEntries(inBolt []uint64) ([]uint64, error) {
	index, err := readWALIndex(s.stableDB)
	if err != nil || index.Dir == "" {
		return inBolt, err
	}
	o := s.walOptions()
	w, err := o.open(&walFiles{dir: s.path(index.Dir), index: index, stable: &s.stableDB})
	if err != nil {
		return nil, openError(err)
	}
	s.wal = &walLog{walOptions: o, wal: w}
	return indexesOf(s.wal)
}

// entries returns the log in its current backend.
func (s *Store) entries() raft.LogStore {
	if s.wal != nil {
		return checksummedLog{s.wal}
	}
	return checksummedLog{s.bolt}
}

func (s *Store) backend() Backend {
	if s.wal != nil {
		return WAL
	}
	return Bolt
}

// useBackend switches an empty log to Options.Backend, and rejects a non-empty log in another backend. It removes no
// segments, because they may belong to a raft.db that is missing.
func (s *Store) useBackend() error {
	switch {
	case s.backend() == s.opts.Backend:
		return nil
	case len(s.opened) > 0:
		return fmt.Errorf("%w: found %s, expected %s", ErrOtherBackend, s.backend(), s.opts.Backend)
	}
	return s.migrate()
}

// Migrate moves the entries of a store that is not in use to o.Backend, and returns the previous backend and the number
// of entries. A crash leaves a complete log in one of the backends, and Migrate can then be called again. Only o.Dir,
// o.ID and o.Backend are used. It returns the same errors as Open.
func Migrate(o Options) (from Backend, entries int, err error) {
	s, err := openClosed(o)
	if err != nil {
		return "", 0, err
	}
	defer s.closeFiles()
	from = s.backend()
	err = s.migrate()
	if err == nil {
		err = s.walOptions().removeUnused()
	}
	if err != nil {
		return from, 0, fmt.Errorf("cannot migrate the Raft log in %s to %s: %w", o.Dir, s.opts.Backend, err)
	}
	return from, len(s.opened), nil
}

func (s *Store) migrate() error {
	if s.opts.Backend == WAL {
		return s.toWAL()
	}
	return s.toBolt()
}

func (s *Store) toWAL() error {
	if s.wal == nil {
		o := s.walOptions()
		w, err := o.copyOf(s.bolt, s.opened)
		if err != nil {
			return err
		}
		s.wal = &walLog{walOptions: o, wal: w}
	}
	return s.emptyBolt()
}

func (s *Store) toBolt() error {
	if s.wal == nil {
		return nil
	}
	if err := s.emptyBolt(); err != nil {
		return err
	}
	if err := copyEntries(s.bolt, s.wal, s.opened); err != nil {
		return err
	}
	if err := (walIndex{}).write(s.stableDB); err != nil {
		return err
	}
	old := s.wal
	s.wal = nil
	return old.Close()
}

func (s *Store) emptyBolt() error {
	last, err := s.bolt.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	return s.bolt.DeleteRange(0, last)
}

// copyEntries copies entries with their checksums, and checks each as it is read back.
func copyEntries(to, from raft.LogStore, indexes []uint64) error {
	for some := range slices.Chunk(indexes, 64) {
		entries := make([]*raft.Log, len(some))
		for i, index := range some {
			entries[i] = new(raft.Log)
			if err := from.GetLog(index, entries[i]); err != nil {
				return fmt.Errorf("cannot read entry %d: %w", index, err)
			}
		}
		if err := to.StoreLogs(entries); err != nil {
			return err
		}
	}
	for _, index := range indexes {
		if err := (checksummedLog{to}).GetLog(index, new(raft.Log)); err != nil {
			return fmt.Errorf("cannot read the migrated copy of Raft log entry %d: %v", index, err)
		}
	}
	return nil
}
