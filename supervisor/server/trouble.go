package server

import (
	"context"
	"net/http"
	"sync"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// nodeTrouble responds with any fault that keeps this node from taking part in replication.
func (s *Server) nodeTrouble(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, s.ownTrouble())
}

// ownTrouble combines this node's fault and warning, and reports whether it can vote.
func (s *Server) ownTrouble() api.Trouble {
	rs := s.opts.Cluster.Status()
	votes := !rs.NoVote
	out := api.Trouble{Trouble: rs.Trouble + rs.Warning, Votes: &votes, Rejoin: &rs.Rejoin, Clock: s.opts.HostNow().UTC()}
	if rs.Trouble != "" && rs.Warning != "" {
		out.Trouble = rs.Trouble + ". Also, " + rs.Warning
	}
	return out
}

// trouble fetches a node's fault report.
func (s *Server) trouble(ctx context.Context, node string) (api.Trouble, error) {
	if node == s.opts.Node {
		return s.ownTrouble(), nil
	}
	c, err := s.nodeClient(node)
	if err != nil {
		return api.Trouble{}, err
	}
	return c.NodeTrouble(ctx)
}

// askTroubles fetches the fault reports of nodes concurrently.
func askTroubles(s *Server, r *http.Request, objects []object) {
	ctx, cancel := context.WithTimeout(r.Context(), ownerTimeout)
	defer cancel()

	report := s.opts.Cluster.Status()
	var wg sync.WaitGroup
	for i := range objects {
		n, ok := objects[i].value.(spec.Node)
		if !ok {
			continue
		}
		if m, moved := report.MoveOf(n.Metadata.Name); moved {
			n.Status.Trouble, n.Status.TroubleReason = new(m.Advice()), ""
			objects[i].value = n
			continue
		}

		wg.Go(func() {
			if !n.Status.Alive && n.Status.State != spec.NodeUnknown {
				n.Status.TroubleReason = "Node" + n.Status.State + ": the node is not responding to the leader"
				objects[i].value = n
				return
			}

			fault, err := s.trouble(ctx, n.Metadata.Name)
			if err != nil {
				n.Status.TroubleReason = err.Error()
			} else {
				n.Status.Trouble = &fault.Trouble
				n.Status.CanVote = fault.Votes
				n.Status.TroubleReason = ""
			}
			objects[i].value = n
		})
	}
	wg.Wait()
}

// votesTimeout is short, so that an unreachable node hardly delays a list.
const votesTimeout = 300 * time.Millisecond

// askVotes fills in the fault of each voter that reports that it cannot vote.
func askVotes(s *Server, r *http.Request, objects []object) {
	ctx, cancel := context.WithTimeout(r.Context(), votesTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range objects {
		n, ok := objects[i].value.(spec.Node)
		if !ok || !n.Status.Voter || !n.Status.Alive {
			continue
		}
		wg.Go(func() {
			if fault, err := s.trouble(ctx, n.Metadata.Name); err == nil && fault.Votes != nil && !*fault.Votes {
				n.Status.Trouble = &fault.Trouble
				n.Status.CanVote = fault.Votes
				n.Status.TroubleReason = ""
				objects[i].value = n
			}
		})
	}
}

// noLeaderBecause is noLeader with this node's own fault added, such as a log that cannot be written.
func (s *Server) noLeaderBecause(what string) error {
	err := noLeader(what)
	if t := s.opts.Cluster.Status().Trouble; t != "" {
		err.Message += ". Try another node with --addr, because node " + s.opts.Node + " has a problem: " + t
	}
	return err
}
