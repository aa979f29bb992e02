package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

// assignment returns a member, or a Stale error if its epoch or generation has changed since the command was planned.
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

// MayStart reports whether the member may get a new epoch: it never ran, or its node has reported it stopped (on
// request, or because the host went down).
func (m *Member) MayStart() bool {
	switch m.Desired {
	case DesiredReserved, DesiredStop:
		return m.Down()
	case DesiredRun:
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

// newEpoch gives a member a new epoch, in which its node starts it or, if held, only reports its position.
func (t *tx) newEpoch(c *StartMember, held bool) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}
	s := t.Set(c.Namespace, c.Set)
	n := t.Node(old.Node)
	switch {
	case s == nil || s.Deleting || (!s.Wants(c.Ordinal) && old.Epoch == 0):
		return stale("member %s is no longer part of its set", old.Name())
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
	case t.AbandonedVolume(s, old) != "":
		return refuse(spec.ReasonVolumeMissing, "member %s cannot start until its abandoned volume %s has been replaced", old.Name(), t.AbandonedVolume(s, old))
	}
	if c.Fence && (s.Spec.OnNodeLoss != spec.Fence || !n.Fences) {
		return stale("member %s no longer requires fencing, or its node no longer supports fencing", old.Name())
	}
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
	t.Cluster.Epoch++
	m.Joining = s.Formed && !t.ReturnsFromSnapshot(old) && (m.Epoch == 0 || m.Fresh || t.stillJoins(old, c.Revision))
	m.Fence, m.Fresh, m.Held, m.Probes, m.Trying = c.Fence, false, held, 0, false
	m.Isolated, m.Promoted = t.isolates(s), false
	if spec.OtherProbes(c.Revision) && c.Revision != s.Current { // a restart does not skip the trial of new probes
		m.Probes, m.Trying = t.Index, true
	}
	if old.WasAvailable && !old.Fresh && t.HasVolumes(s, m.Ordinal) && t.Supports(Reforming) { // older nodes leave it unchanged
		m.VolumesState = "returned"
	}
	m.Epoch, m.Revision, m.Desired, m.Why, m.Bootstrap = t.Cluster.Epoch, c.Revision, DesiredRun, "", c.Bootstrap
	m.Seen, m.WasAvailable, m.ReadySince = Observation{}, false, time.Time{}
	m.Generation = t.Index
	if m.UnreadySince.IsZero() {
		m.UnreadySince = t.now
	}
	t.saveMember(&m)
	t.holdVolumes(s, &m, m.Revision)
	t.leaveReplication(s, &m)
	t.cancelAdoption(&m, "the member was started again before its node reported the stop")
	if m.IP != old.IP {
		t.event(c.Namespace, "member/"+m.Name(), "AddressChanged", "address changed from %s to %s on node %s", old.IP, m.IP, m.Node)
	}
	facts := EventFacts{Node: m.Node, Epoch: m.Epoch, Revision: m.Revision}
	if held {
		t.event(c.Namespace, "member/"+m.Name(), spec.ReasonHeld, "checking data position on node %s with epoch %d, revision %s, because all members of the set are down",
			m.Node, m.Epoch, m.Revision).Facts = facts
		return nil
	}
	t.event(c.Namespace, "member/"+m.Name(), "Start", "starting on node %s with epoch %d, revision %s", m.Node, m.Epoch, m.Revision).Facts = facts
	return nil
}

// StopReason says why a member is stopped. The values are stored in the log and shown to users.
type StopReason string

// Reasons that the planner gives in a StopMember.
const (
	WhyRollout    StopReason = "Rollout"    // the member runs an old revision
	WhyRestart    StopReason = "Restart"    // a user asked for a restart
	WhyDrain      StopReason = "Drain"      // the member's node is being drained; the command must have a Budget
	WhyMove       StopReason = "Move"       // the member is being moved or rebuilt
	WhyScaleDown  StopReason = "ScaleDown"  // the set no longer needs the member
	WhySetDeleted StopReason = "SetDeleted" // the set is being deleted
	WhyRequested  StopReason = "Requested"  // a user stopped the member or its set with SetStopped
	WhyShutdown   StopReason = "Shutdown"   // the whole cluster is being shut down
	WhySwitchover StopReason = "Switchover" // a user asked for another primary
	WhyRejoin     StopReason = "Rejoin"     // the member cannot replicate until it has run rejoin
)

