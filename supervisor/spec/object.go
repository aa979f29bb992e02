package spec

import (
	"slices"
	"strings"
	"time"
)

// Phases of a member.
const (
	MemberPending  = "Pending"  // reserved, not started yet
	MemberStarting = "Starting" // init steps are running, or the startup probe has not passed
	MemberRunning  = "Running"
	MemberStopping = "Stopping"
	MemberStopped  = "Stopped"
	MemberFailed   = "Failed"  // cannot run and is retried, with the cause in Reason
	MemberLost     = "Lost"    // its node is lost
	MemberUnknown  = "Unknown" // the last report is stale (see MemberStatus.Unconfirmed)
)

// Phases of a volume.
const (
	VolumePending   = "Pending"
	VolumeBound     = "Bound"
	VolumeRetained  = "Retained"
	VolumeReleasing = "Releasing"
	VolumeAbandoned = "Abandoned"
	VolumeFound     = "Found"    // exists on its node, but the log had no record of it
	VolumeCopying   = "Copying"  // being filled for a move, a snapshot or a restore
	VolumeSnapshot  = "Snapshot" // part of a snapshot of a stopped set
)

// States of a node, in the log.
const (
	NodeReady   = "Ready"
	NodeSuspect = "Suspect"
	NodeLost    = "Lost"
	NodeUnknown = "Unknown" // the state in the log is stale (see NodeStatus.Unconfirmed)
)

// Conditions of a set.
const (
	ConditionAvailable        = "Available"
	ConditionProgressing      = "Progressing"
	ConditionScaleDownBlocked = "ScaleDownBlocked"
	ConditionStalled          = "Stalled"
	// ConditionLeaveUnfinished exists only while it is true.
	ConditionLeaveUnfinished = "LeaveUnfinished"
)

// Condition is one aspect of a set's state. Status is "True", "False" or "Unknown".
type Condition struct {
	Type    string     `json:"type"`
	Status  string     `json:"status"`
	Reason  string     `json:"reason"`
	Message string     `json:"message"`
	Since   *time.Time `json:"since"`
	// Summary is Message without its advice, for a progress line. Only a stopped or stopping set has one.
	Summary string `json:"summary,omitempty"`
}

