package server

import (
	"net/http"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

func (s *Server) cordon(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.CordonNode{Name: r.PathValue("name"), Cordon: true})
}

func (s *Server) uncordon(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.CordonNode{Name: r.PathValue("name")})
}

func (s *Server) drain(w http.ResponseWriter, r *http.Request) error {
	rd, name := s.readingFor(r), r.PathValue("name")
	if n := rd.View.Node(name); n != nil && n.DrainMoves() && !rd.View.Drained(n) {
		return refused(spec.ReasonDraining,
			"cannot stop the members of node %s: a drain with --move is in progress, and keeps members running until they have moved. "+
				"To stop them instead, end that drain first: supctl node uncordon %[1]s", name)
	}
	for _, obstacle := range rd.DrainObstacles(name) {
		warn(w, "the drain cannot finish: "+obstacle)
	}
	warn(w, rd.DrainWarnings(name)...)
	return s.proposeAndAnswer(w, r, &state.DrainNode{Name: name})
}

func (s *Server) freeze(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.SetFrozen{Frozen: true})
}

func (s *Server) unfreeze(w http.ResponseWriter, r *http.Request) error {
	return s.proposeAndAnswer(w, r, &state.SetFrozen{})
}

// transferLeader transfers leadership and responds with the new leader. The log only records the request.
func (s *Server) transferLeader(w http.ResponseWriter, r *http.Request) error {
	var in api.TransferRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}

	rs := s.opts.Cluster.Status()
	if in.Node != "" && s.opts.Store.View().Node(in.Node) == nil {
		return &spec.Error{Code: spec.CodeNotFound, Reason: spec.ReasonNotFound, Message: "node " + in.Node + " not found"}
	}
	if in.Node != "" && !slices.Contains(rs.Voters, in.Node) {
		return refused("NoVoter", "cannot transfer leadership to node %s: it is not a voter (voters: %s)", in.Node, strings.Join(rs.Voters, ", "))
	}

	out := api.Transferred{From: s.opts.Node, Leader: s.opts.Node}
	if in.Node != s.opts.Node && !flag(r, "dryRun") {
		if _, _, err := s.propose(r, &state.NoteTransfer{From: s.opts.Node, To: in.Node}); err != nil && asError(err).Reason != spec.ReasonNodeTooOld {
			return err // a cluster with an older node continues without the event
		}
		leader, err := s.opts.Cluster.Transfer(r.Context(), in.Node)
		if err != nil {
			return err
		}
		out.Leader = leader
	}
	return writeJSON(w, http.StatusOK, out)
}
