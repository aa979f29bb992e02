package metrics

import (
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
)

var nodeStates = []string{spec.NodeReady, spec.NodeSuspect, spec.NodeLost, spec.NodeUnknown}

// nodes sends the node states as seen by the leader, so they do not depend on which nodes Prometheus can reach.
func (s sink) nodes(rd explain.Reading) {
	st := explain.ClusterStatus(rd.View, rd.Report, rd.Known)
	s.gauge("supd_raft_voters_gone", "Number of voters that are not responding to the leader.", float64(len(st.VotersGone)))
	s.gauge("supd_raft_voters_spare", "Number of additional voters that can fail without losing quorum.", float64(st.CanLose))
	s.addresses(st.Addresses)
	for _, n := range st.Nodes {
		for _, state := range nodeStates {
			s.with("node", n.Metadata.Name).with("state", state).gauge("supd_node_state",
				"1 for the node's current state, 0 for the other states.", oneIf(n.Status.State == state))
		}
		s.with("node", n.Metadata.Name).gauge("supd_node_shut_down",
			"1 if the node has announced the shutdown of its host, and has not returned yet.", oneIf(rd.View.ShutsDown(n.Metadata.Name)))
	}
}

// addresses sends how full the address pool is, if the cluster has a pool or a loopback plan.
func (s sink) addresses(use spec.AddressUse) {
	if use.Size == 0 {
		return
	}
	s.gauge("supd_addresses",
		"Total number of member addresses in the address pool, or in the cluster's loopback range if there is no pool.", float64(use.Size))
	held := map[string]int{}
	for _, h := range use.Holders {
		held[h.Namespace] += h.Held
	}
	s.by("supd_addresses_held", "namespace", "Number of addresses held by the namespace, including those of scaled-down and deleted sets.", held)
}

// counts sends the cluster-wide totals.
func (s sink) counts(rd explain.Reading) {
	v, k := rd.View, rd.Known
	s.gauge("supd_cluster_frozen", "1 if an operator has frozen the cluster.", oneIf(rd.View.Cluster.Frozen != nil))
	s.gauge("supd_raft_voters", "Number of voters in the cluster.", float64(len(rd.Report.Voters)))

	members := zeros(spec.MemberPending, spec.MemberStarting, spec.MemberRunning, spec.MemberStopping,
		spec.MemberStopped, spec.MemberFailed, spec.MemberLost, spec.MemberUnknown)
	unhealthy, restarts := 0, 0
	for m := range v.Members("") {
		phase, healthy := explain.MemberPhase(v, m, k)
		members[phase]++
		restarts += m.Seen.Restarts
		if !healthy {
			unhealthy++
		}
	}

	nodes := zeros(nodeStates...)
	for n := range v.Nodes() {
		nodes[explain.NodeState(n, k)]++
	}

	volumes := zeros(spec.VolumePending, spec.VolumeBound, spec.VolumeRetained, spec.VolumeReleasing,
		spec.VolumeAbandoned, spec.VolumeFound, spec.VolumeCopying, spec.VolumeSnapshot)
	for vol := range v.Volumes("") {
		volumes[vol.Phase]++
	}

	sets := 0
	for range v.Sets("") {
		sets++
	}

	s.gauge("supd_statefulsets", "Number of sets.", float64(sets))
	s.by("supd_members", "phase", "Number of members by phase.", members)
	s.gauge("supd_members_unhealthy", "Number of unhealthy members.", float64(unhealthy))
	s.gauge("supd_member_restarts", "Number of in-place restarts of all members in their current epochs.", float64(restarts))
	s.by("supd_nodes", "state", "Number of nodes by state.", nodes)
	s.by("supd_volumes", "phase", "Number of volumes by phase.", volumes)
	s.gauge("supd_epoch", "Highest epoch assigned to any member.", float64(v.Cluster.Epoch))
}

// by sends one gauge for each value of a label.
func (s sink) by(name, label, help string, counts map[string]int) {
	for value, n := range counts {
		s.with(label, value).gauge(name, help, float64(n))
	}
}

func zeros(names ...string) map[string]int {
	out := make(map[string]int, len(names))
	for _, n := range names {
		out[n] = 0
	}
	return out
}