// Reasons that Apply gives when another command stops a member.
const (
	WhyDeleted         StopReason = "Deleted"       // a user deleted the member to have it recreated
	WhyKept            StopReason = "Kept"          // the member's removal was cancelled while it was stopping
	WhyVolumeAdopted   StopReason = "VolumeAdopted" // the member gets another directory
	WhyVolumeAbandoned StopReason = Abandoned       // a user abandoned one of the member's volumes
)

// OnlyUnready is a StopMember.Budget that allows the stop only if the member is not ready.
const OnlyUnready = -1

// StopMember asks a member's node to stop it. Gone means that its record is removed afterwards, which is refused unless
// the whole set is healthy (or accepted as lost, or being deleted). Planned.
type StopMember struct {
	Namespace    string     `json:"namespace"`
	Set          string     `json:"set"`
	Ordinal      int        `json:"ordinal"`
	Gone         bool       `json:"gone,omitempty"`
	Why          StopReason `json:"why"`
	IfEpoch      uint64     `json:"ifEpoch"`
	IfGeneration uint64     `json:"ifGeneration"`
	// Budget bounds voluntary downtime. The stop of a ready member is refused if this many other members, or more, have
	// been started and are not healthy. 0 skips the check. A member that is not ready may always be stopped.
	Budget int `json:"budget,omitempty"`
	// Silent as in PutSet, for Gone.
	Silent []string `json:"silent,omitempty"`
	// Unplaced, with Gone, extends Set.AcceptLost to desired ordinals that are not assigned to a node.
	Unplaced bool `json:"unplaced,omitempty"`
	// IfSet is the set's generation that budget and reason come from. 0 skips the check.
	IfSet uint64 `json:"ifSet,omitempty"`
	// IfMayStop refuses the stop of a ready member unless its last mayStop answer in the log is yes. The leader has
	// also asked the member just before.
	IfMayStop bool `json:"ifMayStop,omitempty"`
	// Flapping skips the budget, because the member's programs keep dying and the set cannot rely on it. The stop is
	// refused if the member has become steady.
	Flapping bool `json:"shaky,omitempty"`
	// StopPending, with WhyRequested, carries out the member's own stop and leaves the stop of its set pending.
	StopPending bool `json:"stopPending,omitempty"`
}

func (c *StopMember) traits() Traits {
	return Traits{
		Kind: "StopMember", WhenFrozen: refusedIf(c.Why != WhyShutdown), Scope: WithinSets,
		Ordinal: &c.Ordinal, Step: "will be stopped (" + string(c.Why) + ")",
	}
}

func (c *StopMember) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}
	s := t.Set(c.Namespace, c.Set)
	if s == nil {
		return stale("statefulset %s no longer exists", c.Set)
	}
	if c.IfSet != 0 && c.IfSet != s.Meta.Generation {
		return stale("statefulset %s was modified concurrently", c.Set)
	}
	if c.IfMayStop && old.Ready() && !old.MayStop() {
		return stale("the mayStop probe of member %s has not allowed the stop", old.Name())
	}
	if c.Gone {
		return t.markGone(s, old, c)
	}
	switch {
	case old.Desired != DesiredRun:
		return stale("member %s is not supposed to be running", old.Name())
	case c.Why == WhyShutdown && !t.Cluster.Stopping:
		return stale("the cluster is no longer shutting down")
	case c.Why == WhyShutdown:
	case c.Why == WhyRequested:
		return t.stopRequested(s, old, c)
	case c.Why == WhyDrain:
		if err := t.checkDrain(old, c.Budget); err != nil {
			return err
		}
	case c.Why == WhyMove:
	case c.Why == WhySwitchover && s.IsPrimary(old):
	case c.Why == WhyRejoin && s.Spec.Failover != nil && !s.IsPrimary(old):
	case !s.NeedsRestart(old):
		return stale("member %s no longer needs a restart", old.Name())
	}
	if c.Flapping && !old.Flapping() {
		return stale("member %s is no longer crashing", old.Name())
	}
	if !c.Flapping {
		if err := t.checkBudget(s, old, c.Budget); err != nil {
			return err
		}
	}
	if c.Why == WhyMove {
		return t.stopForMove(old)
	}
	t.requestStop(old, DesiredStop, c.Why)
	return nil
}

