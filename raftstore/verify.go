package raftstore

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Verify asks a quorum of the voters whether this node is still the leader. Only heartbeats that were sent after the
// call began count.
func (s *Store) Verify(ctx context.Context) error {
	term, _ := s.Leading()
	began := s.verifying.begin()
	err := s.await(ctx, func(r *raft.Raft) raft.Future { return r.VerifyLeader() })
	s.verifying.end()
	if err != nil {
		return err
	}

	// Raft has sent heartbeats to all servers, but it also counts responses from non-voters.
	for {
		deposed := s.LeaderChanged()
		if now, leads := s.Leading(); !leads || now != term {
			return ErrNotLeader
		}
		enough, more := s.acks.quorum(s.Servers(), s.opts.ID, term, began)
		if enough {
			return nil
		}
		select {
		case <-more:
		case <-deposed:
		case <-s.stopped:
			return ErrNotLeader
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// LastResponse returns when this node, as the leader, sent the latest heartbeat that a server has acknowledged. It is
// zero if there is none.
func (s *Store) LastResponse(id string) time.Time { return s.acks.of(id).sent }

// acks has the latest heartbeat that each server has acknowledged.
type acks struct {
	mu     sync.Mutex // guards the fields below
	latest map[string]ack
	more   chan struct{} // closed at the next acknowledgement. It is nil while no caller is waiting
}

type ack struct {
	term uint64
	sent time.Time
}

func (a *acks) of(id string) ack {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.latest[id]
}

func (a *acks) note(id string, latest ack) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.latest[id] = latest
	if a.more != nil {
		close(a.more)
		a.more = nil
	}
}

// quorum reports whether a majority of the voters, including self, has acknowledged a heartbeat that was sent in term and
// not before since. If not, more is closed at the next acknowledgement.
func (a *acks) quorum(servers []Server, self string, term uint64, since time.Time) (enough bool, more <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	voters, agree := 0, 0
	for _, srv := range servers {
		if !srv.Voter {
			continue
		}
		voters++
		if last := a.latest[srv.ID]; srv.ID == self || (last.term == term && !last.sent.Before(since)) {
			agree++
		}
	}

	if agree > voters/2 {
		return true, nil
	}
	if a.more == nil {
		a.more = make(chan struct{})
	}
	return false, a.more
}
