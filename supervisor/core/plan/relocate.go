package plan

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// The functions here answer questions about placement with the planner's own rules. They propose nothing.

// Relocate returns how many of the given members, which are all on one node, could be placed on other nodes. If not all
// could, it also returns why.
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

// Crowded returns the highest member that shares its node with another member of the set, and that the planner would
// now place on a node without any. It returns nil if there is none.
func Crowded(v *state.View, s *state.Set, f Facts) (m *state.Member, free *state.Node) {
	p := &planner{view: v, observed: f}
	w := newSetPlan(s, v.SetMembers(s.Meta.Namespace, s.Meta.Name), nil)

	tried := map[string]bool{}
	for _, m := range slices.Backward(w.wanted) {
		own := v.Node(m.Node)
		if tried[m.Node] || own == nil || own.State != spec.NodeReady || p.membersOn(w, m.Node, nil) < 2 {
			continue
		}
		tried[m.Node] = true

		fit := []*state.Node{own}
		for n := range v.Nodes() {
			if p.membersOn(w, n.Name, nil) == 0 && p.unfit(w, m.Ordinal, n, nil) == "" {
				fit = append(fit, n)
			}
		}
		if best := p.best(w, fit, placed{m.Node: -1}); best != own {
			return m, best
		}
	}
	return nil, nil
}