// checkBudget refuses a stop that would leave more than budget members unavailable. Apply checks this itself, so that
// the plans of two leaders, or a plan and a later crash, cannot exceed the budget together.
func (t *tx) checkBudget(s *Set, m *Member, budget int) *spec.Error {
	if budget == 0 || !m.Ready() {
		return nil
	}
	if budget == OnlyUnready {
		return stale("member %s has become ready", m.Name())
	}
	down, suspects := 1, t.suspects(s)
	if len(suspects) < budget {
		return nil
	}
	for _, other := range suspects {
		if other.Ordinal == m.Ordinal || other.Epoch == 0 {
			continue
		}
		if s.Wants(other.Ordinal) {
			if ok, _, _ := t.Healthy(other); !ok {
				down++
			}
			continue
		}
		n := t.Node(other.Node)
		if other.Desired == DesiredGone && !other.Down() && n != nil && n.State == spec.NodeReady {
			down++ // it is being removed: one budget for all voluntary downtime
		}
	}
	if down > budget {
		return refuse(spec.ReasonBudget, "stopping %s would leave %d members of %s unavailable, but maxUnavailable is %d", m.Name(), down, m.Set, budget)
	}
	return nil
}

func (t *tx) requestStop(old *Member, desired Desired, why StopReason) {
	m := *old
	if m.Ready() {
		m.UnreadySince = t.now
	}
	m.Desired, m.Why, m.Generation = desired, why, t.Index
	t.saveMember(&m)
	t.event(m.Namespace, "member/"+m.Name(), "Stop", "stop requested (%s)", why).Facts = EventFacts{State: spec.MemberStopping, Cause: string(why)}
}

