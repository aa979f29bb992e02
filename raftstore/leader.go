package raftstore

import (
	"cmp"
	"context"

	"github.com/hashicorp/raft"

	"supd/supervisor/sys/wake"
)

// Leader returns the leader according to this node, or "" if there is none.
func (s *Store) Leader() (id, addr string) {
	if !s.running() {
		return "", ""
	}
	a, i := s.raft.LeaderWithID()
	if string(i) == s.opts.ID && s.hasResigned(s.Term()) {
		return "", ""
	}
	return string(i), string(a)
}

// Leading reports whether this node considers itself the leader, and in which term.
func (s *Store) Leading() (term uint64, ok bool) {
	if !s.running() {
		return 0, false
	}
	// Raft leaves the leader state before it moves to a higher term, so a state that is read between two equal terms
	// belongs to that term.
	for {
		term = s.raft.CurrentTerm()
		leads := s.raft.State() == raft.Leader
		if s.raft.CurrentTerm() == term {
			return term, leads && s.Trouble() == "" && !s.hasResigned(term)
		}
	}
}

// Resign ends the leadership of a term without the help of Raft's main loop, which may be blocked on the disk. The
// node sends no more entries or heartbeats in that term, so the others elect a leader as if it had died. There must be
// another voter.
func (s *Store) Resign(term uint64) {
	s.resigned.Store(term)
	wake.Up(s.troubled)
}

func (s *Store) hasResigned(term uint64) bool { return term <= s.resigned.Load() }

// Term returns the current Raft term.
func (s *Store) Term() uint64 {
	if !s.running() {
		return 0
	}
	return s.raft.CurrentTerm()
}

// LeaderChanged returns a channel that is closed when the leader or this node's role changes. Call it before Leader or
// Leading.
func (s *Store) LeaderChanged() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leaderChanged
}

func isLeadership(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.LeaderObservation, raft.RaftState:
		return true
	}
	return false
}

// observe publishes changes of leadership.
func (s *Store) observe(ctx context.Context, seen <-chan raft.Observation) error {
	last := "" // the last known leader
	for {
		select {
		case <-seen:
		case <-s.raft.LeaderCh(): // holds the latest change, in case an observation is dropped
		case <-s.troubled:
		case <-s.transfers.stuck:
			return errStuck
		case <-ctx.Done():
			return nil
		}

		if id, _ := s.Leader(); id != "" {
			if last != "" && id != last {
				s.opts.Observer.LeaderChanged()
			}
			last = id
		}

		if s.Trouble() != "" && s.raft.State() == raft.Leader {
			// Another node may run a version that can decode the entry.
			tried, cancel := context.WithTimeout(ctx, transferStuck/2)
			if err := s.Transfer(tried); err != nil {
				s.log.Error("this node cannot act as leader and failed to transfer leadership", "err", err)
			}
			cancel()
		}

		s.mu.Lock()
		close(s.leaderChanged)
		s.leaderChanged = make(chan struct{})
		s.mu.Unlock()
		wake.Up(s.nudges)
	}
}

// Position returns the end of this node's log as TERM:INDEX, or "" before Run.
func (s *Store) Position() string {
	if !s.running() {
		return ""
	}
	stats := s.raft.Stats()
	last := "last_log"
	// These are decimal numbers, so the longer one is the greater.
	if log, snap := stats["last_log_index"], stats["last_snapshot_index"]; cmp.Or(cmp.Compare(len(snap), len(log)), cmp.Compare(snap, log)) > 0 {
		last = "last_snapshot"
	}
	return stats[last+"_term"] + ":" + stats[last+"_index"]
}

// Indexes returns the Raft indexes of this node's last applied entry, last known committed entry and last log entry.
func (s *Store) Indexes() (applied, committed, last uint64) {
	if !s.running() {
		return 0, 0, 0
	}
	return s.raft.AppliedIndex(), s.raft.CommitIndex(), s.raft.LastIndex()
}
