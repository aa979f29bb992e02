package explain

import (
	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// forgetOption describes the effect and risk of forgetting a node.
func forgetOption(node string) string {
	return "if the host is permanently lost, power it off and forget the node (supctl node forget " + node + "). " +
		"Members without volumes then start on other nodes, and members with volumes wait until you abandon each volume. " +
		"Risk: if the host is only partitioned, members with onNodeLoss: Keep will run twice (split brain) until the host reconnects"
}

// returnOption describes how to restore the forgotten node with this ID. It returns "" if that is not possible.
func returnOption(v *state.View, id string) string {
	f := v.Cluster.Forgot(id)
	if f == nil || !f.MayReturn(v.Cluster.Now) || v.Node(f.Name) != nil {
		return ""
	}
	return "if the host is available again, you can safely bring the node back with its data until " + FormatTime(f.Until) + ": supctl node unforget " + f.Name
}

// abandonOption describes the effect and risk of abandoning a volume.
func abandonOption(vol *state.Volume) string {
	return "to start the member on another node with an empty volume, abandon the old volume (" + abandonCommand(vol) + "). " +
		"Risk: the member loses the data on the old volume. If the node is only partitioned, two copies of the member will run (split brain)"
}

func abandonCommand(vol *state.Volume) string {
	return spec.WithNamespace("supctl volume abandon "+vol.Name(), vol.Namespace)
}

// explainStrandedVolumes adds the options for an ordinal whose volumes are on a lost or forgotten node.
func explainStrandedVolumes(x *api.Explanation, v *state.View, s *state.Set, ordinal int) {
	forgotten := false
	for _, vol := range claimedVolumes(v, s, ordinal) {
		n := v.Node(vol.Node)
		if n != nil && n.State != spec.NodeLost {
			continue
		}
		for _, option := range []string{returnOption(v, vol.Node), abandonOption(vol)} {
			if option != "" {
				x.Details = xslices.AppendNew(x.Details, option)
			}
		}

		if n == nil && !forgotten {
			forgotten = true // the command for the first volume abandons the others too
			x.Rule = "a member with volumes never moves to another node automatically, " +
				"and the node that holds its volumes was removed from the cluster (forgotten)"
			x.Next = "a forgotten node does not rejoin automatically. The member starts on another node after you abandon its volumes. " +
				"If you replace the host, join the new one first (supctl cluster join-token)"
			x.Command = abandonCommand(vol)
		}
	}
}

// bootstrapOptions lists what to do if the member that starts first after a cold start does not become available.
func bootstrapOptions(v *state.View, s *state.Set, m *state.Member) (out []string) {
	if s == nil || !m.Bootstrap || m.WasAvailable || !v.ReportsPositions(s) {
		return nil
	}
	out = append(out, "the whole set was down, and this member starts first because it has the newest data. The other members are waiting for it")
	restart := "restart the set (" + spec.WithNamespace("supctl restart "+s.Meta.Name, m.Namespace) + "). " +
		"The member with the second-newest data then starts first. Risk: any writes that only this member received are lost"
	if n := v.Node(m.Node); n == nil || n.State == spec.NodeLost {
		return append(out, "if this member is permanently lost, abandon its volumes as described below and "+restart)
	}
	for _, vol := range v.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if vol.Path != "" {
			out = append(out, "if this member's data is corrupt, move it out of "+vol.Path+" so that the position hook finds no data, and "+restart)
		}
	}
	return out
}

// lossOptions lists the recovery options for a member whose node is Lost or forgotten, with their commands and risks.
// The safest option comes first.
func lossOptions(v *state.View, s *state.Set, m *state.Member) (out []string) {
	n := v.Node(m.Node)
	if s == nil || (n != nil && n.State != spec.NodeLost) {
		return nil
	}

	if n.Evicted() {
		out = append(out, "node "+n.Name+" was evicted and does not rejoin automatically. For details, run: supctl explain node/"+n.Name)
	} else if n != nil {
		out = append(out, "the safest option is to bring node "+n.Name+" back online. supd then recovers automatically")
	} else if option := returnOption(v, m.Node); option != "" {
		out = append(out, option)
	}

	if n != nil && v.Over(s, m) && m.Epoch != 0 {
		return append(out, "you can also wait. The member is no longer running, and supd will start it on another suitable node")
	}
	if n != nil && s.Spec.OnNodeLoss == spec.Fence && len(s.Spec.Volumes) > 0 {
		out = append(out, "a member with volumes cannot fail over even with onNodeLoss: Fence, because its data is on the lost node")
	}

	if n != nil {
		out = append(out, forgetOption(n.Name))
	}
	for _, vol := range v.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if vol.Node == m.Node {
			out = append(out, abandonOption(vol))
		}
	}

	scale := spec.WithNamespace("supctl scale "+m.Set+" --replicas N --accept-unhealthy "+m.Name(), m.Namespace)
	return append(out, "to continue without this member, scale down ("+scale+"). Scaling down removes the highest ordinals. "+
		"The member's identity stays reserved until its node is back or forgotten")
}
