package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Server is one member of the Raft cluster.
type Server struct {
	ID    string
	Addr  string
	Voter bool
}

// memberTimeout limits the wait to enqueue a membership change.
const memberTimeout = 2 * time.Second

// Servers returns this node's latest Raft membership, committed or not.
func (s *Store) Servers() []Server {
	if !s.running() {
		return nil
	}
	var out []Server
	for _, srv := range s.raft.GetConfiguration().Configuration().Servers {
		out = append(out, Server{ID: string(srv.ID), Addr: string(srv.Address), Voter: srv.Suffrage == raft.Voter})
	}
	return out
}

// Bootstrap creates the initial membership of a new cluster. Every listed node may call it, with identical servers. It
// fails on a node that already has state.
func (s *Store) Bootstrap(ctx context.Context, servers []Server) error {
	var c raft.Configuration
	for _, srv := range servers {
		suffrage := raft.Nonvoter
		if srv.Voter {
			suffrage = raft.Voter
		}
		c.Servers = append(c.Servers, raft.Server{
			Suffrage: suffrage, ID: raft.ServerID(srv.ID), Address: raft.ServerAddress(srv.Addr),
		})
	}

	select {
	case <-s.started:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.await(ctx, func(r *raft.Raft) raft.Future { return r.BootstrapCluster(c) }); err != nil {
		if errors.Is(err, raft.ErrCantBootstrap) {
			return fmt.Errorf("cannot bootstrap: this node has already been part of a cluster: %w", err)
		}
		return fmt.Errorf("cannot bootstrap: %w", err)
	}
	return nil
}

// AddVoter adds a server as a voter, promotes a non-voter, or changes a server's address.
func (s *Store) AddVoter(ctx context.Context, id, addr string) error {
	return s.await(ctx, func(r *raft.Raft) raft.Future {
		return r.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberTimeout)
	})
}

// AddNonvoter adds a server as a non-voter, or changes its address. It does not demote a voter.
func (s *Store) AddNonvoter(ctx context.Context, id, addr string) error {
	return s.await(ctx, func(r *raft.Raft) raft.Future {
		return r.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberTimeout)
	})
}

// Demote turns a voter into a non-voter.
func (s *Store) Demote(ctx context.Context, id string) error {
	return s.await(ctx, func(r *raft.Raft) raft.Future {
		return r.DemoteVoter(raft.ServerID(id), 0, memberTimeout)
	})
}

// Remove removes a server from the cluster. The server must never return with the same ID and an empty Dir, because it
// would have forgotten its votes.
func (s *Store) Remove(ctx context.Context, id string) error {
	return s.await(ctx, func(r *raft.Raft) raft.Future {
		return r.RemoveServer(raft.ServerID(id), 0, memberTimeout)
	})
}
