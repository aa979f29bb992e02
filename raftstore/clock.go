package raftstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"supd/raftstore/clustertime"
	"supd/raftstore/state"
)

// Now returns the cluster's time. Compare the times in the View only with it. Package clustertime has the rules.
func (s *Store) Now() time.Time {
	s.clockMu.Lock()
	defer s.clockMu.Unlock()
	return s.clock.Now(s.localTime())
}

// agreedTime returns the time for an entry. ok is false if no voters have confirmed a time since this daemon started.
func (s *Store) agreedTime() (now time.Time, ok bool) {
	s.clockMu.Lock()
	defer s.clockMu.Unlock()
	return s.clock.Agreed(s.localTime())
}

func (s *Store) localTime() clustertime.Local {
	return clustertime.Local{Wall: s.opts.Now().UTC(), Running: s.elapsed.Read(time.Since(s.opening)), Log: s.View().Cluster.Now}
}

// HearClock records the clock of the host with this node ID.
func (s *Store) HearClock(node string, wall time.Time) {
	s.clockMu.Lock()
	defer s.clockMu.Unlock()
	s.clock.Hear(s.localTime(), node, wall)
}

// FollowTime adopts the cluster's time from a leader's answer. It does nothing on the leader.
func (s *Store) FollowTime(now time.Time) {
	s.clockMu.Lock()
	defer s.clockMu.Unlock()
	if _, leads := s.Leading(); !leads {
		s.clock.Follow(s.localTime(), now)
	}
}

// hearTimes takes the times in an introduction. Votes need a connection, so a new leader knows the clocks of a majority
// before it writes, and never waits for them.
func (s *Store) hearTimes(other introduction) {
	node := nodeID(other.Server)
	s.HearClock(node, other.Clock)
	if _, ok := s.agreedTime(); !ok && !other.Now.IsZero() && slices.Contains(s.otherVoters(), node) {
		s.FollowTime(other.Now)
	}
}

// otherVoters returns the node IDs of the voters, without this one.
func (s *Store) otherVoters() (ids []string) {
	for _, server := range s.Servers() {
		if server.Voter && server.ID != s.opts.ID {
			ids = append(ids, nodeID(server.ID))
		}
	}
	return ids
}

// KeepTime adjusts the cluster's time to the voters' clocks. The leader calls it regularly. It writes an entry only after
// a step.
func (s *Store) KeepTime(ctx context.Context) error {
	term, leads := s.Leading()
	if !leads {
		return ErrNotLeader
	}

	to, isOutvoted := s.leadClock()
	if isOutvoted { // its open Raft connections would keep it the leader, while no node could connect to its API
		s.log.Warn("giving up the leadership because this host's date differs from that of most voters. Check the clocks")
		s.Resign(term)
		return ErrNotLeader
	}
	if to.IsZero() {
		return nil
	}

	res, err := s.Propose(ctx, state.Entry{Who: "plan", Cmd: &state.StepClock{To: to}})
	if err != nil {
		return err
	}
	if res.Err != nil {
		return fmt.Errorf("cannot advance the cluster's time to %s: %w", to.Format(time.RFC3339), res.Err)
	}
	return nil
}

// leadClock returns the end of the step that the log must record, or zero, and whether this node should stop leading.
func (s *Store) leadClock() (stepTo time.Time, isOutvoted bool) {
	voters := s.otherVoters()
	s.clockMu.Lock()
	defer s.clockMu.Unlock()

	local := s.localTime()
	if s.View().GuardsTime() {
		stepTo = s.clock.Lead(local, voters)
	} else {
		s.clock.LeadAlone(local)
	}
	return stepTo, s.clock.IsOutvoted(local, voters)
}

// agreeOnTime sets the time of a leader that is about to write before its first KeepTime.
func (s *Store) agreeOnTime(ctx context.Context) error {
	_, leads := s.Leading()
	if _, agreed := s.agreedTime(); agreed || !leads {
		return nil
	}
	if err := s.Barrier(ctx); err != nil { // a step is measured from the newest entry
		return err
	}
	return s.KeepTime(ctx)
}
