package raftstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"

	"supd/raftstore/state"
)

// WatchStable calls stored after each term or vote has been written to disk. Call it before Run.
func (s *Store) WatchStable(stored func(key string, value uint64)) {
	s.stable.StableStore = watched{s.stable.StableStore, stored}
}

type watched struct {
	raft.StableStore

	stored func(string, uint64)
}

func (w watched) SetUint64(k []byte, v uint64) error {
	err := w.StableStore.SetUint64(k, v)
	if err == nil {
		w.stored(string(k), v)
	}
	return err
}

// Stable returns the current term or the term of the last vote, or 0 if there is none.
func (s *Store) Stable(key string) uint64 {
	b, err := s.stableDB.Get([]byte(key))
	if err != nil || len(b) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// Whole returns the View with every entry of the log applied, committed or not. That is everything that this node still
// has after a crash. It fails at the first missing entry.
func (s *Store) Whole() (*state.View, error) {
	v, _, err := s.readSnapshot()
	if err != nil {
		return nil, err
	}
	first, err := s.entries().FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := s.entries().LastIndex()
	if err != nil {
		return nil, err
	}
	for i := max(first, v.Index+1); i <= last; i++ {
		var l raft.Log
		if err := s.entries().GetLog(i, &l); err != nil {
			return nil, fmt.Errorf("entry %d of %d to %d: %w", i, first, last, err)
		}
		if l.Type == raft.LogCommand {
			v, _ = s.apply(v, &l)
		}
	}
	return v, nil
}

// ReportsBirthTime reports whether a store's file system records when files were created.
func ReportsBirthTime(dir string) bool { return birthTime(filepath.Join(dir, "raft.db")) != 0 }

// BeginBootstrap writes what a bootstrap writes before its entry. The store must not run yet.
func (s *Store) BeginBootstrap() error { return s.stableDB.SetUint64([]byte(keyTerm), bootstrapTerm) }

// Settle is settle.
func (s *Store) Settle(ctx context.Context, index uint64, data []byte) (state.Result, error) {
	return s.settle(ctx, index, data)
}

// Freeze blocks the writes of entries, terms, votes and probes until thaw is called.
func (s *Store) Freeze() (thaw func()) {
	thawed := make(chan struct{})
	s.disk.before.Store(new(func() { <-thawed }))
	return sync.OnceFunc(func() { close(thawed) })
}

// ReplicateTo sends a server an empty request that follows the first entry, through Raft's transport.
func (s *Store) ReplicateTo(id, addr string) error {
	request := &raft.AppendEntriesRequest{Term: s.Term(), PrevLogEntry: 1}
	return transport{s.trans, s}.AppendEntries(raft.ServerID(id), raft.ServerAddress(addr), request, new(raft.AppendEntriesResponse))
}
