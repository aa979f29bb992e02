package server

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"slices"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// movePath is in a namespace, but chooses among the nodes, so it requires access to all namespaces.
const movePath = "/v1/namespaces/{ns}/members/{name}/move"

func (s *Server) moveMember(w http.ResponseWriter, r *http.Request) error {
	var in api.MoveRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	return s.beginMove(w, r, in, false)
}

func (s *Server) rebuildMember(w http.ResponseWriter, r *http.Request) error {
	var in api.RebuildRequest
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	if c := callerOf(r); in.To != "" && len(c.Namespaces) > 0 {
		return forbidden("%s is limited to %s and cannot choose a node. To rebuild the member on its current node, omit --to",
			c.Who, namespaceList(c.Namespaces))
	}
	if name := r.PathValue("name"); in.Confirm != name && !flag(r, "dryRun") {
		return refused("NotConfirmed", "cannot rebuild member %s without confirmation. "+
			"Make sure that it can fetch all of its data from the other members, then add --confirm %[1]s", name)
	}
	return s.beginMove(w, r, api.MoveRequest{To: in.To, MoveLimits: api.MoveLimits{MaxDowntime: in.MaxDowntime}}, true)
}

// moveLimits validates the limits of a request, and fills in the default.
func moveLimits(in api.MoveLimits) (state.MoveLimits, error) {
	if in.BWLimit < 0 || in.MaxDowntime < 0 {
		return state.MoveLimits{}, spec.Errorf(spec.CodeInvalid, "invalid request body: bwLimit and maxDowntime must not be negative")
	}
	accepted, err := acceptedPaths(in.Accept)
	return state.MoveLimits{BWLimit: in.BWLimit, MaxDowntime: cmp.Or(in.MaxDowntime, spec.Duration(spec.DefaultMaxDowntime)), AcceptOutside: accepted}, err
}

// movingMember returns the member in the path. It refuses a limited account while the member is moving to another node.
func (s *Server) movingMember(r *http.Request, rd explain.Reading) (*state.Member, error) {
	if err := s.refuseIfMatch(r); err != nil {
		return nil, err
	}
	m := rd.View.MemberNamed(r.PathValue("ns"), r.PathValue("name"))
	switch {
	case m == nil:
		return nil, noMember(r)
	case !rd.AllNamespaces && m.Move != nil && m.Move.To != m.Node:
		return nil, forbidden("member %s is being moved to another node, and only an account with access to all namespaces can change that", m.Name())
	}
	return m, nil
}

// beginMove proposes a move or rebuild, after everything that could refuse it has been checked.
func (s *Server) beginMove(w http.ResponseWriter, r *http.Request, in api.MoveRequest, rebuild bool) error {
	rd := s.readingFor(r)
	m, err := s.movingMember(r, rd)
	if err != nil {
		return err
	}

	move := state.Move{To: in.To, Rebuild: rebuild}
	move.Limits, err = moveLimits(in.MoveLimits)
	if err != nil {
		return err
	}
	if rebuild {
		move.To = cmp.Or(move.To, m.Node)
	}
	if repeats(m.Move, move, in.MoveLimits) {
		return answer(w, state.Result{Index: rd.View.Index}, rd.MovePlan(m))
	}
	if changesDowntime(m.Move, move, in.MoveLimits) {
		return s.setMoveDowntime(w, r, rd, m, in.MaxDowntime)
	}

	cmd := &state.BeginMove{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Operation: newUID(), Rebuild: rebuild, Limits: move.Limits}
	if _, tooOld := rd.View.Fit(cmd); tooOld != nil {
		return tooOld
	}
	var why string
	cmd.To, why = rd.MoveTarget(m, move)
	if why != "" {
		return cannotMove(m, &move, why)
	}

	out, warnings, err := s.previewMove(r, rd, m, cmd)
	if err != nil {
		return err
	}
	check, err := s.checkMove(r.Context(), rd.View, moveQuestion(rd.View, m, cmd.To, move), &out)
	if err != nil {
		return err
	}
	if check.Problem != "" {
		return cannotMove(m, &move, check.Problem)
	}
	if err := confirmRisks(w, r, "move member "+m.Name(), moveRisks(m.Name(), out, check)); err != nil {
		return err
	}
	warnings = append(warnings, checkWarnings(m.Name(), check)...)
	warnings = append(warnings, explain.StopWarnings(rd.View, rd.View.Set(m.Namespace, m.Set))...)

	_, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	warn(w, append(warnings, explain.MoveWarnings(rd.View, m, out)...)...)
	return answer(w, res, out)
}

