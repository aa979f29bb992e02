package explain

import (
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// DrainObstacles describes each set that prevents the drain of a node from ever finishing, because more of its members
// would stay stopped there than maxUnavailable allows. If the drain moves members with volumes, it also describes each
// member that cannot be moved.
func (rd Reading) DrainObstacles(node string) (out []string) {
	n := rd.View.Node(node)
	moves := n != nil && n.DrainMoves()
	if moves {
		out = append(rd.moveObstacles(n), rd.retainedObstacles(n)...)
	}

	for s, members := range rd.setsOn(node) {
		if moves {
			members = xslices.Filter(members, func(m *state.Member) bool { return !rd.View.HasVolumes(s, m.Ordinal) })
		}
		budget := plan.MaxUnavailable(s)
		if len(members) <= budget || !slices.ContainsFunc(members, (*state.Member).Ready) {
			continue
		}

		if movable, why := plan.Relocate(rd.View, s, members, rd.PlanFacts()); len(members)-movable > budget {
			stay := len(members) - movable
			percent := (100*stay + s.Replicas() - 1) / s.Replicas() // a number would be too high for a quorum after a scale-down
			out = append(out, fmt.Sprintf("%d members of %s would stay stopped on node %s (%s), but only %d may be unavailable at a time. "+
				"Raise spec.updateStrategy.rollingUpdate.maxUnavailable to %d%%, or stop the set first: %s",
				stay, Qualified(s.Meta.Namespace, s.Meta.Name), node, why, budget, percent,
				spec.WithNamespace("supctl stop "+s.Meta.Name, s.Meta.Namespace)))
		}
	}

	slices.Sort(out)
	return out
}

// setsOn returns the desired members on a node, by their set. It leaves out the sets that are being stopped or deleted.
func (rd Reading) setsOn(node string) map[*state.Set][]*state.Member {
	out := map[*state.Set][]*state.Member{}
	for m := range rd.View.NodeMembers(node) {
		if s := rd.View.Set(m.Namespace, m.Set); s != nil && !s.Deleting && s.Stopped == nil && s.Wants(m.Ordinal) {
			out[s] = append(out[s], m)
		}
	}
	return out
}

// DrainWarnings warns of the quorums that may end while a node is drained and then down: those of programs, and the cluster's own.
// It also warns of what the successors of the node's primaries would lack.
func (rd Reading) DrainWarnings(node string) (warnings []string) {
	for m := range rd.View.NodeMembers(node) {
		set := rd.View.Set(m.Namespace, m.Set)
		for _, warning := range StopWarnings(rd.View, set) {
			warnings = xslices.AppendNew(warnings, warning)
		}
		if rd.View.PrimaryOf(set) != m {
			continue
		}

		warnings = append(warnings, SuccessorWarnings(rd.View, m.Namespace, m.Set)...)
		if loss := HandoverLoss(rd.View, set, nil, rd.Now); loss.What != "" {
			warnings = append(warnings, "the drain will wait for "+Qualified(m.Namespace, m.Name())+", because "+loss.Advice(set))
		}
	}
	return append(warnings, rd.rebootWarnings(node)...)
}

func (rd Reading) rebootWarnings(node string) []string {
	st := ClusterStatus(rd.View, rd.Report, rd.Known)
	if len(st.Nodes) < 2 || st.CanLose > 0 || !slices.Contains(st.Voters, node) || slices.Contains(st.VotersGone, node) {
		return nil
	}
	return []string{"node " + node + " is a voter, and the cluster needs it for quorum. " +
		"The cluster will have no leader while this node is shut down or rebooting. For details, run: supctl cluster status"}
}
