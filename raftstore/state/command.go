package state

import (
	"time"

	"supd/supervisor/spec"
)

// Command is the content of a log entry: one fact or one request. It carries the state that it was computed from. Apply
// refuses it if that has changed, and the sender must recompute it. Commands marked "Planned" come from package plan.
type Command interface {
	// traits describes the command. It must also work on the zero value.
	traits() Traits
	// apply changes t, or returns a refusal. After a refusal, all changes to t are discarded.
	apply(t *tx) *spec.Error
}

// Entry is a command with its metadata. At is the proposer's clock. The View keeps the latest time of any entry.
type Entry struct {
	At  time.Time
	Who string // "unix:root", "plan", "agent:node-1"
	Why string // --reason
	Cmd Command
	// DefaultQuota, if not nil, makes Apply check the entry against the quota of the command's namespace. It holds the
	// limits that the quota omits, so a later version can change the defaults without changing old results.
	DefaultQuota *spec.Quota
}

// Result is the outcome of applying an entry. Err is nil or a *spec.Error. A refused entry leaves the View unchanged, except
// for the index.
type Result struct {
	Index uint64
	// Changed is false if the state was already as requested.
	Changed bool
	// Created distinguishes "created" from "configured".
	Created bool
	Err     *spec.Error
}

// InitCluster is the first command of a cluster; a second one is refused.
type InitCluster struct {
	ID          string `json:"id"`
	Incarnation string `json:"incarnation"`
	Plan        string `json:"plan"`
	PlanCIDR    string `json:"planCIDR,omitempty"`
	Zone        string `json:"zone"`
	// CA is the certificate of the cluster's CA, PEM. It is public.
	CA string `json:"ca,omitempty"`
	// Restricted is the first value of Cluster.Restricted.
	Restricted bool `json:"restricted,omitempty"`
}

func (*InitCluster) traits() Traits { return administrative("InitCluster") }

// PutSet creates or changes a set. Spec has its defaults, Template its Programs merged in; the sender has validated
// both and tried the templates. A lower Replicas is refused while any member is unhealthy, except for those in
// AcceptUnhealthy.
type PutSet struct {
	Namespace   string               `json:"namespace"`
	Name        string               `json:"name"`
	UID         string               `json:"uid"` // used when new
	Labels      map[string]string    `json:"labels,omitempty"`
	Annotations map[string]string    `json:"annotations,omitempty"`
	Spec        spec.StatefulSetSpec `json:"spec"`
	Template    spec.Template        `json:"template"`
	// IfVersion is the resourceVersion that the client saw. 0 skips the check.
	IfVersion       uint64   `json:"ifVersion,omitempty"`
	AcceptUnhealthy []string `json:"acceptUnhealthy,omitempty"`
	// Silent names members whose node did not answer the leader within the last
	// second; a lower Replicas is refused (NodeSilent).
	Silent []string `json:"silent,omitempty"`
	// Rules must be RulesNow.
	Rules int `json:"rules,omitempty"`
	// KeepReplicas means that the definition gives no number of members. An existing set keeps its number, and a new
	// one gets 1. Spec still has the number at the time of the request, for nodes that do not know this field.
	KeepReplicas bool `json:"keepReplicas,omitempty"`
	// ProbeRevisions means that changed startup, readiness or liveness probes create a new revision, which members
	// switch to one at a time. Without it the existing revision gets them immediately.
	ProbeRevisions bool `json:"probeRevisions,omitempty"`
	// Limited sets Set.Limited if the entry changes the set. Nothing clears it.
	Limited bool `json:"limited,omitempty"`
	// IfAbsent refuses the entry if the object exists.
	IfAbsent bool `json:"ifAbsent,omitempty"`
}

func (c *PutSet) traits() Traits {
	return Traits{Kind: "PutSet", WhenFrozen: Accepted, Scope: WithinSets, Set: c.Name, Redefines: true}
}

// ScaleSet changes only the number of replicas, under the same rules.
type ScaleSet struct {
	Namespace       string   `json:"namespace"`
	Name            string   `json:"name"`
	Replicas        int      `json:"replicas"`
	IfReplicas      *int     `json:"ifReplicas,omitempty"`
	IfVersion       uint64   `json:"ifVersion,omitempty"`
	AcceptUnhealthy []string `json:"acceptUnhealthy,omitempty"`
	Silent          []string `json:"silent,omitempty"`
}

func (c *ScaleSet) traits() Traits {
	return Traits{Kind: "ScaleSet", WhenFrozen: Accepted, Scope: WithinSets, Set: c.Name, Redefines: true}
}

// DeleteSet marks a set for deletion: its members are stopped from the highest
// down, then DropSet removes the record. Volumes are retained.
type DeleteSet struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
	Retention
}

func (*DeleteSet) traits() Traits {
	return Traits{Kind: "DeleteSet", WhenFrozen: Accepted, Scope: WithinSets}
}

// DropSet removes a deleted set's record when its last member is gone. Planned.
type DropSet struct {
	Namespace    string `json:"namespace"`
	Name         string `json:"name"`
	IfGeneration uint64 `json:"ifGeneration"`
}

