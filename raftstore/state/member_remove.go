package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

// markGone asks a member to stop for its removal. A removal can lose data, so in a scale-down it must be this member's turn, all
// members must be healthy or accepted as lost, and the member's onLeave hook must have succeeded. The deletion of a whole set
// skips these checks.
func (t *tx) markGone(s *Set, m *Member, c *StopMember) *spec.Error {
	// A member that the set wants again is removed only if its onLeave hook has succeeded, which shows that its data is no longer
	// needed.
	if s.Wants(m.Ordinal) && !m.RanOnLeave() {
		return stale("member %s is still part of its set", m.Name())
	}
	if m.Desired == DesiredGone {
		return nil
	}

	if !s.Deleting {
		if err := t.checkRemoval(s, m, c.Silent, c.Unplaced); err != nil {
			return err
		}
		if t.OwesLeave(s, m) {
			return refuse("OnLeave", "the onLeave hook of member %s has not succeeded yet", m.Name())
		}
	}

	t.requestStop(m, DesiredGone, c.Why)
	return nil
}

// checkRemoval refuses to remove m, or to run its onLeave hook, before its turn or while any member is unhealthy. Apply checks
// this for each member, because another member may have failed since the scale-down was accepted.
//
// Members that are accepted as lost, or are named in leaving, need not be healthy. silent and unplaced are as in StopMember.
func (t *tx) checkRemoval(s *Set, m *Member, silent []string, unplaced bool, leaving ...string) *spec.Error {
	if s.Departure(m).Stays() {
		return stale("member %s is still part of its set", m.Name())
	}

	// Members are removed one at a time, from the highest ordinal down.
	for _, other := range t.aheadOf(s, m) {
		beingRemoved := other.Desired == DesiredGone
		if beingRemoved && !t.acceptedLost(s, other) {
			return refuse("OneAtATime", "member %s is still being removed", other.Name())
		}
		awaitsRemoval := !beingRemoved && !s.Wants(other.Ordinal)
		if awaitsRemoval && other.Ordinal > m.Ordinal {
			return refuse("HighestFirst", "member %s must be removed before %s", other.Name(), m.Name())
		}
	}

	// An unhealthy member may need data that only m has, so all members must be healthy, except for the accepted ones.
	accepted := append(stillAccepted(t, s, s.AcceptLost, unplaced), leaving...)
	// This member must finish leaving even after a scale-up. New members may be waiting for its ordinal to join again before they
	// start, so they must not block its removal.
	if m.RanOnLeave() || s.wasEndedByHook(m) {
		for _, other := range t.SetMembers(m.Namespace, m.Set) {
			if other.Epoch == 0 {
				accepted = append(accepted, other.Name())
			}
		}
	}
	return t.checkScaleDown(s, s.Replicas(), accepted, silent, "cannot remove member "+m.Name()+" from")
}

// stillAccepted returns those of the names, which a user has accepted as lost, that still belong to members. The list outlives
// the members that a scale-down has removed, and checkScaleDown would reject their names. With unplaced, it also returns the
// names of desired ordinals that have no node yet.
func stillAccepted(t *tx, s *Set, names []string, unplaced bool) (out []string) {
	for _, a := range names {
		_, ordinal, ok := spec.SplitMember(a)
		isDesired := ok && s.Wants(ordinal)
		if t.MemberNamed(s.Meta.Namespace, a) != nil || (unplaced && isDesired) {
			out = append(out, a)
		}
	}
	return out
}

// acceptedLost reports whether a user has accepted m as lost, and its node is Lost or forgotten. That node may never confirm the
// member's stop, so the next removal does not wait for it.
func (t *tx) acceptedLost(s *Set, m *Member) bool {
	n := t.Node(m.Node)
	return slices.Contains(s.AcceptLost, m.Name()) && (n == nil || n.State == spec.NodeLost)
}

// KeepMember cancels an unfinished removal, because the set was scaled up again. Planned.
type KeepMember struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	Ordinal      int    `json:"ordinal"`
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"`
}

func (c *KeepMember) traits() Traits {
	return Traits{Kind: "KeepMember", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will have its removal cancelled"}
}

// apply cancels the removal of a member that was asked to stop for it, because the set wants its ordinal again. That is no longer
// possible once its onLeave hook has succeeded. The application has then dropped the member, which must be removed and join
// again.
func (c *KeepMember) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}

	s := t.Set(c.Namespace, c.Set)
	inSet := s != nil && !s.Deleting && s.Wants(c.Ordinal)
	if !inSet || old.Desired != DesiredGone || old.RanOnLeave() {
		return stale("the removal of member %s can no longer be cancelled", old.Name())
	}

	t.cancelRemoval(old)
	t.event(c.Namespace, "member/"+old.Name(), "Kept", "removal cancelled because the set was scaled up again")
	return nil
}

// cancelRemoval turns the stop for a member's removal into an ordinary stop. The node may already be stopping the member, so the
// member cannot simply continue, and the planner starts it again afterward. A member that has never started becomes a reservation
// again.
func (t *tx) cancelRemoval(old *Member) {
	m := *old
	m.Desired = DesiredStop
	m.Why = WhyKept
	m.Generation = t.Index
	if m.Epoch == 0 {
		m.Desired, m.Why = DesiredReserved, ""
	}
	t.saveMember(&m)
}

