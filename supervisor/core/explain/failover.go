package explain

import (
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
)

// Failovers asks the planner, for each node that runs fenced members of s, whether those members could fail over to
// other nodes. It assumes that the cluster keeps its leader.
func (rd Reading) Failovers(s *state.Set) (out []spec.Failover) {
	fenced := map[string][]*state.Member{}
	for _, m := range rd.View.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if m.Desired == state.DesiredRun && rd.View.OverIfLost(s, m) {
			fenced[m.Node] = append(fenced[m.Node], m)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(fenced)) {
		f := spec.Failover{Node: node, Members: len(fenced[node]), Reason: "the cluster is frozen"}
		if rd.View.Cluster.Frozen == nil {
			f.Movable, f.Reason = plan.Relocate(rd.View, s, fenced[node], rd.PlanFacts())
		}
		out = append(out, f)
	}
	return out
}
