package server

import (
	"net/http"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/policy"
	"supd/supervisor/spec"
)

// authorOf classifies the caller for namespace rules.
func authorOf(r *http.Request) policy.Author {
	switch c := callerOf(r); {
	case len(c.Namespaces) > 0:
		return policy.Limited
	case c.Role == spec.RoleAdmin:
		return policy.Admin
	}
	return policy.Operator
}

// namespaceObject treats a Namespace as belonging to itself, so that limited accounts see their own.
func namespaceObject(v *state.View, name string, shared explain.Shared) object {
	n := explain.Namespace(v, name, shared)
	o := metaObject(n.Metadata, n)
	o.namespace = name
	return o
}

func allNamespaceObjects(rd explain.Reading, _ string) (out []object) {
	shared := explain.SharedOf(rd.View)
	for _, name := range explain.NamespaceNames(rd.View) {
		out = append(out, namespaceObject(rd.View, name, shared))
	}
	return out
}

func oneNamespace(rd explain.Reading, _, name string) (object, bool) {
	if !slices.Contains(explain.NamespaceNames(rd.View), name) {
		return object{}, false
	}
	return namespaceObject(rd.View, name, explain.SharedOf(rd.View)), true
}

func (s *Server) deleteNamespace(w http.ResponseWriter, r *http.Request) error {
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	_, res, err := s.propose(r, &state.DeleteNamespace{Name: r.PathValue("name"), IfVersion: version})
	if err != nil {
		return err
	}
	return answer(w, res, nil)
}

// viewWith returns the View as it would be with a Namespace that is not stored yet. n may be nil.
func (s *Server) viewWith(r *http.Request, n *spec.Namespace) (*state.View, error) {
	v := s.opts.Store.View()
	if n == nil {
		return v, nil
	}
	if authorOf(r) != policy.Admin {
		return nil, forbidden("cannot plan a change to the rules of namespace %s: only a cluster admin can change namespace rules", n.Metadata.Name)
	}
	if problems := spec.Errors(spec.ValidateNamespace(n)); len(problems) > 0 {
		return nil, spec.Errorf(spec.CodeInvalid, "invalid definition of namespace %s: %s", n.Metadata.Name, problems[0])
	}
	v, res := v.Apply(v.Index+1, state.Entry{At: s.opts.Now(), Cmd: &state.PutNamespace{Name: n.Metadata.Name, Spec: n.Spec}})
	if res.Err != nil {
		return nil, res.Err
	}
	return v, nil
}

func (s *Server) restrict(w http.ResponseWriter, r *http.Request) error {
	return s.setRestricted(w, r, &state.SetRestricted{Restricted: true})
}

func (s *Server) unrestrict(w http.ResponseWriter, r *http.Request) error {
	return s.setRestricted(w, r, &state.SetRestricted{})
}

func (s *Server) setRestricted(w http.ResponseWriter, r *http.Request, cmd *state.SetRestricted) error {
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	for _, o := range explain.Openings(v) {
		warn(w, o.What)
	}
	return answer(w, res, nil)
}
