package state

import (
	"time"

	"supd/supervisor/spec"
)

// DeleteMember stops one member gracefully, without waiting for its turn. It then starts again with the same identity.
type DeleteMember struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinal   int    `json:"ordinal"`
}

func (*DeleteMember) traits() Traits {
	return Traits{Kind: "DeleteMember", WhenFrozen: Refused, Scope: WithinSets}
}

// Reserve creates the records of new ordinals in one entry. Planned.
type Reserve struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	IfGeneration uint64 `json:"ifGeneration"` // the set's
	IfSetUID     string `json:"ifSetUid,omitempty"`
	Slots        []Slot `json:"slots"`
	// Aside renames the released volumes of the ordinals, so that new ones can be created.
	Aside bool `json:"aside,omitempty"`
	// Rest is how long an address must have been free since another ordinal had it. 0 skips the check.
	Rest spec.Duration `json:"rest,omitempty"`
}

func (c *Reserve) traits() Traits {
	return Traits{Kind: "Reserve", WhenFrozen: Refused, Scope: WithinSets, Slots: c.Slots, Step: "the new members will be assigned to nodes"}
}

// Slot is one reservation: the node, address and ports of an ordinal.
type Slot struct {
	Ordinal int            `json:"ordinal"`
	UID     string         `json:"uid"`
	Node    string         `json:"node"`
	IP      string         `json:"ip"`
	Ports   map[string]int `json:"ports,omitempty"`
	// VolumeUIDs by volume name, for those that do not exist yet.
	VolumeUIDs map[string]string `json:"volumeUIDs,omitempty"`
}

// Place moves a member to another node: either one that never started, or a stopped one without volumes whose node is
// draining. Planned.
type Place struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	IfGeneration uint64 `json:"ifGeneration"` // the member's
	Slot         Slot   `json:"slot"`
}

func (c *Place) traits() Traits {
	return Traits{Kind: "Place", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Slot.Ordinal, Slots: []Slot{c.Slot}, Step: "will be reassigned"}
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

// TakeOver places a member on another node. Its epoch must be over (see View.Over), and none of its directories may be
// elsewhere. Volumes that it has lost are recreated. A StartMember follows. Planned.
type TakeOver struct {
	Namespace    string `json:"namespace"`
	Set          string `json:"set"`
	IfEpoch      uint64 `json:"ifEpoch"`
	IfGeneration uint64 `json:"ifGeneration"` // the member's
	// IfNode is the generation of the node that the member leaves, or 0 if that node is forgotten.
	IfNode uint64 `json:"ifNode,omitempty"`
	Slot   Slot   `json:"slot"`
	// Misplaced means that the node is alive, but the definition no longer allows the member there.
	Misplaced bool `json:"misplaced,omitempty"`
	// StillFenced lets the member's fence end its epoch although the set has changed to onNodeLoss Keep.
	StillFenced bool `json:"stillFenced,omitempty"`
}

func (c *TakeOver) traits() Traits {
	return Traits{Kind: "TakeOver", WhenFrozen: Refused, Scope: WithinSets, Ordinal: &c.Slot.Ordinal, Slots: []Slot{c.Slot}}
}
