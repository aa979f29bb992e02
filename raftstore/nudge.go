package raftstore

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"supd/supervisor/sys/retry"
)

// Followers learn of a commit with the next entry, or after Raft's CommitTimeout. An ordered start would wait that long
// at each step. So the leader immediately sends an empty AppendEntries whose previous entry is the newest applied one. A
// follower may not have that entry yet, since a majority is enough to commit and entries use another connection. The
// follower then rejects the request, which is harmless, and the leader retries shortly afterwards.

// nudge notifies every follower of commits while this node is the leader.
func (s *Store) nudge(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	followers := map[raft.ServerID]chan commit{}
	for {
		select {
		case <-s.nudges:
		case <-ctx.Done():
			return g.Wait()
		}

		s.mu.Lock()
		at := s.applied
		s.mu.Unlock()
		term, leads := s.Leading()
		if !leads || at.Index == 0 {
			continue
		}

		for _, srv := range s.raft.GetConfiguration().Configuration().Servers {
			if string(srv.ID) == s.opts.ID {
				continue
			}
			ch := followers[srv.ID]
			if ch == nil {
				ch = make(chan commit, 1)
				followers[srv.ID] = ch
				g.Go(func() error { sendCommits(ctx, ch, s.sendCommit); return nil })
			}
			select { // only the newest matters
			case <-ch:
			default:
			}
			ch <- commit{at, srv, term}
		}
	}
}

// commit is a notice for one follower.
type commit struct {
	at   position
	to   raft.Server
	term uint64 // the leader's term, which may be later than the entry's
}

// The retry delay doubles from nudgeFirst to nudgeLast. After that, Raft's own timeout takes over.
const (
	nudgeFirst = time.Millisecond
	nudgeLast  = 128 * time.Millisecond
)

// sendCommits notifies one follower of the newest commit, and retries while the follower is behind.
func sendCommits(ctx context.Context, ch <-chan commit, notify func(commit) (behind bool)) {
	var c commit
	var pause time.Duration
	var again <-chan time.Time // nil: no retry is due
	for {
		select {
		case c = <-ch:
			pause = nudgeFirst
		case <-again:
			pause *= 2
		case <-ctx.Done():
			return
		}
		again = nil
		if notify(c) && pause <= nudgeLast {
			again = time.After(pause)
		}
	}
}

// sendCommit sends one notice, and reports whether the follower still lacks the entry.
func (s *Store) sendCommit(c commit) (behind bool) {
	req := &raft.AppendEntriesRequest{
		RPCHeader:         s.header(),
		Term:              c.term,
		PrevLogEntry:      c.at.Index,
		PrevLogTerm:       c.at.Term,
		LeaderCommitIndex: c.at.Index,
	}
	var resp raft.AppendEntriesResponse
	if err := s.trans.AppendEntries(c.to.ID, c.to.Address, req, &resp); err != nil {
		s.log.Debug("failed to notify follower of a commit", "peer", string(c.to.ID), "err", err)
		return false
	}
	return !resp.Success && resp.Term == c.term && resp.LastLog < c.at.Index
}

// persistApplied records on disk how far the log was applied, and renews its reserve, at most five times a second.
func (s *Store) persistApplied(ctx context.Context) error {
	for {
		changed := s.Changed()
		s.writeApplied()
		if err := reserveSpace(s.path("raft.db")); err != nil {
			s.log.Debug("failed to reserve disk space for the Raft log", "err", err)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
		if !retry.Pause(ctx, 200*time.Millisecond) {
			return nil
		}
	}
}