// StatefulSetStatus is computed when read.
type StatefulSetStatus struct {
	ObservedGeneration uint64 `json:"observedGeneration"`
	Replicas           int    `json:"replicas"`
	ReadyReplicas      int    `json:"readyReplicas"`
	AvailableReplicas  int    `json:"availableReplicas"`
	UpdatedReplicas    int    `json:"updatedReplicas"`
	CurrentRevision    string `json:"currentRevision"`
	UpdateRevision     string `json:"updateRevision"`
	Deleting           bool   `json:"deleting"`
	Formed             bool   `json:"formed"`
	// Paused means that the rollout restarts no members until it is resumed. Pause records who paused it.
	Paused bool   `json:"paused"`
	Pause  *Asked `json:"pause,omitempty"`
	// Stopped is set from supctl stop until supctl start.
	Stopped *Stopped `json:"stopped,omitempty"`
	// Rollback is set if UpdateRevision is an older revision that the set rolled back to.
	Rollback   *Rollback   `json:"rollback,omitempty"`
	Conditions []Condition `json:"conditions"`
	// WaitsFor lists what the next step is waiting for, most important first.
	WaitsFor []Wait `json:"waitsFor"`
	// Progress is set while members are started, updated, restarted or removed.
	Progress *Progress `json:"progress,omitempty"`
	// Backups has the state of each backup in the definition.
	Backups []BackupStatus `json:"backups,omitempty"`
	// Archive is set if the definition has an archive.
	Archive *ArchiveStatus `json:"archive,omitempty"`
	// Restore is set while a restore fills the set, and after it has reported where it stopped.
	Restore *RestoreStatus `json:"restore,omitempty"`
	// Replication is set if the definition has failover.
	Replication *ReplicationStatus `json:"replication,omitempty"`
	// Copy is the latest snapshot or restore of the set's volumes.
	Copy *SetCopy `json:"copy,omitempty"`
	// Upgrade is the latest major upgrade of the set's database, unless a snapshot was restored since.
	Upgrade *DatabaseUpgrade `json:"upgrade,omitempty"`
	// Failure names the lowest member that cannot start or keeps crashing, and says why.
	Failure *MemberFailure `json:"failure,omitempty"`
	// Pulls lists the images that nodes are downloading or unpacking for the set.
	Pulls []ImagePull `json:"pulls,omitempty"`
	// Needs is the number of ready members that the set needs to serve, if AnnotationNeeds specifies it.
	Needs *int `json:"needs,omitempty"`
	// Failover is filled in on request. It lists the nodes whose loss would start members elsewhere.
	Failover []Failover `json:"failover,omitempty"`
	// Unconfirmed is set if the queried node has no contact with a leader, so the whole status may be stale.
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// MemberFailure is why a member is not healthy.
type MemberFailure struct {
	Member  string `json:"member"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// ImagePull is the progress of one node with one image. The bytes count the download, and then the unpacking.
type ImagePull struct {
	Node      string `json:"node"`
	Image     string `json:"image"`
	Unpacking bool   `json:"unpacking,omitempty"`
	ByteProgress
}

// Failover predicts what would happen to a set's fenced members if their node were lost now.
type Failover struct {
	Node    string `json:"node"`
	Members int    `json:"members"`
	// Movable is how many of them would fit on other nodes. Reason explains why the rest would not.
	Movable int    `json:"movable"`
	Reason  string `json:"reason,omitempty"`
}

// Stopped records who stopped a set or a member. Name is the set or member that must be started to undo it.
type Stopped struct {
	Asked

	Name string `json:"name"`
	// Pending means that the stop has not begun, usually because a mayStop probe fails. The members are still running.
	Pending bool `json:"pending,omitempty"`
}

// Unconfirmed marks an object that is shown in its last known state. It may have changed or died since.
type Unconfirmed struct {
	Since time.Time `json:"since"`
	// Reason is one word (NoLeader, NodeSilent, KeeperDown, ...), and Message is a clause.
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// Wait is a step that the planner is holding back, with the reason.
type Wait struct {
	// Subject is the member ("web-1") or set ("web") that waits.
	Subject string `json:"subject"`
	// Reason is one CamelCase word, and Message is the human-readable explanation.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// On is the member that Subject is waiting for, if any. If there are several, it is the first.
	On string `json:"on,omitempty"`
	// Override is the command that skips a wait for the budget, at the cost of availability.
	Override string `json:"override,omitempty"`
	// Namespace is set in the waits of a node, because its members can be in any namespace.
	Namespace string `json:"namespace,omitempty"`
	// Standalone is set if Message is a complete sentence. Otherwise Message is a predicate that follows Subject.
	Standalone bool `json:"standalone,omitempty"`
}

// legacyStandalone lists the first words of the standalone messages of older daemons, which do not set Standalone.
var legacyStandalone = []string{"a", "all", "its", "no", "port", "the"}

// Sentence joins the subject and the message for display.
func (w Wait) Sentence() string {
	if first, _, _ := strings.Cut(w.Message, " "); w.Standalone || slices.Contains(legacyStandalone, first) {
		return w.Subject + ": " + w.Message
	}
	return w.Subject + " " + w.Message
}

// Member is the API object of one member.
type Member struct {
	APIVersion string       `json:"apiVersion"`
	Kind       string       `json:"kind"`
	Metadata   Meta         `json:"metadata"`
	Spec       MemberSpec   `json:"spec"`
	Status     MemberStatus `json:"status"`
}

// MemberSpec is a member's identity and assignment.
type MemberSpec struct {
	Set      string         `json:"set"`
	Ordinal  int            `json:"ordinal"`
	Node     string         `json:"node"`
	Epoch    uint64         `json:"epoch"`
	Revision string         `json:"revision"`
	IP       string         `json:"ip"`
	IPv6     string         `json:"ipv6,omitempty"`
	FQDN     string         `json:"fqdn"`
	Ports    map[string]int `json:"ports"`
	Volumes  []string       `json:"volumes"`
	// Sidecars is the number of processes besides the main one, whether or not they have started.
	Sidecars int `json:"sidecars,omitempty"`
}

// MemberStatus is the member's last reported state, and the values derived from it.
type MemberStatus struct {
	Phase     string     `json:"phase"`
	Healthy   bool       `json:"healthy"`
	Ready     bool       `json:"ready"`
	Available bool       `json:"available"`
	Reason    string     `json:"reason"`
	Message   string     `json:"message"`
	Restarts  int        `json:"restarts"`
	StartedAt *time.Time `json:"startedAt"`
	// Log names the log of the init step or hook that the member is currently in, for supctl logs -c.
	Log string `json:"log,omitempty"`
	// Stopped is set from supctl stop, of the member or its set, until supctl start.
	Stopped *Stopped `json:"stopped,omitempty"`
	// Move is the move or rebuild in progress, and LastMove the latest one that has ended.
	Move     *MoveStatus `json:"move,omitempty"`
	LastMove *MoveStatus `json:"lastMove,omitempty"`
	// Role is the result of the member's role probe, or "" if it is unknown.
	Role string `json:"role"`
	// MayStop is null if no process has a mayStop probe.
	MayStop   *Consent        `json:"mayStop"`
	Processes []ProcessStatus `json:"processes"`
	// Hooks lists the hooks that have run in this epoch.
	Hooks []HookStatus `json:"hooks,omitempty"`
	// Certificate is set for a running member of a set with TLS.
	Certificate *CertificateStatus `json:"certificate,omitempty"`
	// PendingRestart lists the set's settings that the member's database server applies only at its next start.
	PendingRestart []string `json:"pendingRestart,omitempty"`
	// StaleSecrets lists up to eight secrets that differ from what the member was started with.
	StaleSecrets []StaleSecret `json:"staleSecrets,omitempty"`
	// SecretOverrides lists up to eight paths on the node that take precedence over the cluster's secrets.
	SecretOverrides []string `json:"secretOverrides,omitempty"`
	// OutdatedFiles lists up to eight programs and libraries that the member runs, and that have changed on disk.
	OutdatedFiles []OutdatedFile `json:"outdatedFiles,omitempty"`
	// Probes is null if the node was not queried or did not respond. ProbesReason then explains why.
	Probes       []ProbeStatus `json:"probes"`
	ProbesReason string        `json:"probesReason,omitempty"`
	// Unconfirmed is set while it is unknown whether the member is running. The phase is then Unknown or Lost, and
	// Processes and Role are as last reported.
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// Answers of a mayStop probe.
const (
	Yes     = "yes"
	No      = "no"
	Unknown = "unknown" // counts as no
)

// Consent is the latest result of a member's mayStop probe.
type Consent struct {
	Answer string     `json:"answer"`
	Since  *time.Time `json:"since"`
	// Message explains why the member cannot be stopped, as of the time the answer changed.
	Message string `json:"message,omitempty"`
}

// ProbeStatus is a probe and its latest result, as reported by its node.
type ProbeStatus struct {
	Process string `json:"process"`
	Probe   string `json:"probe"` // startup, readiness, liveness, role, mayStop
	// Passing is the probe's verdict. Result is the latest result, recorded at At: pass, fail, void (the probe could not
	// run, which does not count), or "" before the first check. InARow counts consecutive occurrences of that result.
	Passing bool       `json:"passing"`
	Result  string     `json:"result"`
	InARow  int        `json:"inARow"`
	At      *time.Time `json:"at"`
	Took    Duration   `json:"took"`
	Message string     `json:"message"`
	// Output is the beginning of the probe's output. It is never set for a process that has secrets.
	Output string `json:"output"`
}

// States of a process.
const (
	ProcessWaiting = "Waiting" // not started yet
	ProcessRunning = "Running"
	ProcessBackoff = "Backoff" // exited, and will be restarted after a delay
	ProcessExited  = "Exited"  // exited permanently, or was stopped
	ProcessUnknown = "Unknown" // running, but its exit code will not be available
)

// ProcessStatus is the last reported state of one process. PID is the PID on the host.
type ProcessStatus struct {
	Name      string     `json:"name"`
	PID       int        `json:"pid"`
	State     string     `json:"state"`
	Restarts  int        `json:"restarts"`
	Started   bool       `json:"started"` // the startup probe passed, or there is none
	Ready     bool       `json:"ready"`
	StartedAt *time.Time `json:"startedAt,omitempty"`
	LastExit  *Exit      `json:"lastExit,omitempty"`
	// Message is the last probe failure or start error.
	Message string `json:"message,omitempty"`
}

// OOMKilled is the reason of a process that the kernel killed at its memory limit, or because the host ran out of
// memory. Its member has that reason while it waits for the restart.
const OOMKilled = ReasonOOMKilled

// Exit describes how a process exited. Code is -1 if a signal killed the process or the code is unknown.
type Exit struct {
	Code   int    `json:"code"`
	Signal string `json:"signal"`
	Reason string `json:"reason,omitempty"`
	// Message names the failed probe or hook that made supd stop the process in order to restart it.
	Message string    `json:"message,omitempty"`
	At      time.Time `json:"at"`
}

// Volume is the API object of one directory.
type Volume struct {
	APIVersion string           `json:"apiVersion"`
	Kind       string           `json:"kind"`
	Metadata   Meta             `json:"metadata"`
	Spec       VolumeObjectSpec `json:"spec"`
	Status     VolumeStatus     `json:"status"`
}

// VolumeObjectSpec identifies the owner and location of a volume.
type VolumeObjectSpec struct {
	Set      string   `json:"set"`
	Template string   `json:"template"`
	Ordinal  int      `json:"ordinal"`
	Node     string   `json:"node"`
	Size     Quantity `json:"size"`
	// StorageClass is the class that holds the directory. It is empty for the node's data directory.
	StorageClass string `json:"storageClass,omitempty"`
}

// VolumeStatus describes where the directory is and which member uses it. If the node did not respond, UsedBytes is null
// and UsedBytesReason explains why.
type VolumeStatus struct {
	Phase           string     `json:"phase"`
	Path            string     `json:"path"`
	UsedBytes       *int64     `json:"usedBytes"`
	UsedBytesReason string     `json:"usedBytesReason,omitempty"`
	Member          string     `json:"member"`
	SizeEnforced    bool       `json:"sizeEnforced"`
	Reason          string     `json:"reason"`
	Message         string     `json:"message"`
	ReleaseAt       *time.Time `json:"releaseAt,omitempty"`
	// MemberPath is the path at which the member sees a volume that has replaced another directory. Path is on the host.
	MemberPath string `json:"memberPath,omitempty"`
	// LastUsed is when a member last started on a volume that is now Found or Abandoned.
	LastUsed *time.Time `json:"lastUsed,omitempty"`
	// Snapshot is set for a volume of a snapshot, including one that is being copied or is in the trash.
	Snapshot *VolumeSnapshotInfo `json:"snapshot,omitempty"`
	// LimitBytes is the limit that the file system reports for the directory, or 0. Unless SizeEnforced is true,
	// SizeReason (one word) and SizeMessage explain why the size is not enforced.
	LimitBytes  int64  `json:"limitBytes,omitempty"`
	SizeReason  string `json:"sizeReason,omitempty"`
	SizeMessage string `json:"sizeMessage,omitempty"`
	// OnlyCopy means that no other volume is known to have the data of this unused volume. CopyNote is a clause that says
	// whether that is so.
	OnlyCopy bool   `json:"onlyCopy,omitempty"`
	CopyNote string `json:"copyNote,omitempty"`
	// Move is the move in progress of a retained volume, and LastMove the outcome of its latest one.
	Move     *MoveStatus `json:"move,omitempty"`
	LastMove *MoveStatus `json:"lastMove,omitempty"`
	// ClassFreeBytes is the free space on the disk of the volume's storage class, if it has one and the node has measured it.
	ClassFreeBytes *int64 `json:"classFreeBytes,omitempty"`
}

// Revision is the API object of a past or current template.
type Revision struct {
	APIVersion string   `json:"apiVersion"`
	Kind       string   `json:"kind"`
	Metadata   Meta     `json:"metadata"`
	Set        string   `json:"set"`
	Revision   uint64   `json:"revision"`
	Template   Template `json:"template"`
}

// Event is something that happened, as Apply recorded it.
type Event struct {
	APIVersion string    `json:"apiVersion"`
	Kind       string    `json:"kind"`
	Metadata   Meta      `json:"metadata"`
	At         time.Time `json:"at"`
	Object     string    `json:"object"` // "member/web-0"
	Type       string    `json:"type"`   // Normal or Warning
	Reason     string    `json:"reason"`
	Message    string    `json:"message"`
	Who        string    `json:"who,omitempty"`
	// Set is filled in for events about a set or its members. Node is the node that the event refers to.
	Set  string `json:"set,omitempty"`
	Node string `json:"node,omitempty"`
	// State is the object's new state: a member's phase, Ready, NotReady or Removed, or a node's state. Cause is the
	// one-word reason for it. Both are omitted if the event is not a state change.
	State string `json:"state,omitempty"`
	Cause string `json:"cause,omitempty"`
}

// ClusterStatus is the response to `cluster status`.
type ClusterStatus struct {
	ClusterID string   `json:"clusterID"`
	Leader    string   `json:"leader"`
	Term      uint64   `json:"term"`
	Index     uint64   `json:"index"`
	Voters    []string `json:"voters"`
	Nodes     []Node   `json:"nodes"`
	// Position is the end of the answering node's log as TERM:INDEX, which supd recover compares.
	Position string `json:"position,omitempty"`
	// LastEntryAt is the time of the newest change in the answering node's log.
	LastEntryAt *time.Time `json:"lastEntryAt,omitempty"`
	// CanLose is the number of additional voters that can fail before the cluster loses quorum.
	CanLose int `json:"canLose"`
	// VotersGone lists the voters that cannot vote now because they are lost, suspect, unresponsive, unable to write their
	// log, or abandoned by the cluster. Other problems do not count.
	VotersGone []string `json:"votersGone"`
	// Frozen is set if an operator froze the cluster (Freeze records who), or if there is no known leader.
	Frozen      bool   `json:"frozen"`
	Freeze      *Asked `json:"freeze,omitempty"`
	DNS         string `json:"dns"`
	AddressPlan string `json:"addressPlan"`
	// AddressPool is omitted if the cluster has none.
	AddressPool AddressPool `json:"addressPool,omitzero"`
	// Images is the image mode of new sets. It is omitted if an admin has not changed it from Host.
	Images string `json:"images,omitempty"`
	// Addresses reports how full the pool is, or the loopback plan if there is no pool.
	Addresses AddressUse `json:"addresses,omitzero"`
	Hash      string     `json:"hash"`
	// SecretOnlyOn names the node that alone holds the cluster's secret, because all others are workers. It is "" in a
	// cluster of one node.
	SecretOnlyOn string `json:"secretOnlyOn,omitempty"`
	// CARotation is the phase of the CA rotation in progress, or "".
	CARotation string `json:"caRotation,omitempty"`
	// Open lists the ways in which limited accounts or their sets have more host access than namespace rules would allow.
	Open []Opening `json:"open,omitempty"`
	// Waits describes what the responding node is waiting for while it is not in a cluster.
	Waits string `json:"waits,omitempty"`
	// Unconfirmed is set if the queried node has no contact with a leader, so the status may be stale.
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// Rollback records the revision that a set rolled back from. Auto means that a stalled rollout triggered the rollback.
type Rollback struct {
	From string `json:"from"`
	Auto bool   `json:"auto"`
	Asked
}

// Asked records who requested an action, when, and why.
type Asked struct {
	Who   string     `json:"who,omitempty"`
	Why   string     `json:"why,omitempty"`
	Since *time.Time `json:"since"`
}

// List is `{"items":[...]}`.
type List[T any] struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Items      []T    `json:"items"`
}