// repeats reports whether a request describes the move that is already in progress. given holds its explicit limits.
func repeats(current *state.Move, asked state.Move, given api.MoveLimits) bool {
	if current == nil {
		return false
	}

	sameTarget := current.To == cmp.Or(asked.To, current.To)
	sameLimits := given == api.MoveLimits{} || reflect.DeepEqual(current.Limits, asked.Limits)
	return current.Rebuild == asked.Rebuild && sameTarget && sameLimits
}

// changesDowntime reports whether a request differs from the move in progress only by its explicit downtime limit.
func changesDowntime(current *state.Move, asked state.Move, given api.MoveLimits) bool {
	if current == nil || current.Rebuild || given.MaxDowntime == 0 {
		return false
	}

	sameRate := given.BWLimit == 0 || given.BWLimit == current.Limits.BWLimit
	sameAcceptance := given.Accept == nil || slices.Equal(asked.Limits.AcceptOutside, current.Limits.AcceptOutside)
	return sameRate && sameAcceptance && repeats(current, asked, api.MoveLimits{})
}

func (s *Server) setMoveDowntime(w http.ResponseWriter, r *http.Request, rd explain.Reading, m *state.Member, limit spec.Duration) error {
	cmd := newDowntime(m, limit)
	if _, tooOld := rd.View.Fit(cmd); tooOld != nil {
		return tooOld
	}
	_, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}

	out := rd.MovePlan(m)
	out.Move.MaxDowntime, out.LimitChanged = limit, true
	return answer(w, res, out)
}

func cannotMove(m *state.Member, move *state.Move, why string) error {
	return refused(spec.ReasonCannotMove, "cannot %s member %s: %s", move.Noun(), m.Name(), why)
}

// previewMove tries cmd on the View. It returns the move without measurements, and warnings about an outage or a wait.
func (s *Server) previewMove(r *http.Request, rd explain.Reading, m *state.Member, cmd *state.BeginMove) (api.MovePlan, []string, error) {
	e, after, err := s.tryCommand(r, rd.View, cmd)
	if err != nil {
		return api.MovePlan{}, nil, err
	}
	outcome, refusal := preview.SetAction(rd.View, e, rd.View.Set(m.Namespace, m.Set))
	if refusal != nil {
		return api.MovePlan{}, nil, refusal
	}
	if w, waits := xslices.Find(outcome.Waits, func(w spec.Wait) bool { return w.Subject == m.Name() && w.Reason != spec.ReasonStoppedByUser }); waits {
		outcome.Warnings = append(outcome.Warnings, w.Sentence())
	}
	rd.View = after
	return rd.MovePlan(after.Member(m.Namespace, m.Set, m.Ordinal)), outcome.Warnings, nil
}

// moveQuestion asks whether m can move to the node to, or can be rebuilt there.
func moveQuestion(v *state.View, m *state.Member, to string, move state.Move) api.CopyQuestion {
	sources := v.MemberVolumes(m.Namespace, m.Set, m.Ordinal)
	if move.Rebuild || len(sources) == 0 {
		return api.CopyQuestion{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, From: m.Node, To: to}
	}
	q := copyQuestion(sources, to, move.Limits.AcceptOutside)
	q.ChangesClass = to == m.Node
	return q
}

