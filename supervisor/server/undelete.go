package server

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// keepDefinition makes a deletion keep the object's definition, for undelete.
func keepDefinition(v *state.View, kind, ns, name string) state.Retention {
	return state.Retention{Keep: spec.Duration(state.DefinitionKeep), Bytes: v.SizeOf(kind, ns, name)}
}

// noteUndo adds to a write's response the command that undoes it, and the deadline for doing so.
func noteUndo(w http.ResponseWriter, command string, until time.Time) {
	w.Header().Set(api.HeaderUndo, headerValue(command))
	w.Header().Set(api.HeaderUndoUntil, explain.FormatTime(until))
}

func (s *Server) noteUndelete(w http.ResponseWriter, kind, ns, name string) {
	noteUndo(w, spec.WithNamespace("supctl undelete "+kind+"/"+name, ns), s.opts.Now().Add(state.DefinitionKeep))
}

// deleteObject proposes the deletion of a service or Program. word is what supctl calls its kind.
func (s *Server) deleteObject(w http.ResponseWriter, r *http.Request, cmd state.Command, kind, word string) error {
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	if v.LastDeleted(kind, ns, name, "", s.opts.Now()) != nil {
		s.noteUndelete(w, word, ns, name)
	}
	return answer(w, res, nil)
}

// listDeleted lists the deleted definitions of a namespace that can be restored, most recent first.
func (s *Server) listDeleted(w http.ResponseWriter, r *http.Request) error {
	v, now := s.opts.Store.View(), s.opts.Now()
	items := []api.Deleted{}
	for d := range v.Deleted(r.PathValue("ns"), now) {
		items = append(items, explain.Deleted(v, d))
	}
	slices.SortStableFunc(items, func(a, b api.Deleted) int { return b.DeletedAt.Compare(a.DeletedAt) })
	setIndex(w, v)
	return writeJSON(w, http.StatusOK, spec.List[api.Deleted]{APIVersion: spec.APIVersion, Kind: "DeletedList", Items: items})
}

// undelete restores a deleted definition.
func (s *Server) undelete(w http.ResponseWriter, r *http.Request) error {
	var in api.UndeleteRequest
	if err := decode(r, &in); err != nil {
		return err
	}

	ns := r.PathValue("ns")
	kind := cmp.Or(in.Kind, spec.KindStatefulSet)
	if !slices.Contains([]string{spec.KindStatefulSet, spec.KindService, spec.KindProgram}, kind) {
		return spec.Errorf(spec.CodeInvalid, "cannot undelete an object of kind %s: expected %s, %s or %s",
			kind, spec.KindStatefulSet, spec.KindService, spec.KindProgram)
	}

	cmd := &state.Undelete{Kind: kind, Namespace: ns, Name: in.Name, UID: in.UID}
	if err := s.confirmCommand(w, r, "undelete "+in.Name, cmd); err != nil {
		return err
	}
	before := s.opts.Store.View()
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}

	warnFrozen(w, v, cmd)
	warn(w, preview.AllOpenings(before, v, ns)...)
	if kind == spec.KindStatefulSet {
		warn(w, preview.UndeleteWarnings(before, v, cmd)...)
		return s.answerSet(w, r, v, res, ns, in.Name)
	}
	return answer(w, res, nil)
}
