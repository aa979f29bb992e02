package plan

import (
	"cmp"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// MoveLostLimit is how long a move waits for a Lost node. That leaves time for a reboot, after which the copy resumes.
const MoveLostLimit = time.Hour

// MoveTarget returns the node to which m can move. It checks move.To, or chooses a node if that is "". If the move cannot
// begin, it returns a clause that says why.
func MoveTarget(v *state.View, m *state.Member, move state.Move, f Facts) (node, why string) {
	s := v.Set(m.Namespace, m.Set)
	if s == nil {
		return "", "its set no longer exists"
	}
	p := &planner{view: v, observed: f}
	return p.moveTarget(newSetPlan(s, v.SetMembers(m.Namespace, m.Set), nil), m, move)
}

// moveTarget chooses or checks the destination of a move, or returns a clause that says why the move cannot begin. A destination must
// be able to take new members, satisfy the set's placement rules and be able to store the volumes, so that no data is copied to a node
// on which m could not start. Among several such nodes, the one that spreads the set best wins.
func (p *planner) moveTarget(w *setPlan, m *state.Member, move state.Move) (node, why string) {
	if why := p.view.WhyNotMove(m, &move); why != "" {
		return "", why
	}
	if move.To == m.Node || (move.To == "" && p.changesClassInPlace(w, m, move)) {
		return m.Node, ""
	}

	var fit []*state.Node
	var whyNot []string
	for n := range p.view.Nodes() {
		if n.Name == m.Node || (move.To != "" && n.Name != move.To) {
			continue
		}
		there := move
		there.To = n.Name
		if why := cmp.Or(p.unavailable(n), p.refusesArrival(w, m, &there), p.view.WhyNotMove(m, &there)); why != "" {
			whyNot = append(whyNot, n.Name+": "+why)
			continue
		}
		fit = append(fit, n)
	}
	if len(fit) == 0 {
		here := p.view.StorageObstacle(p.view.MemberVolumes(m.Namespace, m.Set, m.Ordinal), p.view.Node(m.Node))
		if here != "" && move.To == "" {
			return "", here + ", and " + noDestination(move, whyNot)
		}
		return "", noDestination(move, whyNot)
	}

	if why := w.set.WhyVolumesStay(); why != "" {
		return "", why
	}

	// Compare the nodes as they will be once this move and those in progress have finished.
	arriving := w.arriving(m)
	best := p.best(w, m.Ordinal, fit, arriving).Name
	if rival := p.silentRival(w, m.Ordinal, best, arriving); rival != "" && move.To == "" {
		return "", "node " + rival + " would spread the set better, but has not responded in the last second"
	}
	return best, ""
}

// changesClassInPlace reports whether a move without a named destination stays on m's node. That is so if the definition names another
// storage class for one of m's volumes, and m's node can provide it. The move then only copies the volume from one disk to another.
func (p *planner) changesClassInPlace(w *setPlan, m *state.Member, move state.Move) bool {
	namesOtherClass := func(vol *state.Volume) bool { return p.view.NamedClass(vol) != "" && p.view.InOtherClass(vol) }
	if !slices.ContainsFunc(p.view.MemberVolumes(m.Namespace, m.Set, m.Ordinal), namesOtherClass) {
		return false
	}
	move.To = m.Node
	return cmp.Or(p.unavailable(p.view.Node(m.Node)), p.view.Misplaced(w.set, m), p.view.WhyNotMove(m, &move)) == ""
}

// arriving counts, by node, the members other than m that are being moved there. They are still assigned to their old nodes, so without
// this count two moves could together exceed a limit such as maxPerNode.
func (w *setPlan) arriving(m *state.Member) placed {
	out := placed{}
	for _, other := range w.members {
		if other.Ordinal != m.Ordinal && other.Move != nil && other.Move.To != other.Node {
			out[other.Move.To]++
		}
	}
	return out
}

// refusesArrival returns why m must not be moved to the destination of move, or "". The set's placement rules must allow that node,
// counting the members that are already on their way there. Data is not copied between CPU architectures, because the application may
// be unable to read it. A rebuild copies nothing, so that restriction does not apply to it.
func (p *planner) refusesArrival(w *setPlan, m *state.Member, move *state.Move) string {
	from, to := p.view.Node(m.Node), p.view.Node(move.To)
	if from == to {
		return ""
	}
	if why := otherArchitecture(from, to); why != "" && !move.Rebuild && p.view.HasVolumes(w.set, m.Ordinal) {
		return why
	}
	return p.disallowed(w, m.Ordinal, to, w.arriving(m))
}

// endCopies ends a move, a snapshot or a restore of the set that has either failed or finished copying, and reports whether it proposed
// a command. A failed operation is cancelled, and the member keeps its original volumes. A finished one switches the member to the
// copies. Both come before the set's other steps, because a member that was stopped for its move cannot start until the move has ended.
// Operations that are still copying get a wait.
func (p *planner) endCopies(w *setPlan) bool {
	if op := p.view.SetCopyOf(w.set.Meta.Namespace, w.set.Meta.Name); op != nil {
		return p.endSetCopy(w, op)
	}
	for _, m := range w.members {
		if m.Move == nil {
			continue
		}
		switch failure := p.moveFailure(w, m); {
		case failure != "":
			p.propose(&state.CancelCopy{Namespace: m.Namespace, Set: m.Set, Ordinal: &m.Ordinal, Operation: m.Move.Operation, Failure: failure})
			return true
		case p.view.Copied(m) && p.destinationReady(m):
			p.propose(&state.SwitchVolumes{Namespace: m.Namespace, Set: m.Set, Ordinal: &m.Ordinal, Operation: m.Move.Operation})
			return true
		}
		p.waitMove(w, m)
	}
	return false
}

// destinationReady reports whether the destination of m's move can take m now. If it cannot, m must be neither stopped nor switched,
// because it could not start there. A move that stays on its node, such as a rebuild in place, adds no member to that node, so it is
// allowed even if the node is cordoned.
func (p *planner) destinationReady(m *state.Member) bool {
	if m.Move.To == m.Node {
		return p.nodeReady(m)
	}
	return p.unavailable(p.view.Node(m.Move.To)) == ""
}

// moveFailure returns a clause that says why m's move must be cancelled now, or "". A move is cancelled if a later change has made it
// impossible, or if one of its nodes has been Lost for MoveLostLimit.
//
// Once m has been stopped for the move, every delay is downtime. The move is then cancelled as soon as the destination is Lost or the
// downtime limit is reached, so that m can start again on its original volumes.
func (p *planner) moveFailure(w *setPlan, m *state.Member) string {
	if why := p.view.MoveObstacle(m); why != "" {
		return why
	}
	if why := p.refusesArrival(w, m, m.Move); why != "" {
		return "the destination is no longer eligible (" + m.Move.To + ": " + why + ")"
	}

	to := p.view.Node(m.Move.To)
	if m.StoppedForMove() {
		switch {
		case to.State == spec.NodeLost:
			return "node " + to.Name + " was declared Lost"
		case p.view.Copied(m) && p.destinationReady(m): // switching is now the faster way to start the member
		case !p.now.Before(m.Move.Deadline()):
			return "the member reached its downtime limit of " + human.Duration(m.Move.Limits.MaxDowntime.D()) +
				". To allow more time, raise --max-downtime"
		default:
			p.planAgainAt(m.Move.Deadline())
		}
	}

	for _, n := range []*state.Node{p.view.Node(m.Node), to} {
		switch at := n.Since.Add(MoveLostLimit); {
		case n.State != spec.NodeLost:
		case p.now.Before(at):
			p.planAgainAt(at)
		default:
			return "node " + n.Name + " has been Lost for " + human.Duration(MoveLostLimit)
		}
	}
	return ""
}

// waitMove adds the wait that shows why m's move has not finished. Problems with a node or a copy take precedence over ordinary
// progress. It adds nothing for a move that only needs the member's stop, because stopForMove explains what delays that.
func (p *planner) waitMove(w *setPlan, m *state.Member) {
	to, copies := p.view.Node(m.Move.To), p.view.CopiesOf(m)
	troubled := slices.IndexFunc(copies, func(vol *state.Volume) bool { return vol.Reason != "" })
	forecast := p.view.Forecast(m)
	switch {
	case to.Name != m.Node && p.unavailable(to) != "":
		p.wait(w.set, m.Name(), spec.ReasonMoveWaits, "is waiting for node %s, the destination of its %s (%s)", to.Name, m.Move.Noun(), p.unavailable(to))
	case !p.nodeReady(m):
		p.wait(w.set, m.Name(), spec.ReasonMoveWaits, "will continue its %s once node %s is reachable again", m.Move.Noun(), m.Node)
	case troubled >= 0:
		p.waitBecause(w.set, m.Name(), spec.ReasonMoveWaits,
			"its copy to node %s was interrupted, and supd retries automatically. Cause: %s", to.Name, copies[troubled].Message)
	case p.view.StaysDown(m):
		p.wait(w.set, m.Name(), spec.ReasonMovingData, "is stopped while its volumes are copied to node %s%s", to.Name, fallbackNote(forecast))
	case !p.view.Primed(m):
		p.wait(w.set, m.Name(), spec.ReasonMovingData, "keeps running while its volumes are copied to node %s%s", to.Name, fallbackNote(forecast))
	case p.view.ExceedsDowntime(m) && !m.StoppedForMove():
		p.waitBecause(w.set, m.Name(), spec.ReasonMoveTooSlow,
			"its move to node %s would stop it for about %s, but the limit is %s%s. To continue with a higher limit, run: supctl move %s --max-downtime %dm",
			to.Name, human.Duration(forecast.Duration.D()), human.Duration(m.Move.Limits.MaxDowntime.D()), fallbackNote(forecast),
			spec.WithNamespace(m.Name(), m.Namespace), 2*forecast.Duration.D()/time.Minute+1)
	case m.Down():
		p.wait(w.set, m.Name(), spec.ReasonMoveWaits,
			"will be moved after it has started. To move it now instead, keep it stopped: supctl stop %s",
			spec.WithNamespace(m.Name(), m.Namespace))
	}
}

// fallbackNote continues a wait's message if the final copy cannot be limited to the changed files.
func fallbackNote(f state.CopyForecast) string {
	if f.Fallback == "" {
		return ""
	}
	return ". The final copy compares all data, because " + f.Fallback
}

// stopForMove stops a member for the final copy of its move, and reports whether it proposed a stop. To keep the downtime short, it
// waits until both nodes are usable and everything that can be copied beside the running member has been copied. It does not stop a
// member whose final copy is predicted to exceed the downtime limit, because that move would only be cancelled. Like any voluntary
// stop, this one must also pass the gates.
func (p *planner) stopForMove(w *setPlan) bool {
	for _, m := range w.wanted {
		if m.Move == nil || !meantToRun(m) {
			continue
		}
		if w.moving[m.Ordinal] || p.draining(m) { // another step handles it
			continue
		}
		readyToSwitch := p.nodeReady(m) && p.destinationReady(m) && p.view.Primed(m)
		if !readyToSwitch || p.view.ExceedsDowntime(m) {
			continue
		}

		if exemption, ok := p.mayDisrupt(w, m, moveMember); ok {
			p.propose(p.voluntaryStop(w, m, state.WhyMove, exemption))
			return true
		}
	}
	return false
}

// moveOffDraining begins the moves of a drain with --move, for the members that have volumes on the draining node. Each node moves one
// member at a time. A member whose move was cancelled during this drain is skipped until the user repeats the drain, so that a move
// that keeps failing is not retried forever.
func (p *planner) moveOffDraining(w *setPlan) {
	for _, m := range slices.Backward(w.wanted) {
		n := p.view.Node(m.Node)
		isOnMovingDrain := n != nil && n.DrainMoves()
		if !isOnMovingDrain || m.Move != nil || !p.view.HasVolumes(w.set, m.Ordinal) {
			continue
		}
		if p.view.DrainSkips(m) {
			p.waitBecause(w.set, m.Name(), spec.ReasonMoveFailed,
				"its move off node %s was cancelled (%s). To retry, run: supctl node drain %[1]s --move", n.Name, m.LastMove.Cause())
			continue
		}
		if other := p.movingOff(n.Name); other != nil {
			p.wait(w.set, m.Name(), spec.ReasonMoveQueued, "will be moved off node %s after the member that is moving now", n.Name)
			continue
		}

		to, why := p.moveTarget(w, m, state.Move{ByDrain: true, Limits: n.DrainMove.Limits})
		if why != "" {
			p.wait(w.set, m.Name(), spec.ReasonCannotMove, "cannot be moved off node %s: %s", n.Name, why)
			continue
		}

		p.leavingNode[n.Name] = m
		p.propose(&state.BeginMove{
			Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal,
			Operation: p.uid(), To: to, ByDrain: true, Limits: n.DrainMove.Limits,
		})
		return // the next plan places the other members, with this one counted on its destination
	}
}

// movingOff returns the member that is being moved off a node, or nil. Unlike View.MovingOff, it includes a move that this plan begins.
// Otherwise one plan could begin a move for each set, although a drain moves only one member of a node at a time.
func (p *planner) movingOff(node string) *state.Member {
	m, known := p.leavingNode[node]
	if !known {
		if p.leavingNode == nil {
			p.leavingNode = map[string]*state.Member{}
		}
		m = p.view.MovingOff(node)
		p.leavingNode[node] = m
	}
	return m
}

// endSetCopy ends a snapshot or a restore of the set's volumes, and reports whether it proposed a command. It cancels the operation if
// something has invalidated it, such as a start of the set. It switches the set to the copies once a restore has finished them all.
// Otherwise it adds a wait. A snapshot needs no command to succeed, because the report of its last copy completes it.
func (p *planner) endSetCopy(w *setPlan, op *state.SetCopy) bool {
	failure, copied := p.view.SetCopyObstacle(op), p.view.SetCopied(op)

	// A snapshot that is still open with all its copies finished had an obstacle when the last report arrived.
	if failure == "" && copied && op.Purpose == state.ForSnapshot {
		failure = "the set was started or a node was Lost when the last copy finished"
	}
	if failure != "" {
		p.propose(&state.CancelCopy{Namespace: op.Namespace, Set: op.Set, Operation: op.Operation, Failure: failure})
		return true
	}
	if copied {
		p.propose(&state.SwitchVolumes{Namespace: op.Namespace, Set: op.Set, Operation: op.Operation})
		return true
	}

	if i := slices.IndexFunc(op.Copies, func(vol *state.Volume) bool { return vol.Reason != "" }); i >= 0 {
		p.waitBecause(w.set, op.Set, spec.ReasonCopying,
			"the %s was interrupted on node %s, and supd retries automatically. Cause: %s",
			op.Noun(), op.Copies[i].Node, op.Copies[i].Message)
		return false
	}
	p.waitBecause(w.set, op.Set, spec.ReasonCopying, "a %s of its volumes is in progress. Starting the set cancels the %[1]s", op.Noun())
	return false
}