// checkMove asks the nodes about a move, and adds their measurements to out.
func (s *Server) checkMove(ctx context.Context, v *state.View, q api.CopyQuestion, out *api.MovePlan) (api.CopyCheck, error) {
	check, err := s.checkCopy(ctx, v, q)
	if err != nil || len(q.Sources) == 0 {
		return api.CopyCheck{Problem: check.Problem, Coverage: api.CheckedAll}, err
	}
	out.Bytes, out.FreeBytes = check.Bytes, check.Free
	out.Partial = check.Coverage == api.CheckedSome
	if !out.Retained {
		out.Downtime = explain.EstimateDowntime(max(check.Bytes, check.Length)) // a comparison also reads the holes
		out.ChangesOnly = check.Tracked && v.Supports(state.MoveForecasts)
	}
	return check, nil
}

func (s *Server) cancelMove(w http.ResponseWriter, r *http.Request) error {
	rd := s.readingFor(r)
	m, err := s.movingMember(r, rd)
	if err != nil {
		return err
	}
	if m.Move == nil {
		return refused("NoMove", "cannot cancel: member %s has no move or rebuild in progress. To see how the last one ended, run: supctl describe member %s",
			m.Name(), spec.WithNamespace(m.Name(), m.Namespace))
	}

	v, res, err := s.propose(r, &state.CancelCopy{Namespace: m.Namespace, Set: m.Set, Ordinal: &m.Ordinal, Operation: m.Move.Operation})
	if err != nil {
		return err
	}

	if m.Move.ByDrain {
		warnDrainBlocked(w, m.Node)
	}
	if m.StoppedForMove() {
		warnFrozen(w, v, nil)
	}

	out := rd.MovePlan(m)
	out.Move.Stage = spec.MoveCancelled
	return answer(w, res, out)
}

// drainMove begins a drain that moves members with volumes. It has its own route, because an older leader would ignore a
// field of the drain route and stop those members.
func (s *Server) drainMove(w http.ResponseWriter, r *http.Request) error {
	var in api.MoveLimits
	if err := decodeOptional(r, &in); err != nil {
		return err
	}
	limits, err := moveLimits(in)
	if err != nil {
		return err
	}
	rd, cmd := s.readingFor(r), &state.DrainNode{Name: r.PathValue("name"), Move: &limits}
	if _, tooOld := rd.View.Fit(cmd); tooOld != nil {
		return tooOld
	}
	if rd.View, err = s.extendDrainMove(r, rd.View, cmd.Name, in.MaxDowntime); err != nil {
		return err
	}
	e, err := s.entry(r, cmd)
	if err != nil {
		return err
	}
	outcome, refusal := preview.NodeAction(rd, e, cmd.Name)
	if refusal != nil {
		return refusal
	}

	draining := rd
	draining.View, _ = rd.View.Apply(rd.View.Index+1, e) // the preview has shown that it is accepted
	moves := explain.DrainMoves(rd, cmd.Name, outcome, limits)
	moves = append(moves, explain.RetainedDrainMoves(draining, cmd.Name, moves)...)
	out, warnings, risks := s.checkDrainMoves(r.Context(), rd, moves, limits)
	if isNew := !rd.View.Node(cmd.Name).DrainMoves(); isNew { // a refusal would not stop a drain that is in progress
		if err := confirmRisks(w, r, "drain node "+cmd.Name, risks); err != nil {
			return err
		}
	}
	out.Obstacles = append(out.Obstacles, outcome.Obstacles...)
	v, res, err := s.propose(r, cmd)
	if err != nil {
		return err
	}
	warn(w, append(outcome.Warnings, warnings...)...)
	warn(w, explain.StayingWarnings(rd.View, cmd.Name)...)
	for _, p := range out.Moves {
		if p.Retained {
			warn(w, explain.RetainedMoveWarnings(rd.View, p, out.Moves)...)
			continue
		}
		warn(w, explain.MoveWarnings(rd.View, rd.View.MemberNamed(p.Namespace, p.Member), p)...)
	}
	warnFrozen(w, v, cmd)
	return answer(w, res, out)
}

