package ideal

import (
	"math"
	"strconv"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Replicate returns the next report of a running member of a set with failover, whose commands all succeed and whose
// replicas never lag. It returns false if the log has that report already.
func Replicate(v *state.View, m *state.Member) (state.Observation, bool) {
	s, seen := v.Set(m.Namespace, m.Set), m.Seen
	d, revision := v.DutyOf(s, m), v.Revision(m.Namespace, m.Set, m.Revision)
	if d.Standing == 0 || revision == nil || revision.Template.Replication() == nil || !m.Ready() {
		return seen, false
	}

	report := state.ReplicationReport{Surveyed: d.Survey, Process: seen.Replication.Process, Done: d.Order}
	seen.Role = ""
	switch d.Standing {
	case state.IsDeposed:
		return state.Observation{Epoch: m.Epoch, Phase: spec.MemberStopped}, true
	case state.AwaitsPrimary, state.HasDiverged:
		report.Process = ""
	case state.MustRejoin:
		report.Rejoined = d.Term
	case state.IsPrimary:
		seen.Role, report.Status.Replicas = spec.RolePrimary, len(s.Replication.Replicas)
	case state.IsListed:
		seen.Role, report.Status.Streaming = spec.RoleReplica, d.Order.Command == spec.CommandFollow
	case state.IsLast:
	}

	if report.Process == "" && d.Standing != state.AwaitsPrimary && d.Standing != state.HasDiverged {
		report.Process = strconv.FormatUint(m.Epoch, 10)
	}
	report.HasStatus = d.Order.Command != ""
	if report.HasStatus {
		report.Status.Position, report.Status.HasPosition = math.MaxInt64, true
	}

	seen.Replication = report
	return seen, report != m.Seen.Replication || seen.Role != m.Seen.Role
}
