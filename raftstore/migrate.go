package raftstore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
)

// Backend names the library that keeps the log's entries.
type Backend string

// The backends. Nodes of one cluster may differ.
const (
	Bolt Backend = "bolt"
	WAL  Backend = "wal"
)

// ErrOtherBackend is returned by Open when the entries are not where Options.Backend says. See Migrate.
var ErrOtherBackend = errors.New("the raft log has another format")

// entrySize is about what an entry takes on disk. A segment is made for as many entries as are kept behind a snapshot.
const entrySize = 512

func (s *Store) walOptions() walOptions {
	return walOptions{dir: s.o.Dir, stable: s.stableDB, segmentSize: entrySize * int(s.o.TrailingLogs), log: s.log}
}

// openEntries opens the backend that raft.db names, and returns which entries it has. inBolt are those of raft.db; beside
// segments they are what an interrupted migration has left.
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

// entries is the log, in the backend that has it now.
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

// useBackend gives a log without entries the backend of the Options, and refuses any other log that has another. It
// removes no segments: they may be those of a raft.db that is missing.
func (s *Store) useBackend() error {
	switch {
	case s.backend() == s.o.Backend:
		return nil
	case len(s.opened) > 0:
		return fmt.Errorf("%w: it is %s, not %s", ErrOtherBackend, s.backend(), s.o.Backend)
	}
	return s.migrate()
}

// Migrate moves the entries of a store that no daemon has open to o.Backend, and returns where they were and how many
// there are. A crash leaves a whole log in one of the backends; Migrate may then be called again. Of o only Dir, ID and
// Backend are used. Errors are those of Open.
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
		return from, 0, fmt.Errorf("cannot migrate the raft log in %s to %s: %w", o.Dir, s.o.Backend, err)
	}
	return from, len(s.opened), nil
}

func (s *Store) migrate() error {
	if s.o.Backend == WAL {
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
			return fmt.Errorf("cannot read the copy of entry %d: %v", index, err)
		}
	}
	return nil
}