// extendDrainMove raises the downtime limit of the move that an earlier request to drain a node has begun. It returns the View after that.
func (s *Server) extendDrainMove(r *http.Request, v *state.View, node string, limit spec.Duration) (*state.View, error) {
	m := v.MovingOff(node)
	if m == nil || !m.Move.ByDrain || limit <= m.Move.Limits.MaxDowntime || !v.Supports(state.MoveForecasts) {
		return v, nil
	}
	after, _, err := s.propose(r, newDowntime(m, limit))
	if err != nil && asError(err).Reason == spec.ReasonStale { // the move has just ended
		return v, nil
	}
	return after, err
}

func newDowntime(m *state.Member, limit spec.Duration) *state.SetMoveDowntime {
	return &state.SetMoveDowntime{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Operation: m.Move.Operation, MaxDowntime: limit}
}

// checkDrainMoves asks the nodes about all moves of a drain concurrently. A move that fails its check becomes an obstacle.
func (s *Server) checkDrainMoves(ctx context.Context, rd explain.Reading,
	moves []api.MovePlan, limits state.MoveLimits,
) (out api.DrainPlan, warnings []string, risks []api.Risk) {
	checks := make([]api.CopyCheck, len(moves))
	var wg sync.WaitGroup
	for i := range moves {
		p := &moves[i]
		if p.Move.ID != "" { // a move in progress has passed its checks, and already uses space
			checks[i].Coverage = api.CheckedAll
			continue
		}
		q := plannedQuestion(rd.View, *p, limits)
		wg.Go(func() {
			var err error
			if checks[i], err = s.checkMove(ctx, rd.View, q, p); err != nil {
				checks[i].Problem = asError(err).Message
			}
		})
	}
	wg.Wait()

	out = api.DrainPlan{Moves: []api.MovePlan{}, Obstacles: []string{}}
	loads := diskLoads{}
	for i, p := range moves {
		problem := checks[i].Problem
		if problem == "" {
			problem = loads.add(p.Move.To, checks[i])
		}
		if problem != "" {
			out.Obstacles = append(out.Obstacles, explain.CannotMove(p.Namespace, p.Member, problem))
			continue
		}
		out.Moves = append(out.Moves, p)
		warnings = append(warnings, checkWarnings(p.Member, checks[i])...)
		risks = append(risks, moveRisks(p.Move.From, p, checks[i])...)
	}
	return out, warnings, risks
}

// askMember fills in the parts of a single member that only nodes have.
func askMember(s *Server, r *http.Request, objects []object) {
	askProbes(s, r, objects)
	v := s.opts.Store.View()
	for _, o := range objects {
		shown, ok := o.value.(spec.Member)
		m := v.MemberNamed(o.namespace, o.name)
		if !ok || shown.Status.Move == nil || m == nil {
			continue
		}
		shown.Status.Move.Transfer = s.transfer(r.Context(), v, v.CopiesOf(m))
	}
}

// transfer adds up the progress of copies. It returns nil if none is running, or if a node does not respond, which the
// cluster's problems report.
func (s *Server) transfer(ctx context.Context, v *state.View, copies []*state.Volume) *spec.Transfer {
	passes, err := s.copyProgress(ctx, v, copies)
	if err != nil || len(passes) == 0 {
		return nil
	}
	var sum spec.Transfer
	for _, p := range passes {
		sum.DoneBytes = sum.DoneBytes + p.Done
		sum.TotalBytes = sum.TotalBytes + p.Total
		sum.BytesPerSecond = sum.BytesPerSecond + p.Rate
	}
	return &sum
}
