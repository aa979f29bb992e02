package server

import (
	"net/http"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

// These routes require access to all namespaces, as movePath does.
const (
	moveVolumePath       = "/v1/namespaces/{ns}/volumes/{name}/move"
	cancelVolumeMovePath = "/v1/namespaces/{ns}/volumes/{name}/cancel-move"
)

// movingVolume returns the volume in the path.
func (s *Server) movingVolume(r *http.Request, v *state.View) (*state.Volume, error) {
	if err := s.refuseIfMatch(r); err != nil {
		return nil, err
	}
	ns, name := r.PathValue("ns"), r.PathValue("name")
	vol := v.Volume(ns, name)
	if vol == nil {
		return nil, spec.Errorf(spec.CodeNotFound, "volume %s not found in namespace %s", name, ns)
	}
	return vol, nil
}

// moveVolume moves a retained volume together with the rest of its group.
func (s *Server) moveVolume(w http.ResponseWriter, r *http.Request) error {
	var in api.MoveRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	limits, err := moveLimits(in.MoveLimits)
	if err != nil {
		return err
	}
	rd := s.readingFor(r)
	vol, err := s.movingVolume(r, rd.View)
	if err != nil {
		return err
	}

	move := state.Move{To: in.To, Limits: limits}
	if current := rd.View.MoveOf(vol); repeats(current, move, in.MoveLimits) {
		return answer(w, state.Result{Index: rd.View.Index}, explain.RetainedMovePlan(rd.View.GroupOf(vol), current))
	}
	to, why := rd.RetainedTarget(vol, move)
	if why != "" {
		return cannotMoveVolume(vol, why)
	}
	return s.beginRetainedMove(w, r, rd.View, &state.BeginRetainedMove{
		Namespace: vol.Namespace,
		Volume:    vol.Name(),
		Operation: newUID(),
		To:        to,
		Limits:    limits,
	})
}

// beginRetainedMove proposes cmd once the log and both nodes have accepted it in a trial.
func (s *Server) beginRetainedMove(w http.ResponseWriter, r *http.Request, v *state.View, cmd *state.BeginRetainedMove) error {
	_, tried, err := s.tryCommand(r, v, cmd)
	if err != nil {
		return err
	}

	vol := v.Volume(cmd.Namespace, cmd.Volume)
	out := explain.RetainedMovePlan(v.GroupOf(vol), tried.MoveOf(vol))
	check, err := s.checkMove(r.Context(), v, plannedQuestion(v, out, cmd.Limits), &out)
	if err != nil {
		return err
	}
	if check.Problem != "" {
		return cannotMoveVolume(vol, check.Problem)
	}

	_, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	warn(w, explain.RetainedMoveWarnings(v, out, nil)...)
	warn(w, checkWarnings(out.Member, check)...)
	return answer(w, res, out)
}

func cannotMoveVolume(vol *state.Volume, why string) error {
	return refused(spec.ReasonCannotMove, "cannot move volume %s: %s", vol.Name(), why)
}

// plannedQuestion asks whether a planned move of a member or of retained volumes can work.
func plannedQuestion(v *state.View, p api.MovePlan, limits state.MoveLimits) api.CopyQuestion {
	if !p.Retained {
		return moveQuestion(v, v.MemberNamed(p.Namespace, p.Member), p.Move.To, state.Move{Limits: limits})
	}
	group := v.GroupOf(v.Volume(p.Namespace, p.Volumes[0]))
	return copyQuestion(group.Volumes, p.Move.To, limits.AcceptOutside)
}

func (s *Server) cancelVolumeMove(w http.ResponseWriter, r *http.Request) error {
	v := s.opts.Store.View()
	vol, err := s.movingVolume(r, v)
	if err != nil {
		return err
	}
	copies := v.RetainedCopies(vol.Namespace, vol.Set, vol.Ordinal)
	if len(copies) == 0 {
		return refused("NoMove", "cannot cancel: no retained volume of member %s is being moved", vol.Member())
	}

	move, group := copies[0].Copy.Retained, v.GroupOf(v.SourceOf(copies[0]))
	_, res, err := s.propose(r, &state.CancelRetainedMove{Namespace: vol.Namespace, Set: vol.Set, Ordinal: vol.Ordinal, Operation: move.Operation})
	if err != nil {
		return err
	}

	if move.ByDrain {
		warnDrainBlocked(w, group.Node)
	}
	out := explain.RetainedMovePlan(group, move)
	out.Move.Stage = spec.MoveCancelled
	return answer(w, res, out)
}

func warnDrainBlocked(w http.ResponseWriter, node string) {
	warn(w, "the drain of node "+node+" cannot finish without this move. To end the drain, run: supctl node uncordon "+node)
}

// askVolume fills in the parts of volumes that only nodes have.
func askVolume(s *Server, r *http.Request, objects []object) {
	askUsage(s, r, objects)
	v := s.opts.Store.View()
	for _, o := range objects {
		if shown, ok := o.value.(spec.Volume); ok && shown.Status.Move != nil {
			shown.Status.Move.Transfer = s.transfer(r.Context(), v, v.RetainedCopies(o.namespace, shown.Spec.Set, shown.Spec.Ordinal))
		}
	}
}