// DropMember removes the record of a member that has stopped. Its volumes are retained or released, according to the
// retention policy. Planned.
type DropMember struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	Ordinal      int    `json:"ordinal"`
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"`
	// ReleaseAt is when the volumes leave the trash, if the retention policy deletes them. A scale-up does
	// not wait for that (Reserve.Aside).
	ReleaseAt time.Time `json:"releaseAt"`
	// StillFenced is as in TakeOver.
	StillFenced bool `json:"stillFenced,omitempty"`
	// KeepStop moves the member's own stop to Set.MemberStops, unless a scale-down removes the member.
	KeepStop bool `json:"keepStop,omitempty"`
	// MayReturn marks the volumes of a member that is removed with its set, so that it starts as after a stop if the set is undeleted.
	MayReturn bool `json:"mayReturn,omitempty"`
}

func (c *DropMember) traits() Traits {
	return Traits{Kind: "DropMember", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will be removed"}
}

// apply is the last step of a removal: it deletes the member's record, and retains or releases its volumes. The member must be
// known not to run, because without the record, its ordinal could be started a second time. The last primary of a set with
// failover keeps its record until a successor has been promoted, because it may have the newest data.
func (c *DropMember) apply(t *tx) *spec.Error {
	m, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}

	// The member must be known not to run: its node has reported the stop, or its epoch is over (see View.Over).
	s := t.Set(c.Namespace, c.Set)
	if m.Desired != DesiredGone || (!m.Down() && !t.over(s, m, c.StillFenced)) {
		return refuse(spec.ReasonStillRunning, "member %s has not been stopped for removal yet", m.Name())
	}
	if s == nil {
		return stale("statefulset %s no longer exists", c.Set)
	}
	if c.MayReturn && !s.Deleting { // the member would count as scaled down, although the set wants it again
		return stale("the deletion of statefulset %s has been cancelled", c.Set)
	}
	if t.AwaitsSuccessor(s, m) {
		return refuse(spec.ReasonNoPrimary, "member %s cannot be removed until another member has been promoted", m.Name())
	}

	// A member that an undelete could bring back stays in the application's list, so it is not a leaver.
	mayReturn := c.MayReturn && t.mayReturn(s, m)
	if !mayReturn {
		t.markLastMember(s, m)
		t.noteGone(s, m)
	}
	t.retainVolumes(s, m, t.Cluster.Step.postponeSkipped(c.ReleaseAt), mayReturn)
	if c.KeepStop {
		t.keepStop(m)
	}
	t.removeMember(m)
	t.event(c.Namespace, "member/"+m.Name(), "Removed", "member removed. %s", describeRetention(s))
	return nil
}

func describeRetention(s *Set) string {
	switch {
	case len(s.Spec.Volumes) == 0:
		return "It had no volumes"
	case s.DeletesVolumes():
		return "Its volumes are moved to the trash, as the retention policy specifies"
	}
	return "Its volumes are retained, as the retention policy specifies"
}

// DeletesVolumes reports whether the retention policy deletes the volumes of members that are removed now, because the
// set is being deleted or scaled down.
func (s *Set) DeletesVolumes() bool {
	if s.Deleting {
		return s.Spec.VolumeRetention.WhenDeleted == spec.Delete
	}
	return s.Spec.VolumeRetention.WhenScaled == spec.Delete
}

// retainVolumes handles the volumes of a member that is being removed. They are retained, unless the set's retention policy
// deletes them, in which case they stay in the trash until releaseAt. The policy covers only volumes that are still in the
// definition.
//
// mayReturn means that the member is removed with its set. Its volumes then get the flag Restored, so that the member starts as
// after a stop if the set is undeleted.
func (t *tx) retainVolumes(s *Set, m *Member, releaseAt time.Time, mayReturn bool) {
	for _, old := range t.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if !old.inUse() {
			continue
		}

		v, phase := t.revise(old), spec.VolumeRetained
		v.Restored = mayReturn && v.Made && hasVolume(s.Spec.Volumes, v.Template)
		if s.DeletesVolumes() && hasVolume(s.Spec.Volumes, v.Template) {
			phase = spec.VolumeReleasing
			v.ReleaseAt = releaseAt
			if t.Node(v.Node) == nil {
				t.dropVolume(v, "volume released and its record removed. Its directory will not be deleted, because node "+v.Node+" was forgotten")
				continue
			}
		}

		t.moveVolume(v, phase)
		if !v.InTrash() {
			t.event(v.Namespace, "volume/"+v.Name(), v.Phase, "member %s was removed. Its volume on node %s is now %s", m.Name(), v.Node, v.Phase)
			continue
		}
		t.event(v.Namespace, "volume/"+v.Name(), v.Phase,
			"member %s was removed. Under the retention policy, its directory on node %s is moved to the trash "+
				"and will be deleted after %s. To restore it, run: supctl volume undo-release %s",
			m.Name(), v.Node, v.ReleaseAt.UTC().Format(timeForm), v.Name())
		// The released volume no longer needs its name, so an older volume that was brought back from the trash can have it.
		t.restoreClaimName(v.Namespace, v.ClaimName())
	}
}
