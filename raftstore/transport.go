package raftstore

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// transport wraps Raft's transport to send fewer heartbeats to non-voters. Raft sends one to every server for each
// Verify, and every node's lease needs a Verify, so heartbeats would grow quadratically with the number of nodes.
type transport struct {
	*raft.NetworkTransport
	store *Store
}

// AppendEntries delays a heartbeat to a non-voter before sending it, so the delay does not age the response. It records
// heartbeat responses for Verify.
func (t transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0
	if heartbeat && t.store.lacksVote(id) {
		select {
		case <-time.After(t.store.o.Heartbeat / 3):
		case <-t.store.stopped:
		}
	}
	sent := time.Now()
	err := t.NetworkTransport.AppendEntries(id, to, req, resp)
	if heartbeat && err == nil && resp.Success {
		t.store.acks.note(string(id), ack{req.Term, sent})
	}
	return err
}

func (s *Store) lacksVote(id raft.ServerID) bool {
	return s.running() && slices.ContainsFunc(s.raft.GetConfiguration().Configuration().Servers, func(srv raft.Server) bool {
		return srv.ID == id && srv.Suffrage == raft.Nonvoter
	})
}
