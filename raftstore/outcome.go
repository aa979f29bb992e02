package raftstore

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"supd/raftstore/state"
)

// A leader that loses its quorum for a moment abandons the entries that it was committing. The next leader either commits
// or replaces each of them, so this node can usually tell its caller which.

const (
	// settleHeartbeats is how long a former leader waits for that decision, in heartbeats. It covers several elections.
	settleHeartbeats = 16
	// settlePeriod is the time between two looks at the log. Raft announces no commits of its own entries.
	settlePeriod = 10 * time.Millisecond
)

// recentResults holds the results of the entries that were applied last. It is safe for concurrent use.
type recentResults struct {
	mu      sync.Mutex // guards the fields below
	indexes [1024]uint64
	results [1024]state.Result
}

func (r *recentResults) record(index uint64, result state.Result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	slot := index % uint64(len(r.indexes))
	r.indexes[slot], r.results[slot] = index, result
}

func (r *recentResults) at(index uint64) (result state.Result, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	slot := index % uint64(len(r.indexes))
	return r.results[slot], r.indexes[slot] == index
}

// settle waits for the fate of an entry that this node appended at index before it lost the leadership. It returns
// ErrNotLeader if another entry was committed there, and ErrOutcomeUnknown if the node cannot tell in time.
func (s *Store) settle(ctx context.Context, index uint64, data []byte) (state.Result, error) {
	unknown := proposeError(raft.ErrLeadershipLost)
	deadline := time.After(settleHeartbeats * s.opts.Heartbeat)
	for {
		if index <= s.raft.CommitIndex() {
			var committed raft.Log
			if err := s.entries().GetLog(index, &committed); err != nil {
				return state.Result{}, fmt.Errorf("%w, and its entry cannot be read: %w", unknown, err)
			}
			if !bytes.Equal(committed.Data, data) {
				return state.Result{}, fmt.Errorf("%w: the next leader has discarded the entry", ErrNotLeader)
			}
			if result, applied := s.recent.at(index); applied {
				return result, nil
			}
		}

		select {
		case <-time.After(settlePeriod):
		case <-deadline:
			return state.Result{}, unknown
		case <-ctx.Done():
			return state.Result{}, unknown
		case <-s.stopped:
			return state.Result{}, unknown
		}
	}
}
