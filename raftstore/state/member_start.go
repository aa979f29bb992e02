package state

import (
	"time"

	"supd/supervisor/spec"
)

// assignment returns the member that a planned command acts on. It returns a Stale error if the member's epoch or generation is
// not the one that the planner saw. The member has then been started, stopped or reassigned meanwhile, so the planner must decide
// again.
func (t *tx) assignment(ns, set string, ordinal int, epoch, generation uint64) (*Member, *spec.Error) {
	m := t.Member(ns, set, ordinal)
	if m == nil {
		return nil, stale("member %s no longer exists", spec.MemberName(set, ordinal))
	}
	if m.Epoch != epoch || m.Generation != generation {
		return nil, stale("member %s was modified concurrently (current epoch %d, expected %d)", m.Name(), m.Epoch, epoch)
	}
	return m, nil
}

// MayStart reports whether the member may get a new epoch without running twice: it has never started, or its node has reported
// the end of its present epoch. A member that is being stopped for its removal may not start.
func (m *Member) MayStart() bool {
	switch m.Desired {
	case DesiredReserved, DesiredStop:
		return m.Down()
	case DesiredRun:
		// The member has stopped without a request, for example because its host went down.
		return m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberStopped
	case DesiredGone:
	}
	return false
}

// StartMember gives a member a new epoch and a revision, and lets its node start
// it. Refused unless the member is known not to run. Planned.
type StartMember struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	Ordinal      int    `json:"ordinal"`
	Revision     string `json:"revision"`
	Bootstrap    bool   `json:"bootstrap,omitempty"`
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"` // the member's
	// IfSet is the generation of the set whose new revision the start tries. 0 skips the check.
	IfSet uint64 `json:"ifSet,omitempty"`
	// Fence means that the set requires fencing, and the node's agent promises (Node.Fences) to run this epoch only
	// under the lease.
	Fence bool `json:"fence,omitempty"`
	// Ports, if any, replace the member's ports, because the revision has different ones.
	Ports map[string]int `json:"ports,omitempty"`
	// IP, if set, replaces the member's address, because its node's address has changed.
	IP string `json:"ip,omitempty"`
	// StopPending allows the start while the set's stop is pending (see View.StopPending).
	StopPending bool `json:"stopPending,omitempty"`
}

