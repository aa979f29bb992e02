package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

// bbolt has checksums only for its first two pages, so a flipped bit in an entry, a term or a vote would go unnoticed.
// Each of them therefore gets its own checksum.

// checksummedLog adds a checksum to each log entry.
type checksummedLog struct{ raft.LogStore }

// checksummed adds a checksum to each value in Raft's stable store.
type checksummed struct{ raft.StableStore }

var (
	_ raft.LogStore    = checksummedLog{}
	_ raft.StableStore = checksummed{}
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksumTag marks the start of the checksum that follows a value.
var checksumTag = []byte("\x00sum1")

// checksum returns the tag and sum that are appended to a value.
func checksum(parts ...[]byte) []byte {
	var sum uint32
	for _, p := range parts {
		sum = crc32.Update(sum, castagnoli, p)
	}
	return binary.BigEndian.AppendUint32(bytes.Clone(checksumTag), sum)
}

// entryChecksum returns the checksum of a log entry.
func entryChecksum(l *raft.Log) []byte {
	head := binary.BigEndian.AppendUint64(nil, l.Index)
	head = binary.BigEndian.AppendUint64(head, l.Term)
	return checksum(append(head, byte(l.Type)), l.Data)
}

// StoreLog stores one entry.
func (s checksummedLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores copies of the entries with checksums. The originals belong to Raft.
func (s checksummedLog) StoreLogs(logs []*raft.Log) error {
	out := make([]*raft.Log, len(logs))
	for i, l := range logs {
		c := *l
		c.Extensions = entryChecksum(l)
		out[i] = &c
	}
	return s.LogStore.StoreLogs(out)
}

// GetLog reads an entry. It returns ErrDamaged if the checksum does not match.
func (s checksummedLog) GetLog(index uint64, l *raft.Log) error {
	if err := s.LogStore.GetLog(index, l); err != nil {
		return err
	}
	if l.Index != index || !bytes.Equal(l.Extensions, entryChecksum(l)) {
		return fmt.Errorf("%w: checksum mismatch in Raft log entry %d", ErrDamaged, index)
	}
	l.Extensions = nil
	return nil
}

// Set stores a value with its checksum.
func (s checksummed) Set(k, v []byte) error {
	return s.StableStore.Set(k, append(bytes.Clone(v), checksum(k, v)...))
}

// SetUint64 stores a number.
func (s checksummed) SetUint64(k []byte, v uint64) error {
	return s.Set(k, binary.BigEndian.AppendUint64(nil, v))
}

// Get reads a value. It returns ErrDamaged if the checksum does not match.
func (s checksummed) Get(k []byte) ([]byte, error) {
	b, err := s.StableStore.Get(k)
	if err != nil {
		return nil, err
	}
	n := len(b) - len(checksumTag) - crc32.Size
	if n < 0 || !bytes.Equal(b[n:], checksum(k, b[:n])) {
		return nil, fmt.Errorf("%w: checksum mismatch in key %s", ErrDamaged, k)
	}
	return b[:n:n], nil
}

// GetUint64 reads a number.
func (s checksummed) GetUint64(k []byte) (uint64, error) {
	b, err := s.Get(k)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, fmt.Errorf("%w: the value of key %s is not a valid number", ErrDamaged, k)
	}
	return binary.BigEndian.Uint64(b), nil
}

// Keys of the stable store. keyOwner belongs to this package and sorts first. It is written after the others, so if it
// exists, a missing key indicates damage.
const (
	keyOwner    = "0owner" // the ID of the server that owns this log
	keyTerm     = "CurrentTerm"
	keyWAL      = "EntriesInWAL" // see walIndex. It does not sort last, so a truncated page also loses a required key
	keyVoteTerm = "LastVoteTerm"
	keyVoteFor  = "LastVoteCand"
)

// checkOwner rejects another server's store, and claims a new store. With another server's log, this server would
// forget what it voted for and acknowledged.
func (s *Store) checkOwner() error {
	switch b, err := s.stableDB.Get([]byte(keyOwner)); {
	case err == nil && string(b) == s.opts.ID:
		return nil
	case err == nil:
		return fmt.Errorf("%w (%s), not to this server (%s). Restore this server's own Raft store if you still have it", ErrForeign, b, s.opts.ID)
	case !errors.Is(err, raftboltdb.ErrKeyNotFound):
		return err
	}

	if s.closed {
		return nil // opened offline, so do not modify the store
	}
	for _, key := range []string{keyTerm, keyVoteTerm, keyVoteFor} {
		_, err := s.stableDB.Get([]byte(key))
		if errors.Is(err, raftboltdb.ErrKeyNotFound) && key == keyVoteFor {
			err = s.stableDB.Set([]byte(key), nil)
		} else if errors.Is(err, raftboltdb.ErrKeyNotFound) {
			err = s.stableDB.SetUint64([]byte(key), 0)
		}
		if err != nil {
			return err
		}
	}
	return s.stableDB.Set([]byte(keyOwner), []byte(s.opts.ID))
}

// checkStable verifies that the terms and the vote exist and are readable.
func (s *Store) checkStable() error {
	_, err := s.stableDB.Get([]byte(keyOwner))
	owned := err == nil
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return err
	}

	for _, key := range []string{keyTerm, keyVoteTerm} {
		n, err := s.stableDB.GetUint64([]byte(key))
		missing := errors.Is(err, raftboltdb.ErrKeyNotFound)
		if err != nil && !missing {
			return err
		}
		if missing && owned {
			return fmt.Errorf("%w: key %s is missing", ErrDamaged, key)
		}
		if key == keyTerm && n == 0 && s.hadRaft {
			return fmt.Errorf("%w: a Raft log entry or snapshot exists but raft.db records no term, so raft.db does not belong to this store", ErrDamaged)
		}
	}

	_, err = s.stableDB.Get([]byte(keyVoteFor))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) && !owned {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w: cannot read key %s: %v", ErrDamaged, keyVoteFor, err)
	}
	return nil
}
