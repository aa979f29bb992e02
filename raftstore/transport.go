package raftstore

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// transport wraps Raft's transport to send fewer heartbeats. Raft would send about seven to each server within the
// election timeout, and one more to every server for each Verify. Most of an idle node's CPU time goes to waking up for
// them.
type transport struct {
	*raft.NetworkTransport
	store *Store
}

// AppendEntries delays a heartbeat before sending it, so the delay does not age the response. It records heartbeat
// responses for Verify and LastResponse. It sends nothing after Resign.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0
	if heartbeat {
		t.store.awaitHeartbeat(id, req.Term)
	}
	if t.store.hasResigned(req.Term) {
		return ErrNotLeader
	}

	sent := time.Now()
	err := t.NetworkTransport.AppendEntries(id, to, req, resp)
	if heartbeat && err == nil {
		t.store.replies.note(string(id), ack{req.Term, sent})
		if resp.Success {
			t.store.acks.note(string(id), ack{req.Term, sent})
		}
	}
	if !heartbeat && err != nil {
		t.store.awaitReturn(id, req.Term, sent)
	}
	return err
}

// returnPatience is the longest time for which awaitReturn holds a failure back.
const returnPatience = 2 * time.Minute

// awaitReturn delays the report of a failed replication until the server answers a heartbeat again. Raft doubles its pause after each
// failure, so a rebooted host would otherwise wait up to ten seconds for the entries that start its members.
func (s *Store) awaitReturn(id raft.ServerID, term uint64, failed time.Time) {
	poll := time.NewTicker(s.opts.Heartbeat / 4)
	defer poll.Stop()

	for time.Since(failed) < returnPatience {
		current, leads := s.Leading()
		isReplicated := leads && current == term && slices.ContainsFunc(s.Servers(), func(srv Server) bool { return srv.ID == string(id) })
		hasReturned := s.replies.of(string(id)).sent.After(failed)
		if !isReplicated || hasReturned || s.transfers.awaits(id, time.Now()) {
			return
		}

		select {
		case <-poll.C:
		case <-s.stopped:
			return
		}
	}
}

// awaitHeartbeat returns when the next heartbeat to a server is due. A voter's is due as soon as a Verify needs it.
func (s *Store) awaitHeartbeat(id raft.ServerID, term uint64) {
	last := s.acks.of(string(id))
	if last.term != term {
		return
	}
	voter := !s.lacksVote(id)
	var needed <-chan struct{}
	if voter {
		needed = s.verifying.after(last.sent)
	}
	select {
	case <-time.After(time.Until(heartbeatDue(s.opening, last.sent, s.opts.Heartbeat, voter))):
	case <-needed:
	case <-s.stopped:
	}
}

// heartbeatDue returns when the heartbeat after the one at last is due. Voters get four within the timeout, which leaves
// time for TCP to resend a lost one after 200 ms. Non-voters get two, all at the same moments counted from origin, so that
// the leader wakes up once for all of them.
func heartbeatDue(origin, last time.Time, timeout time.Duration, voter bool) time.Time {
	if voter {
		return last.Add(timeout / 4)
	}
	every := timeout / 2
	return origin.Add(last.Sub(origin).Truncate(every) + every)
}

func (s *Store) lacksVote(id raft.ServerID) bool {
	return s.running() && slices.ContainsFunc(s.raft.GetConfiguration().Configuration().Servers, func(srv raft.Server) bool {
		return srv.ID == id && srv.Suffrage == raft.Nonvoter
	})
}

// verifications notifies delayed heartbeats when a Verify needs them.
type verifications struct {
	mu     sync.Mutex // guards the fields below
	active int        // calls that wait for Raft's VerifyLeader
	newest time.Time  // when the latest call began
	begun  chan struct{}
}

// begin records a call of Verify, and returns when it began. The caller calls end when Raft has responded.
func (v *verifications) begin() time.Time {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.active, v.newest = v.active+1, time.Now()
	if v.begun != nil {
		close(v.begun)
		v.begun = nil
	}
	return v.newest
}

func (v *verifications) end() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.active--
}

// after returns a channel that is closed once a Verify needs a later heartbeat than the one at sent.
func (v *verifications) after(sent time.Time) <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.active > 0 || sent.Before(v.newest) {
		now := make(chan struct{})
		close(now)
		return now
	}
	if v.begun == nil {
		v.begun = make(chan struct{})
	}
	return v.begun
}