func (c *StartMember) traits() Traits {
	return Traits{Kind: "StartMember", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will be started"}
}

func (c *StartMember) apply(t *tx) *spec.Error { return t.newEpoch(c, false) }

// newEpoch gives a member a new epoch, which allows its node to start it. If held is set, the node only reports the member's
// position.
//
// Every start passes through here, so this is where Apply ensures that a member never runs twice: the previous epoch must have
// ended. The plan may be out of date, so newEpoch also refuses the start if a user, a drain, a move or a shutdown now keeps the
// member stopped, or if the member lacks a volume that it needs.
func (t *tx) newEpoch(c *StartMember, held bool) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}

	s := t.Set(c.Namespace, c.Set)
	n := t.Node(old.Node)

	// A surplus member that has run may start again, because its removal requires it to be healthy.
	isSurplusReservation := s != nil && !s.Wants(c.Ordinal) && old.Epoch == 0
	switch {
	case s == nil || s.Deleting || isSurplusReservation:
		return stale("member %s is no longer part of its set", old.Name())
	case c.IfSet != 0 && c.IfSet != s.Meta.Generation: // the revision may have been withdrawn
		return stale("statefulset %s was modified concurrently", c.Set)
	case t.Cluster.Stopping:
		return stale("the cluster is shutting down")
	case old.Stopped != nil || t.stopForbidsStart(s, c.StopPending):
		return stale("member %s was stopped by a user and must stay stopped", old.Name())
	case t.Revision(c.Namespace, c.Set, c.Revision) == nil:
		return stale("revision %s no longer exists", c.Revision)
	case n == nil || n.State != spec.NodeReady:
		return stale("node %s is not ready", old.Node)
	case t.DrainStops(old):
		return stale("node %s is being drained", old.Node)
	case old.StoppedForMove():
		return stale("member %s must stay stopped until its move has ended", old.Name())
	case !old.MayStart():
		return refuse(spec.ReasonStillRunning, "member %s may still be running with epoch %d", old.Name(), old.Epoch)
	case t.unbound(s, old, c.Revision) != nil:
		return t.unbound(s, old, c.Revision)
	case s.Wants(c.Ordinal) && t.DataLeftOut(s) != "":
		return refuse(spec.ReasonSecondCluster, "member %s cannot start: %s", old.Name(), t.DataLeftOut(s))
	case t.AbandonedVolume(s, old) != "":
		return refuse(spec.ReasonVolumeMissing, "member %s cannot start until its abandoned volume %s has been replaced",
			old.Name(), t.AbandonedVolume(s, old))
	}
	if c.Fence && (s.Spec.OnNodeLoss != spec.Fence || !n.Fences) {
		return stale("member %s no longer requires fencing, or its node no longer supports fencing", old.Name())
	}

	// The new revision may have other ports, and the node's address may have changed.
	m := *old
	if len(c.Ports) > 0 {
		m.Ports = c.Ports
	}
	if c.IP != "" {
		if err := t.checkNewAddress(s, old, c); err != nil {
			return err
		}
		m.IP = c.IP
	}
	if len(c.Ports) > 0 || m.IP != old.IP {
		if err := t.checkPorts(c.Namespace, c.Set, Slot{Ordinal: c.Ordinal, IP: m.IP, Ports: m.Ports}); err != nil {
			return err
		}
		t.keepIdentity(&m)
	}

	// A member must join the application's existing cluster if it has never run there, has lost its data, or did not finish
	// joining. A returning member is still in the application's list.
	if s.Formed && !t.IsReturning(old) {
		m.Joining = m.Epoch == 0 || m.Fresh || t.StillJoins(old, c.Revision)
	} else {
		m.Joining = false
	}
	m.Fence = c.Fence
	m.Fresh = false
	m.Held = held
	m.Probes = 0
	m.Trying = false
	m.setReload(nil)
	m.Isolated = t.isolates(s)
	m.Promoted = false
	if spec.OtherProbes(c.Revision) && c.Revision != s.Current { // a restart does not skip the trial of new probes
		m.Probes, m.Trying = t.Index, true
	}
	ranOnVolumes := old.WasAvailable && !old.Fresh && t.HasVolumes(s, m.Ordinal)
	if ranOnVolumes && t.Supports(Reforming) { // a node without this feature leaves the field unchanged
		m.VolumesState = VolumesReturned
	}

	t.Cluster.Epoch++
	m.Epoch = t.Cluster.Epoch
	m.Revision = c.Revision
	m.Desired = DesiredRun
	m.Why = ""
	m.Bootstrap = c.Bootstrap
	m.Seen = Observation{}
	m.WasAvailable = false
	m.ReadySince = time.Time{}
	m.Generation = t.Index
	if m.UnreadySince.IsZero() {
		m.UnreadySince = t.now
	}

	t.saveMember(&m)
	t.holdVolumes(s, &m, m.Revision)
	if !t.StillJoins(&m, m.Revision) { // otherwise noteJoined does this
		t.endReturn(s, m.Ordinal)
	}
	t.leaveReplication(s, &m)
	t.replaceLeaver(t.Set(c.Namespace, c.Set), m.Ordinal)
	t.holdBackupsAfterLoss(t.Set(c.Namespace, c.Set), old)
	t.cancelAdoption(&m, "the member was started again before its node reported the stop")

	if m.IP != old.IP {
		t.event(c.Namespace, "member/"+m.Name(), "AddressChanged", "address changed from %s to %s on node %s", old.IP, m.IP, m.Node)
	}
	facts := EventFacts{Node: m.Node, Epoch: m.Epoch, Revision: m.Revision}
	if held {
		t.event(c.Namespace, "member/"+m.Name(), spec.ReasonHeld,
			"checking data position on node %s with epoch %d, revision %s, because all members of the set are down",
			m.Node, m.Epoch, m.Revision).Facts = facts
		return nil
	}
	t.event(c.Namespace, "member/"+m.Name(), "Start", "starting on node %s with epoch %d, revision %s",
		m.Node, m.Epoch, m.Revision).Facts = facts
	return nil
}
