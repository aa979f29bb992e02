package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"supd/supervisor/sys/wake"
	"supd/supervisor/sys/xslices"
)

// In raft.Raft, after a leadership transfer to an unresponsive server, the next transfer to that server can hang.
// Meanwhile the leader rejects every entry. So leadership is transferred only to responsive servers, one transfer at a
// time, and not soon after a failure. If a transfer hangs anyway, Run returns errStuck.

// transferPause is longer than Raft's maximum backoff between attempts to reach an unresponsive server.
const transferPause = 11 * time.Second

// transferStuck is the time after which a transfer is considered hung.
const transferStuck = 10 * time.Second

var errStuck = errors.New("a leadership transfer is stuck and Raft is rejecting all writes, so supd must be restarted. Members keep running")

type transfers struct {
	stuck chan struct{} // signal: a transfer is hung

	mu     sync.Mutex // guards the fields below
	target string     // the target of the transfer in progress, or ""
	failed map[raft.ServerID]time.Time
	since  time.Time // when Raft began to reject entries because of a transfer, or zero
}

func newTransfers() transfers {
	return transfers{stuck: make(chan struct{}, 1), failed: map[raft.ServerID]time.Time{}}
}

// begin records the start of a transfer, or returns an error if none may start now.
func (t *transfers) begin(id raft.ServerID, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.target != "" {
		return fmt.Errorf("a transfer to %s is already in progress", t.target)
	}
	if wait := t.failed[id].Add(transferPause).Sub(now); wait > 0 {
		return fmt.Errorf("the last transfer to %s failed. Retry in %s", id, wait.Round(time.Second))
	}
	t.target = string(id)
	return nil
}

func (t *transfers) end(id raft.ServerID, err error, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.target = ""
	delete(t.failed, id)
	if err != nil {
		t.failed[id] = now
	}
}

// awaits reports whether Raft may be waiting for the replication to a server, to finish or abandon a transfer.
func (t *transfers) awaits(id raft.ServerID, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.target == string(id) || now.Before(t.failed[id].Add(transferPause))
}

// answered records the result of a proposal, to detect a hung transfer.
func (t *transfers) answered(err error, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !errors.Is(err, raft.ErrLeadershipTransferInProgress):
		t.since = time.Time{}
	case t.since.IsZero():
		t.since = now
	case now.Sub(t.since) > transferStuck:
		wake.Up(t.stuck)
	}
}

// Transfer transfers leadership to another responsive voter, and returns once the transfer is under way. It fails if
// there is no such voter.
func (s *Store) Transfer(ctx context.Context) error {
	err := errors.New("cannot transfer leadership: no other voter is reachable")
	self := raft.ServerID(s.opts.ID)
	for _, srv := range s.Servers() {
		if id := raft.ServerID(srv.ID); srv.Voter && id != self && s.answers(srv.ID) {
			if err = s.transfer(ctx, id, raft.ServerAddress(srv.Addr)); err == nil || ctx.Err() != nil || errors.Is(err, ErrNotLeader) {
				return err
			}
		}
	}
	return err
}

// TransferTo transfers leadership to the voter with this ID, and returns once the transfer is under way. It fails if the
// server is not a voter or is unresponsive.
func (s *Store) TransferTo(ctx context.Context, id string) error {
	srv, ok := xslices.Find(s.Servers(), func(srv Server) bool { return srv.ID == id && srv.Voter })
	if !ok {
		return fmt.Errorf("cannot transfer leadership to %s: the node is not a voter", id)
	}
	if id != s.opts.ID && !s.answers(id) {
		return fmt.Errorf("cannot transfer leadership to %s: the node is unreachable", id)
	}
	return s.transfer(ctx, raft.ServerID(id), raft.ServerAddress(srv.Addr))
}

func (s *Store) answers(id string) bool { return s.opts.Answers == nil || s.opts.Answers(id) }

func (s *Store) transfer(ctx context.Context, id raft.ServerID, addr raft.ServerAddress) error {
	if err := s.transfers.begin(id, time.Now()); err != nil {
		return fmt.Errorf("cannot transfer leadership to %s: %w", id, err)
	}
	began := false
	err := s.await(ctx, func(r *raft.Raft) raft.Future {
		began = true
		return transferring{r.LeadershipTransferToServer(id, addr), func(err error) { s.transfers.end(id, err, time.Now()) }}
	})
	if !began {
		s.transfers.end(id, nil, time.Now())
	}
	if err != nil {
		return fmt.Errorf("cannot transfer leadership to %s: %w", id, err)
	}
	return nil
}

// transferring is a transfer's future that calls ended on completion. Error must be called only once.
type transferring struct {
	raft.Future
	ended func(error)
}

func (t transferring) Error() error {
	err := t.Future.Error()
	t.ended(err)
	return err
}