func (*DropSet) traits() Traits {
	return Traits{Kind: "DropSet", WhenFrozen: Refused, Scope: WithinSets, Step: "the deletion will finish"}
}

// MarkFormed notes that a set has been available as a whole. Planned.
type MarkFormed struct {
	Namespace    string `json:"namespace"`
	Name         string `json:"name"`
	IfGeneration uint64 `json:"ifGeneration"`
	IfSetUID     string `json:"ifSetUid,omitempty"`
}

func (*MarkFormed) traits() Traits {
	return Traits{Kind: "MarkFormed", WhenFrozen: Refused, Scope: WithinSets}
}

// SetCurrent records that all members run a revision, and deletes the oldest unused revisions. Planned.
type SetCurrent struct {
	Namespace    string `json:"namespace"`
	Name         string `json:"name"`
	Revision     string `json:"revision"`
	IfGeneration uint64 `json:"ifGeneration"`
	IfSetUID     string `json:"ifSetUid,omitempty"`
}

func (*SetCurrent) traits() Traits {
	return Traits{Kind: "SetCurrent", WhenFrozen: Refused, Scope: WithinSets}
}

// Restart requests a restart of the given ordinals (all if empty): in order, one at a time, and under the same
// conditions as a rollout.
type Restart struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinals  []int  `json:"ordinals,omitempty"`
	// Reform marks the set as not formed, if all its members are down and none has its data any more.
	Reform bool `json:"anew,omitempty"`
}

func (*Restart) traits() Traits {
	return Traits{Kind: "Restart", WhenFrozen: Accepted, Scope: WithinSets, AffectsRollout: true}
}

// Report is what changed on a node since its last report. Seq numbers reports
// within a Run; a lower or equal one, or another Run, is refused.
type Report struct {
	Node    string         `json:"node"`
	Run     string         `json:"run"`
	Seq     uint64         `json:"seq"`
	Members []MemberReport `json:"members,omitempty"`
	Volumes []VolumeReport `json:"volumes,omitempty"`
	// Found are directories that the log does not know. With them Rules must be FoundRulesNow.
	Found []FoundVolume `json:"found,omitempty"`
	Rules int           `json:"rules,omitempty"`
	// Epoch is the highest epoch that the node's keeper and directories know. It is sent only if it is above the log's
	// counter.
	Epoch uint64 `json:"epoch,omitempty"`
	// Running are members that run on the node with epochs from a lost part of the log.
	Running []RunningMember `json:"running,omitempty"`
	// Strays are directories with data that was never in any log of this cluster.
	Strays []StrayVolume `json:"strays,omitempty"`
	// Artifacts are the changes to Node.Artifacts.
	Artifacts []ArtifactReport `json:"artifacts,omitempty"`
}

func (*Report) traits() Traits {
	return Traits{Kind: "Report", WhenFrozen: Accepted, Scope: WithinSets}
}

// MemberReport is one member's observation. It is ignored unless it is for the member's current epoch.
type MemberReport struct {
	Namespace string      `json:"namespace"`
	Set       string      `json:"set"`
	Ordinal   int         `json:"ordinal"`
	Seen      Observation `json:"seen"`
}

