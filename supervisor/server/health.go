package server

import (
	"net/http"
	"strings"

	"supd/supervisor/spec"
)

// healthz succeeds whenever the daemon responds.
func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) error {
	return writeJSON(w, http.StatusOK, map[string]string{"status": "ok"})
}

// readyz succeeds if the cluster is formed and this node is registered, has a leader, has caught up and reports no fault.
func (s *Server) readyz(w http.ResponseWriter, _ *http.Request) error {
	rd := s.reading()
	var why string
	switch {
	case rd.View.Cluster.ID == "":
		why = "the cluster has not been formed yet"
		if rd.Report.Waits != "" {
			why = "waiting " + rd.Report.Waits
		}
	case rd.View.Node(s.opts.Node) == nil:
		why = "node " + s.opts.Node + " has not been registered yet"
	case rd.Report.Leader == "":
		why = "this node has no known leader"
	case rd.Report.Behind:
		why = "this node has just started and is still catching up with the cluster"
	}
	if rd.Report.Trouble != "" {
		why = strings.TrimPrefix(why+", and "+rd.Report.Trouble, ", and ")
	}

	setIndex(w, rd.View)
	if why != "" {
		return withReason(spec.CodeNoLeader, spec.ReasonNotReady, "not ready: %s", why)
	}
	return writeJSON(w, http.StatusOK, map[string]string{"status": "ready"})
}
