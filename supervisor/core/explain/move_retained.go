package explain

import (
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// volumeMove returns the status of a retained volume's move in progress, or nil.
func volumeMove(v *state.View, vol *state.Volume) *spec.MoveStatus {
	if move := v.MoveOf(vol); move != nil {
		return moveStatus(move, vol.Node, spec.MoveCopying)
	}
	return nil
}

// RetainedTarget is plan.RetainedTarget with the facts of this reading.
func (rd Reading) RetainedTarget(vol *state.Volume, move state.Move) (node, why string) {
	return plan.RetainedTarget(rd.View, vol, move, rd.PlanFacts())
}

// RetainedMovePlan describes a move of a group. It has no measurements.
func RetainedMovePlan(g state.RetainedGroup, move *state.Move) api.MovePlan {
	return api.MovePlan{
		Namespace: g.Namespace, Member: g.Member(), Retained: true,
		Move: *moveStatus(move, g.Node, spec.MoveCopying), Volumes: xslices.Map(g.Volumes, (*state.Volume).Name),
	}
}

// RetainedDrainMoves lists the moves of retained volumes that a drain is expected to make after those of members. The
// View must include the drain.
func RetainedDrainMoves(rd Reading, node string, members []api.MovePlan) (out []api.MovePlan) {
	n := rd.View.Node(node)
	for _, g := range rd.View.RetainedLeft(n) {
		if move := rd.View.MoveOf(g.Volumes[0]); move != nil {
			out = append(out, RetainedMovePlan(g, move))
			continue
		}

		member, _ := xslices.Find(members, func(p api.MovePlan) bool { return p.Namespace == g.Namespace && p.Member == g.Member() })
		to, why := rd.RetainedTarget(g.Volumes[0], state.Move{To: member.Move.To})
		if why != "" { // DrainObstacles reports it
			continue
		}
		out = append(out, RetainedMovePlan(g, &state.Move{To: to, ByDrain: true, Limits: n.DrainMove.Limits}))

		// The next destination depends on this one. A frozen cluster refuses the trial, which only makes the plan less exact.
		trial := &state.BeginRetainedMove{Namespace: g.Namespace, Volume: g.Name(), Operation: "preview", To: to}
		rd.View, _ = rd.View.Apply(rd.View.Index+1, state.Entry{At: rd.Now, Cmd: trial})
	}
	return out
}

// retainedWaits returns a wait for each group that the drain of n has yet to move. A group that follows its member has
// none, because the member's wait explains it.
func (rd Reading) retainedWaits(n *state.Node) (out []spec.Wait) {
	for _, g := range rd.View.RetainedLeft(n) {
		w := spec.Wait{Namespace: g.Namespace, Subject: g.Name()}
		move, cancelled := rd.View.MoveOf(g.Volumes[0]), rd.View.CancelledInDrain(g)
		switch _, why := rd.RetainedTarget(g.Volumes[0], state.Move{ByDrain: true}); {
		case move != nil:
			w.Reason, w.Message = spec.ReasonMovingData, "is being copied to node "+move.To
		case cancelled != nil:
			w.Reason = spec.ReasonMoveFailed
			w.Message = fmt.Sprintf("is still on node %s, because its move was cancelled (%s). To retry, run: supctl node drain %[1]s --move",
				n.Name, cancelled.Cause())
		case why != "":
			w.Reason, w.Message = spec.ReasonCannotMove, "cannot be moved: "+why
		case plan.FollowsMember(rd.View, g):
			continue
		default:
			w.Reason, w.Message = spec.ReasonMoveQueued, "will be moved after the moves that are in progress"
		}
		out = append(out, w)
	}
	return out
}

// retainedObstacles describes the retained volumes that the drain of n cannot move.
func (rd Reading) retainedObstacles(n *state.Node) (out []string) {
	for _, w := range rd.retainedWaits(n) {
		if w.Reason == spec.ReasonMoveFailed || w.Reason == spec.ReasonCannotMove {
			out = append(out, "the retained volume "+Qualified(w.Namespace, w.Subject)+" "+w.Message)
		}
	}
	return out
}

// StayingWarnings names the data that a drain with moves leaves on a node, and that has no other copy.
func StayingWarnings(v *state.View, node string) (out []string) {
	for vol := range v.Volumes("") {
		if vol.Node != node || vol.InTrash() {
			continue
		}

		stays := "volume " + Qualified(vol.Namespace, vol.Name()) + " stays on node " + node + ", and is the only copy of its data"
		switch only, _ := v.OnlyCopy(vol); {
		case !only:
		case vol.Snapshot != nil:
			out = xslices.AppendNew(out,
				fmt.Sprintf("snapshot %s of %s stays on node %s, and cannot be restored without that node. Take a new snapshot after the drain",
					vol.Snapshot.Name, Qualified(vol.Namespace, vol.Set), node))
		case vol.Phase == spec.VolumeFound:
			out = append(out, stays+". To have it moved, adopt it: "+spec.WithNamespace("supctl volume adopt "+vol.Name(), vol.Namespace))
		case vol.Phase == spec.VolumeAbandoned:
			out = append(out, stays+". It is not moved, because it is abandoned")
		case !v.MovesRetained():
			out = append(out, stays+". To have it moved, upgrade supd on all nodes")
		}
	}
	return out
}

func (l *problemList) addRetainedMoves() {
	for vol := range l.View.Volumes("") {
		mayHaveMove := vol.Phase == spec.VolumeRetained || (vol.Phase == spec.VolumeBound && vol.LastMove != nil)
		if mayHaveMove && l.scope.has(vol.Namespace) {
			l.addRetainedMove(vol)
		}
	}
}

// RetainedMoveWarnings names the side effects of a planned move of retained volumes. others are the moves that are planned with it.
func RetainedMoveWarnings(v *state.View, p api.MovePlan, others []api.MovePlan) []string {
	vol, to := v.Volume(p.Namespace, p.Volumes[0]), v.Node(p.Move.To)
	if to == nil {
		return nil
	}

	planned := map[string]string{}
	for _, other := range others {
		if set, _, _ := spec.SplitMember(other.Member); other.Namespace == p.Namespace && set == vol.Set {
			planned[other.Member] = other.Move.To
		}
	}

	warnings := pathWarnings(to, []*state.Volume{vol})
	warnings = append(warnings, UnimportedHostWarnings(v, v.Set(vol.Namespace, vol.Set), vol.Ordinal, to.Name)...)
	if conflict := plan.RetainedConflict(v, vol, to, planned); conflict != "" {
		warnings = append(warnings, "if member "+Qualified(p.Namespace, p.Member)+" returns, it will "+conflict+". "+
			"To avoid that, move its volumes to another node first: "+spec.WithNamespace("supctl move "+p.Member+" --to NODE", p.Namespace))
	}
	return warnings
}

// addRetainedMove lists the move of a retained volume that is in progress, or that supd cancelled recently.
func (l *problemList) addRetainedMove(vol *state.Volume) {
	ref := api.Ref{Kind: api.RefVolume, Namespace: vol.Namespace, Name: vol.Name()}
	if move := l.visibleMove(volumeMove(l.View, vol)); move != nil {
		l.entry(ref, spec.ReasonMovingData, func(p *problem) { l.describeRetainedMove(p, vol, move) })
		return
	}

	last := l.visibleMove(endedMove(vol.Namespace, vol.LastMove))
	if last == nil || last.Stage != spec.MoveFailed || last.ByDrain || l.Known.Now.Sub(*last.EndedAt) > failedMoveShown {
		return
	}
	l.entry(ref, spec.ReasonMoveFailed, func(p *problem) {
		p.Severity, p.Since = api.SeverityWarning, last.EndedAt
		p.Title, p.Message = "the move of "+vol.Name()+" failed", last.Failure
		p.Next = "the volume stays on its node. Fix the cause, then request the move again. This warning is shown for an hour"
		p.offer(spec.WithNamespace("supctl events --for volume/"+vol.Name(), vol.Namespace))
	})
}

func (l *problemList) describeRetainedMove(p *problem, vol *state.Volume, move *spec.MoveStatus) {
	p.Severity, p.Since = api.SeverityWaiting, move.Since
	p.Title, p.Message = vol.Name()+" is being moved", "a "+movePhrase(move)+" is in progress"+moveAskedBy(move)
	p.Next = "the copy replaces the retained volume when it is complete. The old directory is kept until you release it"
	if l.scope.Limited {
		return
	}

	copies := l.View.RetainedCopies(vol.Namespace, vol.Set, vol.Ordinal)
	if i := slices.IndexFunc(copies, func(target *state.Volume) bool { return target.Reason != "" }); i >= 0 {
		p.Severity, p.Message = api.SeverityWarning, "the copy was interrupted, and supd retries automatically. Cause: "+copies[i].Message
	}
	p.offer(spec.WithNamespace("supctl move --cancel volume/"+vol.Name(), vol.Namespace))
}
