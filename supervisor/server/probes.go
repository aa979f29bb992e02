package server

import (
	"context"
	"net/http"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// askProbes asks a member's node for its probes. Lists do not use it: one unreachable node would delay the whole list.
func askProbes(s *Server, r *http.Request, objects []object) {
	ctx, cancel := context.WithTimeout(r.Context(), ownerTimeout)
	defer cancel()
	for i := range objects {
		m, ok := objects[i].value.(spec.Member)
		if !ok {
			continue
		}
		probes, err := s.probes(ctx, m)
		if err != nil {
			m.Status.ProbesReason = err.Error()
		} else {
			m.Status.Probes, m.Status.ProbesReason = probes, ""
		}
		objects[i].value = m
	}
}

// probes asks the member's node, but only if the member has probes and the node is ready.
func (s *Server) probes(ctx context.Context, m spec.Member) ([]spec.ProbeStatus, error) {
	v := s.opts.Store.View()
	own := v.MemberNamed(m.Metadata.Namespace, m.Metadata.Name)
	if own == nil || !hasProbes(v, own) {
		return []spec.ProbeStatus{}, nil
	}
	if n := v.Node(m.Spec.Node); n == nil || n.State != spec.NodeReady {
		return nil, spec.Errorf(spec.CodeNoLeader, "node %s is not responding", m.Spec.Node)
	}
	if m.Spec.Node == s.opts.Node {
		return s.opts.Agent.Probes(m.Metadata.Namespace, m.Metadata.Name)
	}
	c, err := s.nodeClient(m.Spec.Node)
	if err != nil {
		return nil, err
	}
	return c.NodeProbes(ctx, m.Metadata.Namespace, m.Metadata.Name)
}

// hasProbes reports whether a member has any probe.
func hasProbes(v *state.View, m *state.Member) bool {
	own := v.Revision(m.Namespace, m.Set, m.Revision)
	if own == nil {
		return false
	}
	for i := range own.Template.Processes {
		if slices.ContainsFunc(own.Template.Processes[i].Probes(), func(k spec.ProbeAt) bool { return *k.At != nil }) {
			return true
		}
	}

	s := v.Set(m.Namespace, m.Set)
	if s == nil {
		return false
	}
	newest := v.Revision(m.Namespace, m.Set, s.Revision)
	if newest == nil {
		return false
	}
	_, ask := newest.Template.MayStopFor(own.Template)
	return ask != nil
}

// nodeProbes responds with the probe status of a member on this node.
func (s *Server) nodeProbes(w http.ResponseWriter, r *http.Request) error {
	q := r.URL.Query()
	probes, err := s.opts.Agent.Probes(q.Get("namespace"), q.Get("member"))
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, api.Probes{Probes: probes})
}

// reloadMember responds when the hook has ended.
func (s *Server) reloadMember(w http.ResponseWriter, r *http.Request) error {
	if err := s.opts.Agent.Reload(r.Context(), r.PathValue("ns"), r.PathValue("name")); err != nil {
		return err
	}
	return answer(w, state.Result{}, nil)
}

// nodeMayStop asks a member of this node whether it may be stopped.
func (s *Server) nodeMayStop(w http.ResponseWriter, r *http.Request) error {
	var in api.MayStopRequest
	if err := decode(r, &in); err != nil {
		return err
	}
	out, err := s.opts.Agent.MayStop(r.Context(), in)
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, out)
}
