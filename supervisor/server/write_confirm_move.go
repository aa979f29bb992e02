package server

import (
	"net"
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// confirmMove registers a node at its new address, in the operator's name.
func (s *Server) confirmMove(w http.ResponseWriter, r *http.Request) error {
	var in api.ConfirmMoveRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}

	name, v := r.PathValue("name"), s.opts.Store.View()
	n := v.Node(name)
	if n == nil {
		return spec.Errorf(spec.CodeNotFound, "node %s not found", name)
	}

	var other *api.Move
	for _, claim := range s.opts.Control.Claims() {
		switch {
		case claim.Name != name:
		case isAt(claim.API, in.To):
			return s.proposeAndAnswer(w, r, state.Register(claim))
		default:
			other = &api.Move{Node: name, From: n.API, To: claim.API}
		}
	}

	switch {
	case isAt(n.API, in.To):
		return answer(w, state.Result{Index: v.Index}, nil)
	case other != nil:
		return refused("NotConfirmed", "cannot confirm the move, because the node's new address is missing or wrong: %s", other.Advice())
	}
	return refused("NoMove", "there is no move to confirm: node %s is at %s, and no host at another address is waiting to replace it. "+
		"Start supd on the moved host, then run: supctl status", name, n.API)
}

// isAt reports whether addr names the address of an API, with or without its port.
func isAt(hostPort, addr string) bool {
	host, _, err := net.SplitHostPort(hostPort)
	return addr != "" && (addr == hostPort || (err == nil && addr == host))
}