// VolumeReport is what a node did with a directory.
type VolumeReport struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	UID       string `json:"uid"`
	// Event is one of the constants below.
	Event   string `json:"event"`
	Path    string `json:"path,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
	// Epoch and UsedAt describe the last start on a directory that is Marked. With Copied, Epoch is as in Copy.
	Epoch  uint64    `json:"epoch,omitempty"`
	UsedAt time.Time `json:"usedAt,omitzero"`
	// MemberPath belongs to the event Made. If it is empty, the volume's MemberPath stays as it is.
	MemberPath string `json:"memberPath,omitempty"`
	// Limit belongs to the event Limited.
	Limit SizeLimit `json:"limit,omitzero"`
}

// Events of a VolumeReport.
const (
	VolumeMade     = "Made"
	VolumeTrashed  = "Trashed"
	VolumeRestored = "Restored"
	VolumeEmptied  = "Emptied"
	VolumeTrouble  = "Trouble"
	VolumeMarked   = "Marked"  // the directory is marked as abandoned on disk
	VolumeLimited  = "Limited" // the enforcement of the size has changed

	VolumeCopying    = "Copying"    // a pass has begun or resumed
	VolumePrimed     = "Primed"     // the first pass has finished
	VolumeCopied     = "Copied"     // the final pass has finished, and the copy is durable
	VolumeCopyFailed = "CopyFailed" // unlike Trouble, this cancels the operation
)

// PutService creates or changes a service.
type PutService struct {
	Namespace string            `json:"namespace"`
	Name      string            `json:"name"`
	UID       string            `json:"uid"`
	Labels    map[string]string `json:"labels,omitempty"`
	Spec      spec.ServiceSpec  `json:"spec"`
	IfVersion uint64            `json:"ifVersion,omitempty"`
	// IfAbsent refuses the entry if the object exists.
	IfAbsent bool `json:"ifAbsent,omitempty"`
}

func (c *PutService) traits() Traits {
	return Traits{Kind: "PutService", WhenFrozen: Accepted, Scope: WithinSets, Object: "service " + c.Name}
}

// DeleteService removes a service that governs no set.
type DeleteService struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
	Retention
}

func (*DeleteService) traits() Traits {
	return Traits{Kind: "DeleteService", WhenFrozen: Accepted, Scope: WithinSets}
}

// PutProgram creates or changes a Program. Sets that use it pick up the change when they are applied again.
type PutProgram struct {
	Namespace string            `json:"namespace"`
	Name      string            `json:"name"`
	UID       string            `json:"uid"`
	Labels    map[string]string `json:"labels,omitempty"`
	Spec      spec.ProgramSpec  `json:"spec"`
	Limited   bool              `json:"limited,omitempty"` // see Program.Limited
	IfVersion uint64            `json:"ifVersion,omitempty"`
	// IfAbsent refuses the entry if the object exists.
	IfAbsent bool `json:"ifAbsent,omitempty"`
}

func (c *PutProgram) traits() Traits {
	return Traits{Kind: "PutProgram", WhenFrozen: Accepted, Scope: WithinSets, Object: "program " + c.Name}
}

// DeleteProgram removes a Program.
type DeleteProgram struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
	// IfUnused refuses the entry while a set uses the Program.
	IfUnused bool `json:"ifUnused,omitempty"`
	Retention
}

func (*DeleteProgram) traits() Traits {
	return Traits{Kind: "DeleteProgram", WhenFrozen: Accepted, Scope: WithinSets}
}

// SetStopping sets or clears the flag that the whole cluster is shutting down.
type SetStopping struct {
	Stopping bool `json:"stopping"`
}

func (*SetStopping) traits() Traits { return administrative("SetStopping") }

// SetFrozen freezes or unfreezes the cluster. A frozen cluster refuses all planned commands except the stops of a
// shutdown, and commands that act immediately (DeleteMember, ReleaseVolume). It accepts other changes, which wait.
type SetFrozen struct {
	Frozen bool `json:"frozen"`
}

func (*SetFrozen) traits() Traits { return administrative("SetFrozen") }

// NoteTransfer adds an event just before leadership is handed over on request, because Raft keeps no record of the
// request. It changes nothing else.
type NoteTransfer struct {
	From string `json:"from"`
	To   string `json:"to,omitempty"` // "": any other voter
}

func (*NoteTransfer) traits() Traits { return administrative("NoteTransfer") }

// NoteLease notes the longest lease that may run anywhere. A leader proposes it before it
// grants longer ones, and lowers it when all longer ones have ended.
type NoteLease struct {
	Lease   spec.Duration `json:"lease"`
	IfLease spec.Duration `json:"ifLease,omitempty"` // the previous value
}

func (*NoteLease) traits() Traits { return administrative("NoteLease") }

// Commands returns a zero value of every command. Level counts in this order, so new ones go at the end.
func Commands() []Command {
	return []Command{
		&InitCluster{},
		&RegisterNode{},
		&SetNode{},
		&CordonNode{},
		&PutSet{},
		&ScaleSet{},
		&DeleteSet{},
		&DropSet{},
		&MarkFormed{},
		&SetCurrent{},
		&Restart{},
		&DeleteMember{},
		&Reserve{},
		&Place{},
		&StartMember{},
		&StopMember{},
		&KeepMember{},
		&DropMember{},
		&Report{},
		&ReleaseVolume{},
		&EmptyVolume{},
		&UndoRelease{},
		&PutService{},
		&DeleteService{},
		&PutProgram{},
		&DeleteProgram{},
		&SetStopping{},
		&DrainNode{},
		&LabelNode{},
		&SetFrozen{},
		&AddJoinToken{},
		&RevokeJoinToken{},
		&AdmitNode{},
		&RemoveNode{},
		&PutAccount{},
		&RevokeAccount{},
		&RestoreCluster{},
		&NoteCA{},
		&RotateGossipKey{},
		&TakeOver{},
		&ForgetNode{},
		&AbandonVolume{},
		&NoteTransfer{},
		&PauseRollout{},
		&UndoRollout{},
		&AskHook{},
		&StartHeld{},
		&LetGo{},
		&NoteLease{},
		&Undelete{},
		&AdoptVolume{},
		&UnforgetNode{},
		&FollowRevision{},
		&SetAddressPool{},
		&EvictNode{},
		&BeginRotation{},
		&AdvanceRotation{},
		&PutNamespace{},
		&DeleteNamespace{},
		&SetRestricted{},
		&SetStopped{},
		&LabelSet{},
		&RequestBackup{},
		&StartBackup{},
		&FailBackup{},
		&BeginMove{},
		&SwitchVolumes{},
		&CancelCopy{},
		&BeginSnapshot{},
		&BeginRestore{},
		&PutSecret{},
		&DeleteSecret{},
		&StartElection{},
		&Promote{},
		&SetReplication{},
		&ChooseOrigin{},
		&RequestPrimary{},
		&BeginRetainedMove{},
		&CancelRetainedMove{},
	}
}
