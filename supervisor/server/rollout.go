package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

func (s *Server) getRollout(w http.ResponseWriter, r *http.Request) error {
	rd := s.readingFor(r)
	setReadHeaders(w, rd)
	set := rd.View.Set(r.PathValue("ns"), r.PathValue("name"))
	if set == nil {
		return noSet(r)
	}
	return writeJSON(w, http.StatusOK, explain.Rollout(rd.View, set, explain.StatefulSet(rd.View, set, rd.Known, rd.Waits(set))))
}

func noSet(r *http.Request) error {
	return spec.Errorf(spec.CodeNotFound, "statefulset %s not found in namespace %s", r.PathValue("name"), r.PathValue("ns"))
}

func (s *Server) pauseRollout(w http.ResponseWriter, r *http.Request) error {
	return s.setPaused(w, r, true)
}

func (s *Server) resumeRollout(w http.ResponseWriter, r *http.Request) error {
	return s.setPaused(w, r, false)
}

func (s *Server) setPaused(w http.ResponseWriter, r *http.Request, paused bool) error {
	version, err := ifVersion(r)
	if err != nil {
		return err
	}
	return s.proposeRollout(w, r, &state.PauseRollout{Namespace: r.PathValue("ns"), Name: r.PathValue("name"), Paused: paused, IfVersion: version})
}

func (s *Server) undoRollout(w http.ResponseWriter, r *http.Request) error {
	var in api.UndoRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	version, err := ifVersion(r)
	if err != nil {
		return err
	}

	v := s.opts.Store.View()
	set := v.Set(r.PathValue("ns"), r.PathValue("name"))
	if set == nil {
		return noSet(r)
	}
	rev, rerr := revisionToUndo(v, set, in.ToRevision)
	if rerr != nil {
		return rerr
	}
	if err := checkUndone(v, set, rev); err != nil {
		return err
	}
	if err := s.checkUndoSecrets(w, r, v, set, rev); err != nil {
		return err
	}
	if v.HasFailed(set, rev) {
		warn(w, fmt.Sprintf("revision %d has not worked on any member, so this rollback may fail too. To list the revisions, run: %s",
			rev.Number, spec.WithNamespace("supctl rollout history "+set.Meta.Name, set.Meta.Namespace)))
	}

	if version == 0 && in.ToRevision == 0 {
		version = set.Meta.ResourceVersion // every change may alter which revision is the previous one
	}
	cmd := &state.UndoRollout{Namespace: set.Meta.Namespace, Name: set.Meta.Name, Revision: rev.Hash, IfVersion: version, UID: newUID()}
	if err := s.confirmCommand(w, r, "roll back statefulset "+set.Meta.Name, cmd); err != nil {
		return err
	}
	return s.proposeRollout(w, r, cmd)
}

// proposeRollout proposes cmd and responds with the set's rollout.
func (s *Server) proposeRollout(w http.ResponseWriter, r *http.Request, cmd state.Command) error {
	before := s.opts.Store.View()
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	warnFrozen(w, v, cmd)
	set := v.Set(r.PathValue("ns"), r.PathValue("name"))
	if set == nil {
		return answer(w, res, nil)
	}
	warn(w, preview.RepairWarnings(before, v, set.Meta.Namespace, set.Meta.Name)...)
	warn(w, preview.AccessWarnings(before, v, set.Meta.Namespace, set.Meta.Name)...)
	warn(w, explain.StopWarnings(v, set)...)
	warnPaused(w, v, set)
	warnStopped(w, v, set.Meta.Namespace, set.Meta.Name)
	rd := s.readingOf(v)
	return answer(w, res, explain.Rollout(v, set, explain.StatefulSet(v, set, rd.Known, rd.Waits(set))))
}

// warnPaused warns that a new template or a restart has to wait because the rollout is paused.
func warnPaused(w warningSink, v *state.View, set *state.Set) {
	if set.Paused == nil {
		return
	}
	members := v.SetMembers(set.Meta.Namespace, set.Meta.Name)
	if set.Revision != set.Current || slices.ContainsFunc(members, set.NeedsRestart) || slices.ContainsFunc(members, (*state.Member).ReloadDue) {
		warn(w, fmt.Sprintf("the rollout of statefulset %s is paused %s. Members stay on their current revisions until you run: %s",
			set.Meta.Name, set.Paused.Sentence(), spec.WithNamespace("supctl rollout resume "+set.Meta.Name, set.Meta.Namespace)))
	}
}

// warnForced warns if the members that a request deletes or starts get a failing revision.
func (s *Server) warnForced(w warningSink, v *state.View, ns, name string, isForced func(*state.Member) bool) {
	if set := v.Set(ns, name); set != nil {
		warn(w, preview.ForcedRevisionWarnings(v, set, s.opts.Now(), isForced)...)
	}
}

// revisionToUndo finds the revision to roll back to. Number 0 means the previous revision.
func revisionToUndo(v *state.View, s *state.Set, number uint64) (*state.Revision, *spec.Error) {
	if number == 0 {
		if r := v.Previous(s); r != nil {
			return r, nil
		}
		if len(v.History(s)) > 1 {
			return nil, refused("NoRevision", "cannot undo the rollout of statefulset %s: all other revisions failed to download an artifact. "+
				"To try one again, pass --to-revision. To list revisions, run: supctl rollout history %s",
				s.Meta.Name, s.Meta.Name)
		}
		return nil, refused("NoRevision",
			"cannot undo the rollout of statefulset %s: its history has no other revision (see spec.revisionHistoryLimit). "+
				"To list revisions, run: supctl rollout history %s", s.Meta.Name, s.Meta.Name)
	}

	var have []string
	for _, r := range v.History(s) {
		if r.Number == number {
			return r, nil
		}
		have = append(have, fmt.Sprint(r.Number))
	}
	return nil, withReason(spec.CodeNotFound, spec.ReasonNotFound,
		"statefulset %s has no revision %d (available: %s). For details, run: supctl rollout history %s",
		s.Meta.Name, number, strings.Join(have, ", "), s.Meta.Name)
}

// checkUndone validates the definition that results from going back to r. An old template may not fit the fields that
// have changed since.
func checkUndone(v *state.View, s *state.Set, r *state.Revision) error {
	definition, ok := v.Definition(s, r)
	if !ok {
		return nil // Apply reports the reason
	}
	details := definitionErrors(v, s, definition, r)
	if len(details) == 0 {
		return nil
	}
	e := refused(spec.ReasonInvalidDefinition,
		"cannot roll back to revision %d of statefulset %s, because it is incompatible with later changes to the set: %s",
		r.Number, s.Meta.Name, strings.Join(details, "; "))
	e.Details = details
	return e
}

func (s *Server) reloadSet(w http.ResponseWriter, r *http.Request) error {
	if err := s.refuseIfMatch(r); err != nil {
		return err
	}
	cmd := &state.RequestReload{Namespace: r.PathValue("ns"), Set: r.PathValue("name")}
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}

	warnFrozen(w, v, cmd)
	if set := v.Set(cmd.Namespace, cmd.Set); set != nil {
		warnPaused(w, v, set)
	}
	return answer(w, res, nil)
}
