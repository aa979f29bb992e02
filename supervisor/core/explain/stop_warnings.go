package explain

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// StopWarnings says why a set may not come through the stop of one member. It is for every command that can cause one.
func StopWarnings(v *state.View, s *state.Set) []string {
	if s == nil || s.Deleting {
		return nil
	}

	warnings := leaverWarnings(v, s)
	hasOldPassword := func(m *state.Member) bool { return v.HasOldReplicationPassword(m, m.Seen.StaleSecrets) }
	if s.Spec.Failover != nil && slices.ContainsFunc(v.SetMembers(s.Meta.Namespace, s.Meta.Name), hasOldPassword) {
		warnings = append(warnings, NewReplicationPassword(s))
	}
	return warnings
}

// NewReplicationPassword explains how a running set gets another replication password.
func NewReplicationPassword(s *state.Set) string {
	return "a member of " + s.Meta.Name + " that starts with a new replication password cannot replicate with the others. " +
		"To give it to all members together, with a short outage, run: " + stopAndStart(s)
}

// stopAndStart is one command, because remedies are sorted by their risk, which would put the start first.
func stopAndStart(s *state.Set) string {
	ns, name := s.Meta.Namespace, s.Meta.Name
	return spec.WithNamespace("supctl stop "+name, ns) + " && " + spec.WithNamespace("supctl start "+name, ns)
}
