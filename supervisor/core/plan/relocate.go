package plan

import (
	"slices"

	"supd/raftstore/state"
)

// The functions here answer questions about placement with the planner's own rules. They propose nothing.

// Relocate predicts how many of the given members, which are all on one node, could start on other nodes if that node were drained or
// lost. If not all could, it also returns why. Callers use it to warn a user in advance. Members with volumes never count, because they
// stay with their data.
func Relocate(v *state.View, s *state.Set, members []*state.Member, f Facts) (movable int, why string) {
	p := &planner{view: v, observed: f}
	w := newSetPlan(s, v.SetMembers(s.Meta.Namespace, s.Meta.Name), nil)

	sofar := placed{}
	for _, m := range members {
		if v.HasVolumes(s, m.Ordinal) {
			why = "a drain moves members with volumes only if you pass --move"
			continue
		}
		n, _, message := p.node(w, m.Ordinal, sofar, m.Node)
		if n == nil {
			why = message
			continue
		}
		sofar[n.Name]++
		movable++
	}
	return movable, why
}

// Crowded finds a member that shares its node with another member of the set, although the planner would now assign it to a node
// without any. supd never moves a running member on its own, so a set can stay crowded after nodes have been added, and one failure
// would take down both members. Crowded returns the highest such member and the free node for a warning, or nil if there is none.
func Crowded(v *state.View, s *state.Set, f Facts) (m *state.Member, free *state.Node) {
	p := &planner{view: v, observed: f}
	w := newSetPlan(s, v.SetMembers(s.Meta.Namespace, s.Meta.Name), nil)

	tried := map[string]bool{}
	for _, m := range slices.Backward(w.wanted) {
		own := v.Node(m.Node)
		if tried[m.Node] || !p.nodeReady(m) || p.othersOn(w, m.Ordinal, m.Node, nil) == 0 {
			continue
		}
		tried[m.Node] = true

		fit := []*state.Node{own}
		for n := range v.Nodes() {
			if p.othersOn(w, m.Ordinal, n.Name, nil) == 0 && p.unfit(w, m.Ordinal, n, nil) == "" {
				fit = append(fit, n)
			}
		}
		if best := p.best(w, m.Ordinal, fit, nil); best != own {
			return m, best
		}
	}
	return nil, nil
}
