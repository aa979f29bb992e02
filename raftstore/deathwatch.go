package raftstore

import (
	"context"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"supd/supervisor/sys/wake"
)

// When a leader's process dies, the kernel closes its connections and refuses new ones, long before a timeout would
// expire. A follower that sees both starts an election immediately, as after a leadership transfer. The timeout for
// silence can therefore be long, so that a busy host causes no election. This is only a hint. Votes and terms still decide.

const (
	// refusalWait bounds the attempt to connect to the leader's address.
	refusalWait = 200 * time.Millisecond
	// candidateStep is the delay between voters, so that they do not all request votes together and split the vote.
	candidateStep = 150 * time.Millisecond
)

// watchLeader starts an election when the leader's process is known to be dead.
func (s *Store) watchLeader(ctx context.Context) error {
	var asked uint64 // the last term in which this node started an election
	for {
		select {
		case <-s.hangups:
		case <-ctx.Done():
			return nil
		}

		id, addr := s.Leader()
		term := s.Term()
		turn := s.candidateRank(id)
		mayStand := id != "" && id != s.opts.ID && turn >= 0 && term != asked
		if !mayStand || !refused(ctx, addr) {
			continue
		}
		if !s.stillFollows(ctx, id, term, time.Duration(turn)*candidateStep) {
			continue
		}

		asked = term
		s.log.Info("leader process has exited, starting an election", "leader", id, "term", term)
		var resp raft.TimeoutNowResponse
		if err := s.trans.TimeoutNow(raft.ServerID(s.opts.ID), s.ownAddr(), &raft.TimeoutNowRequest{RPCHeader: s.header()}, &resp); err != nil {
			s.log.Debug("failed to start an early election, waiting for the election timeout", "err", err)
		}
	}
}

// candidateRank returns this node's position among the voters other than the leader, or -1 if it has no vote.
func (s *Store) candidateRank(leader string) int {
	var ids []string
	for _, srv := range s.Servers() {
		if srv.Voter && srv.ID != leader {
			ids = append(ids, srv.ID)
		}
	}
	slices.Sort(ids)
	return slices.Index(ids, s.opts.ID)
}

// stillFollows waits, and reports whether leader and term are still the same.
func (s *Store) stillFollows(ctx context.Context, leader string, term uint64, wait time.Duration) bool {
	over := time.NewTimer(wait)
	defer over.Stop()
	for {
		changed := s.LeaderChanged()
		if id, _ := s.Leader(); id != leader || s.Term() != term {
			return false
		}
		select {
		case <-changed:
		case <-over.C:
			id, _ := s.Leader()
			return id == leader && s.Term() == term
		case <-ctx.Done():
			return false
		}
	}
}

// refused reports whether the host refuses connections to addr.
func refused(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, refusalWait)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	_ = c.Close() // the connection was only a probe
	return false
}

// ownAddr is this server's address in the membership.
func (s *Store) ownAddr() raft.ServerAddress {
	for _, srv := range s.Servers() {
		if srv.ID == s.opts.ID {
			return raft.ServerAddress(srv.Addr)
		}
	}
	return s.trans.LocalAddr()
}

// header returns the RPC header that identifies this server.
func (s *Store) header() raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(s.opts.ID),
		Addr: s.trans.EncodePeer(raft.ServerID(s.opts.ID), s.trans.LocalAddr()),
	}
}

// hungUp signals that an incoming connection was closed.
func (s *Store) hungUp() {
	wake.Up(s.hangups)
}
