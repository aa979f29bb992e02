package server

import (
	"context"
	"net/http"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// evictNode bans a node. The request must confirm its name. If the node is the leader, it transfers leadership first.
func (s *Server) evictNode(w http.ResponseWriter, r *http.Request) error {
	var in api.ConfirmRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}

	name := r.PathValue("name")
	n := s.opts.Store.View().Node(name)
	if n == nil {
		return spec.Errorf(spec.CodeNotFound, "node %s not found", name)
	}
	if in.Confirm != name {
		return refused("NotConfirmed", "cannot evict node %s without confirmation. "+
			"Eviction stops its members regardless of their sets' availability budgets. To confirm, add --confirm %s", name, name)
	}
	if err := s.opts.Membership.MayEvict(n.ID); err != nil {
		return err
	}

	if name == s.opts.Node && !flag(r, "dryRun") {
		if err := s.opts.Membership.Yield(r.Context()); err != nil {
			return err
		}
		return &spec.Error{
			Code:    spec.CodeNoLeader,
			Reason:  api.ReasonNoLeader,
			Message: "node " + name + " has transferred leadership, but has not been removed from the cluster yet. Try again",
		}
	}

	v, res, err := s.propose(r, &state.EvictNode{Name: name, ID: n.ID})
	if err != nil {
		return err
	}
	warn(w, evictionWarnings(v, n)...)
	return answer(w, res, nil)
}

// evictionWarnings lists the credentials that an evicted node's host may still use.
func evictionWarnings(v *state.View, n *state.Node) []string {
	if n.Worker {
		return []string{"node " + n.Name + " still has the gossip key. To replace the key, run: supctl cluster rotate-ca"}
	}
	out := []string{"node " + n.Name + " may still have the cluster secret, which lets it impersonate any node. " +
		"Replace the secret now: supctl cluster rotate-ca"}
	var created []string
	for a := range v.Accounts() {
		if strings.HasSuffix(a.CreatedBy, "@"+n.Name) {
			created = append(created, a.Name)
		}
	}
	if len(created) > 0 {
		out = append(out, "accounts created on node "+n.Name+" are still valid: "+strings.Join(created, ", ")+
			". To revoke an account, run: supctl auth revoke NAME")
	}
	return out
}

// untilNodeRefused waits until the node that sent r is evicted or forgotten, or the CA of its certificate is retired, and
// returns the error for it. It returns nil when ctx ends first.
func (s *Server) untilNodeRefused(ctx context.Context, r *http.Request) error {
	for {
		changed := s.opts.Store.Changed()
		if _, err := s.byCertificate(r, remoteHost(r), Caller{}); err != nil {
			return refused(api.ReasonAccessEnded, "access denied: %s", err.Message)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