// markGone marks the highest unwanted member for removal. Unless the set is being deleted, every member must be healthy
// or accepted as lost, this one too.
func (t *tx) markGone(s *Set, m *Member, c *StopMember) *spec.Error {
	if s.Wants(m.Ordinal) && !m.Left() {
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

// checkRemoval refuses to remove m, or to run its onLeave hook, before its turn or while any member is unhealthy.
// Members that are accepted as lost or named in leaving need not be healthy.
func (t *tx) checkRemoval(s *Set, m *Member, silent []string, unplaced bool, leaving ...string) *spec.Error {
	if s.Wants(m.Ordinal) && !m.Left() {
		return stale("member %s is still part of its set", m.Name())
	}
	for _, other := range t.aheadOf(s, m) {
		if other.Desired == DesiredGone && !t.acceptedLost(s, other) {
			return refuse("OneAtATime", "member %s is still being removed", other.Name())
		}
		if other.Ordinal > m.Ordinal && other.Desired != DesiredGone && !s.Wants(other.Ordinal) {
			return refuse("HighestFirst", "member %s must be removed before %s", other.Name(), m.Name())
		}
	}
	accepted := append(stillAccepted(t, s, s.AcceptLost, unplaced), leaving...)
	if m.Left() { // members that never ran may be waiting for its return
		for _, other := range t.SetMembers(m.Namespace, m.Set) {
			if other.Epoch == 0 {
				accepted = append(accepted, other.Name())
			}
		}
	}
	return t.checkScaleDown(s, s.Replicas(), accepted, silent, "cannot remove member "+m.Name()+" from")
}

// stillAccepted returns the names that still belong to members. With unplaced it also returns those of desired ordinals
// that are not assigned to a node yet.
func stillAccepted(t *tx, s *Set, names []string, unplaced bool) (out []string) {
	for _, a := range names {
		_, ordinal, ok := spec.SplitMember(a)
		if t.MemberNamed(s.Meta.Namespace, a) != nil || (unplaced && ok && s.Wants(ordinal)) {
			out = append(out, a)
		}
	}
	return out
}

// acceptedLost reports whether m is accepted as lost and its node is Lost or forgotten. Other removals do not wait for
// such a member.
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

func (c *KeepMember) apply(t *tx) *spec.Error {
	old, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}
	s := t.Set(c.Namespace, c.Set)
	if s == nil || s.Deleting || !s.Wants(c.Ordinal) || old.Desired != DesiredGone || old.Left() {
		return stale("the removal of member %s can no longer be cancelled", old.Name())
	}
	t.cancelRemoval(old)
	t.event(c.Namespace, "member/"+old.Name(), "Kept", "removal cancelled because the set was scaled up again")
	return nil
}

// cancelRemoval lets a member that was being removed start again.
func (t *tx) cancelRemoval(old *Member) {
	m := *old
	m.Desired, m.Why, m.Generation = DesiredStop, WhyKept, t.Index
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
}

func (c *DropMember) traits() Traits {
	return Traits{Kind: "DropMember", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Ordinal, Step: "will be removed"}
}

func (c *DropMember) apply(t *tx) *spec.Error {
	m, err := t.assignment(c.Namespace, c.Set, c.Ordinal, c.IfEpoch, c.IfGeneration)
	if err != nil {
		return err
	}
	s := t.Set(c.Namespace, c.Set)
	if m.Desired != DesiredGone || (!m.Down() && !t.over(s, m, c.StillFenced)) {
		return refuse(spec.ReasonStillRunning, "member %s has not been stopped for removal yet", m.Name())
	}
	if s == nil {
		return stale("statefulset %s no longer exists", c.Set)
	}
	if t.AwaitsSuccessor(s, m) {
		return refuse(spec.ReasonNoPrimary, "member %s cannot be removed until another member has been promoted", m.Name())
	}
	t.retainVolumes(s, m, c.ReleaseAt)
	t.noteGone(s, m)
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

// retainVolumes retains the volumes of a removed member, or releases them if the retention policy deletes them.
func (t *tx) retainVolumes(s *Set, m *Member, releaseAt time.Time) {
	for _, old := range t.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if !old.inUse() {
			continue
		}
		v, phase := t.revise(old), spec.VolumeRetained
		v.Restored = false
		if s.DeletesVolumes() && hasVolume(s.Spec.Volumes, v.Template) {
			phase, v.ReleaseAt = spec.VolumeReleasing, releaseAt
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
		t.event(v.Namespace, "volume/"+v.Name(), v.Phase, "member %s was removed. Under the retention policy, its directory on node %s is moved to the trash and will be deleted after %s. To restore it, run: supctl volume undo-release %s",
			m.Name(), v.Node, v.ReleaseAt.UTC().Format(timeForm), v.Name())
		t.restoreClaimName(v.Namespace, v.ClaimName())
	}
}

// DeleteMember stops one member gracefully, without waiting for its turn. It then starts again with the same identity.
type DeleteMember struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinal   int    `json:"ordinal"`
}

func (*DeleteMember) traits() Traits {
	return Traits{Kind: "DeleteMember", WhenFrozen: Refused, Scope: WithinSets}
}

func (c *DeleteMember) apply(t *tx) *spec.Error {
	old := t.Member(c.Namespace, c.Set, c.Ordinal)
	if old == nil {
		return notFound("member", c.Namespace, spec.MemberName(c.Set, c.Ordinal))
	}
	if stop := t.StopOf(old); stop != nil && old.Desired != DesiredRun {
		return refuse(spec.ReasonStoppedByUser, "cannot recreate member %s: %s is %s", old.Name(), stop.Name, stop.Sentence(c.Namespace))
	}
	if old.Desired == DesiredRun {
		t.requestStop(old, DesiredStop, WhyDeleted)
	}
	return nil
}

// keepIdentity records the node, address and ports that an ordinal keeps from now on.
func (t *tx) keepIdentity(m *Member) {
	put(t, &t.ids, ordinalKey(m.Namespace, m.Set, m.Ordinal), &Identity{
		Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Node: m.Node, IP: m.IP, Ports: m.Ports,
	})
}

// moveIdentities changes the node of all identities on the node from.
func (t *tx) moveIdentities(from, to string) {
	for _, id := range slices.Collect(t.Identities()) {
		if id.Node == from {
			moved := *id
			moved.Node = to
			put(t, &t.ids, ordinalKey(id.Namespace, id.Set, id.Ordinal), &moved)
		}
	}
}

// dropIdentity frees an ordinal's address when neither set, member nor volume is left.
func (t *tx) dropIdentity(ns, set string, ordinal int) {
	if t.Set(ns, set) == nil && t.Member(ns, set, ordinal) == nil && !t.keepsVolume(ns, set, ordinal) {
		t.freeIdentity(ns, set, ordinal)
	}
}

func (t *tx) freeIdentity(ns, set string, ordinal int) {
	id := t.Identity(ns, set, ordinal)
	switch {
	case id == nil:
	case t.Supports(FreedAddresses):
		freed := *id
		freed.Freed = t.now
		put(t, &t.ids, ordinalKey(ns, set, ordinal), &freed)
	default: // older nodes delete the record, so all must
		del(t, &t.ids, ordinalKey(ns, set, ordinal))
	}
}
