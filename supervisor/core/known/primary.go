package known

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// PrimaryInDoubt reports whether the primary that v names for a set with failover may have been killed or replaced
// without this node's knowledge. That requires a View that is out of date. A loss of quorum or of supd alone is no reason
// for doubt, because the database keeps serving. reaches reports whether the host of another node responds.
func (f Facts) PrimaryInDoubt(v *state.View, s *state.Set, reaches func(node string) bool) bool {
	if f.View() == nil {
		return false
	}
	logged := v.PrimaryOf(s)
	if logged == nil {
		return true // the rest of the cluster may have finished the election
	}
	if logged.Node == f.Self {
		primary, _ := f.Member(v, logged)
		return !mayRun(primary.Seen) || hasLostReplicas(primary.Report())
	}

	r := state.ReplicationOf(s)
	var otherHosts []string
	for _, logged := range v.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		replica, unconfirmed := f.Member(v, logged)
		switch {
		case !v.IsReplica(s, replica.Ordinal):
		case unconfirmed != nil:
			otherHosts = append(otherHosts, replica.Node)
		case r.Streams(replica):
			return false
		}
	}

	// An election needs every replica, and a primary is killed only after it has lost all of them.
	if !reaches(logged.Node) {
		return true
	}
	return r.Protection != state.Async && !slices.ContainsFunc(otherHosts, reaches)
}

// mayRun reports whether a member's process can be serving.
func mayRun(seen state.Observation) bool {
	ended := seen.Phase == spec.MemberStopping || seen.Phase == spec.MemberStopped || seen.Phase == spec.MemberFailed
	return !ended && seen.Reason != spec.ReasonIsolated && seen.Reason != spec.ReasonHostRebooted
}

// hasLostReplicas reports whether a primary's commits are waiting, because no replica streams from it. The replicas may be
// electing its successor.
func hasLostReplicas(report state.ReplicationReport) bool {
	observed := report.HasStatus && !report.Status.Unobserved()
	return observed && report.Done.Sync && report.Status.Replicas == 0
}
