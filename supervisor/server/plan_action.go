package server

import (
	"cmp"
	"net/http"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/policy"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

// Action plans have separate routes. If they were a flag on the action's route, an older leader would ignore the flag and
// perform the action.

func (s *Server) planSetAction(w http.ResponseWriter, r *http.Request) error {
	v := s.opts.Store.View()
	set := v.Set(r.PathValue("ns"), r.PathValue("name"))
	if set == nil {
		return noSet(r)
	}
	cmd, err := setAction(r, v, set)
	if err != nil {
		return err
	}
	return s.answerSetPlan(w, r, v, set, cmd)
}

// setAction returns the command for the action in the query, after the checks that its own route makes.
func setAction(r *http.Request, v *state.View, set *state.Set) (state.Command, error) {
	ns := set.Meta.Namespace
	name := set.Meta.Name
	q := r.URL.Query()

	switch action := q.Get("action"); action {
	case client.ActionRestart:
		return &state.Restart{Namespace: ns, Set: name, Reform: v.Supports(state.Reforming)}, nil
	case client.ActionPause, client.ActionResume:
		return &state.PauseRollout{Namespace: ns, Name: name, Paused: action == client.ActionPause}, nil
	case client.ActionUndo:
		number, err := strconv.ParseUint(cmp.Or(q.Get("toRevision"), "0"), 10, 64)
		if err != nil {
			return nil, spec.Errorf(spec.CodeInvalid, "cannot plan the rollback: toRevision must be a revision number")
		}
		rev, refusal := revisionToUndo(v, set, number)
		if refusal != nil {
			return nil, refusal
		}
		return &state.UndoRollout{Namespace: ns, Name: name, Revision: rev.Hash, UID: newUID()}, checkUndone(v, set, rev)
	case client.ActionScale:
		replicas, err := strconv.Atoi(q.Get("replicas"))
		if err != nil {
			return nil, spec.Errorf(spec.CodeInvalid, "cannot plan the scale operation: replicas must be a number")
		}
		if err := checkScaled(v, set, replicas); err != nil {
			return nil, err
		}
		return &state.ScaleSet{Namespace: ns, Name: name, Replicas: replicas, AcceptUnhealthy: acceptUnhealthy(r)}, nil
	}
	return nil, unknownAction("restart, undo, scale, pause or resume")
}

func (s *Server) planMemberAction(w http.ResponseWriter, r *http.Request) error {
	v := s.opts.Store.View()
	m := v.MemberNamed(r.PathValue("ns"), r.PathValue("name"))
	if m == nil || v.Set(m.Namespace, m.Set) == nil {
		return noMember(r)
	}
	var cmd state.Command
	switch r.URL.Query().Get("action") {
	case client.ActionRestart:
		cmd = &state.Restart{Namespace: m.Namespace, Set: m.Set, Ordinals: []int{m.Ordinal}}
	case client.ActionDelete:
		cmd = &state.DeleteMember{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal}
	default:
		return unknownAction("restart or delete")
	}
	return s.answerSetPlan(w, r, v, v.Set(m.Namespace, m.Set), cmd)
}

func (s *Server) answerSetPlan(w http.ResponseWriter, r *http.Request, v *state.View, set *state.Set, cmd state.Command) error {
	e, err := s.entry(r, cmd)
	if err != nil {
		return err
	}
	if err := policy.Admit(v, &e, authorOf(r)); err != nil {
		return err
	}
	out, refusal := preview.SetAction(v, e, set)
	if refusal != nil {
		return refusal
	}
	after, _ := v.Apply(v.Index+1, e) // the preview has shown that it is accepted
	if out.Risks, err = s.risksOf(v, after, cmd); err != nil {
		return err
	}
	out.Warnings = append(out.Warnings, preview.SizeWarnings(v, after, set.Meta.Namespace, set.Meta.Name)...)
	out.Warnings = append(out.Warnings, preview.DataWarnings(v, after, set.Meta.Namespace, set.Meta.Name, s.opts.Now().Add(s.opts.TrashKeep))...)
	return answerPlan(w, s.readingOf(v), out)
}

func (s *Server) planNodeAction(w http.ResponseWriter, r *http.Request) error {
	var cmd state.Command
	switch action := r.URL.Query().Get("action"); action {
	case client.ActionDrain:
		cmd = &state.DrainNode{Name: r.PathValue("name")}
	case client.ActionCordon, client.ActionUncordon:
		cmd = &state.CordonNode{Name: r.PathValue("name"), Cordon: action == client.ActionCordon}
	default:
		return unknownAction("drain, cordon or uncordon")
	}

	e, err := s.entry(r, cmd)
	if err != nil {
		return err
	}
	rd := s.readingFor(r)
	out, refusal := preview.NodeAction(rd, e, r.PathValue("name"))
	if refusal != nil {
		return refusal
	}
	return answerPlan(w, rd, out)
}

func answerPlan(w http.ResponseWriter, rd explain.Reading, out *api.Preview) error {
	if rd.Known.View() != nil {
		out.Warnings = append(out.Warnings, explain.StaleWarning(rd.Known))
	}
	setReadHeaders(w, rd)
	return writeJSON(w, http.StatusOK, out)
}

func unknownAction(known string) error {
	return spec.Errorf(spec.CodeInvalid, "invalid value for query parameter action: expected %s", known)
}
