package reconcile

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Fresh describes what the agent may currently do based on a View.
type Fresh struct {
	// Caught: the View has caught up with the leader once in this run.
	Caught bool
	// Start: members may be started.
	Start bool
	// Fence: fenced members may be started too, because the keeper has the lease.
	Fence bool
	// Forgotten: the cluster has forgotten this node. All its members must stop, and none starts until it is unforgotten.
	Forgotten bool
}

// MayStart reports whether the member's processes may be started now.
func (f Fresh) MayStart(p Part) bool { return f.Start && (f.Fence || !p.Fenced()) }

// Fenced reports whether the member is stopped when the node's lease expires: the set requires it, or the epoch was
// promised or reported as fenced. It stays true for the whole epoch. Otherwise a report in flight could claim a fence
// that no longer exists.
func (p Part) Fenced() bool {
	m := p.Member
	required := p.Set != nil && p.Set.Spec.OnNodeLoss == spec.Fence
	promised := m != nil && m.Fence
	reported := m != nil && m.Seen.Epoch == m.Epoch && m.Seen.Fenced
	return required || promised || reported || p.Bound
}

// HasFence reports whether the keeper has a fenced process of the member's epoch.
func HasFence(m *state.Member, records []keeper.Status) bool {
	return m != nil && slices.ContainsFunc(records, func(s keeper.Status) bool { return s.Epoch == m.Epoch && s.Fence })
}

// allFenced reports whether all processes of the epoch stop when the lease expires. The keeper's records decide, and
// later processes are started the same way. Before the first start, the promise in m.Fence decides.
func allFenced(m *state.Member, records []keeper.Status) bool {
	return !slices.ContainsFunc(records, func(s keeper.Status) bool { return !s.Fence }) && (len(records) > 0 || m.Fence)
}

// HasStale reports whether a process is running here that may be running elsewhere by now, because
//   - its member is gone or placed on another node,
//   - its epoch is lower than the member's, or
//   - the cluster declared its epoch stopped.
func HasStale(m *state.Member, node string, records []keeper.Status) bool {
	return slices.ContainsFunc(records, func(s keeper.Status) bool {
		switch {
		case s.Gone():
			return false
		case m == nil || m.Node != node || s.Epoch < m.Epoch:
			return true
		}
		return s.Epoch == m.Epoch && m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberStopped
	})
}

// Orphan returns the epoch running here if it comes from a lost part of the log and may still be adopted, or else 0. m
// is the member in the log, on any node.
func Orphan(c *state.Cluster, m *state.Member, records []keeper.Status, disowned uint64) uint64 {
	top := uint64(0)
	for _, s := range records {
		if !s.Gone() {
			top = max(top, s.Epoch)
		}
	}

	if c == nil || !c.LostEpoch(top) {
		return 0
	}
	rejected := top <= disowned
	superseded := m != nil && top <= m.Epoch
	if rejected || superseded {
		return 0
	}
	return top
}
