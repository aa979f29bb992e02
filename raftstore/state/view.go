// Package state is the cluster's replicated state machine: the View, the commands that change it, Apply, the codec,
// events, snapshots and the hash. It is pure: the same log gives the same View and the same hash on every node. Nothing
// here reads a clock, a random source, the environment, or the order of a map.
package state

import (
	"time"

	"supd/supervisor/spec"
)

// View is the whole state after one log entry. It is immutable: readers may keep it and share it between goroutines.
// Apply returns a new View that shares what did not change. Callers must not modify anything that a method returns.
type View struct {
	// Index of the last log entry applied.
	Index   uint64
	Cluster Cluster

	nodes     table[Node]
	sets      table[Set]
	members   table[Member]   // "ns/set/00007"
	volumes   table[Volume]   // "ns/data-web-0" or, abandoned, "ns/data-web-0.UID8"
	services  table[Service]  // "ns/web"
	programs  table[Program]  // "ns/mysql:5.7"
	revisions table[Revision] // "ns/set/hash"
	ids       table[Identity] // "ns/set/00007"
	events    table[eventLog] // "ns/", or "/" for the cluster's own
	accounts  table[Account]  // "ci"
	deleted   table[Deleted]  // "ns/StatefulSet/web/UID"
	byNode    table[string]   // "node/ns/set/00007"; the values of these three are keys of members
	byIP      table[string]   // "127.64.0.1/ns/set/00007"
	byPort    table[string]   // "127.64.0.1/5432/ns/set/00007"
	rosters   table[roster]   // "ns/set"
	byToken   table[Account]  // a token's public part

	namespaces   table[Namespace] // "shop"
	secrets      table[Secret]    // "ns/db"
	webhooks     table[Webhook]   // "ns/team"
	idsByIP      table[Identity]  // "127.64.0.1/ns/set/00007"
	volumesBySet table[Volume]    // "ns/set/00007/ns/data-set-7"
	copies       table[Volume]    // the same for volumes in phase Copying
	stored       table[stored]    // "shop"
	openServices table[Service]   // "ns/web", for services with an Opening
	byNodePort   table[Service]   // "30432"
	byAddress    table[Service]   // "10.0.0.254"

	eventCount int
	restricted int // the number of sets with network.allow
	history    history
	level      levelOfNodes
}

// Cluster holds the cluster-wide settings and counters.
type Cluster struct {
	ID string `json:"id"`
	// Incarnation changes when a snapshot is restored or the cluster is recovered manually.
	Incarnation string `json:"incarnation"`
	// Recovered is the incarnation that the last manual recovery began, or "". A node with another value still has a
	// log from before that recovery.
	Recovered string `json:"recovered,omitempty"`
	// Lost is the range of epochs that a lost part of the log may have issued, or nil. A member with such an epoch was
	// started after the last entry that survived.
	Lost *Epochs `json:"lost,omitempty"`
	// Plan is the address plan: "none" or "loopback". PlanCIDR is the network chosen for it.
	Plan     string `json:"plan"`
	PlanCIDR string `json:"planCIDR,omitempty"`
	Zone     string `json:"zone"`
	// Pool holds the addresses of sets with network mode Pool.
	Pool spec.AddressPool `json:"pool,omitzero"`
	// Resting lists what services have recently freed, oldest first.
	Resting []Resting `json:"resting,omitempty"`
	// Epoch is the last epoch issued to any member. It only grows.
	Epoch uint64 `json:"epoch"`
	// Sequence numbers events and UIDs' short forms.
	Sequence uint64 `json:"sequence"`
	// Stopping means that all members are being stopped in order, with the whole cluster. The next start of the cluster
	// clears it.
	Stopping bool `json:"stopping,omitempty"`
	// Frozen, while not nil, means that nothing is started, stopped, assigned or deleted from the trash.
	Frozen *Request `json:"frozen,omitempty"`
	// Restricted means that accounts that are limited to namespaces get the default rules where there is no Namespace.
	Restricted bool `json:"restricted,omitempty"`
	// ImageMode is the mode of new sets, or "" for spec.ImagesHost. Images are the loaded images of all namespaces.
	ImageMode string        `json:"imageMode,omitempty"`
	Images    []LoadedImage `json:"images,omitempty"`
	// Commands is the position in Commands of the newest kind of entry in use, or 0 up to unnotedCommands. A node that
	// knows fewer kinds cannot follow.
	Commands int `json:"commands,omitempty"`
	// Lease is the longest lease, from any leader, that may still run. It is 0 if only the default was granted, or if
	// some node does not know NoteLease.
	Lease spec.Duration `json:"lease,omitempty"`
	// JoinTokens admit nodes. There are at most MaxJoinTokens. Expired ones are dropped when the next one is added.
	JoinTokens []JoinToken `json:"joinTokens,omitempty"`
	CreatedAt  time.Time   `json:"createdAt"`
	// CA is the certificate of the cluster's CA, in PEM.
	CA string `json:"ca,omitempty"`
	// Lineage links the earlier CAs to this one, in PEM (see pki.CA.Endorse). Rotation is the change under way, or nil.
	Lineage  string    `json:"lineage,omitempty"`
	Rotation *Rotation `json:"rotation,omitempty"`
	// GossipKey is the generation of the gossip key, which derives from the cluster's seed. GossipKeyAt is when it was
	// last rotated.
	GossipKey   uint64    `json:"gossipKey,omitempty"`
	GossipKeyAt time.Time `json:"gossipKeyAt,omitzero"`
	// Forgotten are the nodes that were forgotten or have left, oldest first, and at most MaxForgotten. Their IDs are
	// not admitted again, except after UnforgetNode.
	Forgotten []ForgottenNode `json:"forgotten,omitempty"`
	// Vacated are the ports on node addresses that members recently stopped using, oldest first.
	Vacated VacatedList `json:"vacated,omitzero"`
	// Now is the greatest time any command carried; times in the View never run backwards.
	Now time.Time `json:"now"`
	// Step is the latest step of that time.
	Step ClockStep `json:"step,omitzero"`
}

// Request records who requested a stop, move, pause or freeze, why and when.
type Request struct {
	Who   string    `json:"who,omitempty"`
	Why   string    `json:"why,omitempty"`
	Since time.Time `json:"since"`
}

// ForgottenNode is a node that an operator has forgotten, or that has left.
type ForgottenNode struct {
	ID   string    `json:"id"`
	Name string    `json:"name"`
	At   time.Time `json:"at"`
	// Left means that the node was empty and left voluntarily.
	Left bool `json:"left,omitempty"`
	// Until is the deadline for UnforgetNode; zero if that is impossible. Index is the entry that forgot the node, Node
	// its record, and Released the directories in or on the way to its trash.
	Until    time.Time `json:"until,omitzero"`
	Index    uint64    `json:"index,omitempty"`
	Node     *Node     `json:"node,omitempty"`
	Released []*Volume `json:"released,omitempty"`
}

// MaxForgotten bounds the nodes that are remembered as forgotten.
const MaxForgotten = 1000

// Node is one host.
type Node struct {
	Name string `json:"name"`
	// ID is stable for as long as the data directory exists. A second directory that claims the same name is refused.
	ID      string `json:"id"`
	API     string `json:"api"`    // host:port of the node API
	Raft    string `json:"raft"`   // host:port
	Gossip  string `json:"gossip"` // host:port
	DNS     string `json:"dns"`    // host:port
	HostIP  string `json:"hostIP"` // address of Node-mode members
	Machine string `json:"machine"`
	Root    bool   `json:"root"` // members may use what needs root
	Version string `json:"version"`
	// Level is how much of the log its supd understands.
	Level    Level             `json:"level,omitzero"`
	Labels   map[string]string `json:"labels,omitempty"`
	Cordoned bool              `json:"cordoned,omitempty"`
	State    string            `json:"state"`
	// Own are the labels of the node's last registration. Given are the labels that LabelNode set, and Masked the keys
	// that it removed. Labels combines the three. Own is nil while Given and Masked are empty.
	Own    map[string]string `json:"own,omitempty"`
	Given  map[string]string `json:"given,omitempty"`
	Masked []string          `json:"masked,omitempty"`
	// Draining means that the node's members are stopped within the budgets of their sets, and none is started until
	// it is uncordoned. A draining node is always cordoned.
	Draining   bool      `json:"draining,omitempty"`
	DrainSince time.Time `json:"drainSince,omitzero"`
	DrainWho   string    `json:"drainWho,omitempty"`
	DrainWhy   string    `json:"drainWhy,omitempty"`
	// DrainMove is set if the drain moves members with volumes instead of stopping them.
	DrainMove DrainMove `json:"drainMove,omitzero"`
	// ShutdownAt is when the node announced the shutdown of its host. It is zero again once the node has returned.
	ShutdownAt time.Time `json:"shutdownAt,omitzero"`
	// Generation grows with every change of State, address or cordon; planned
	// SetNode commands carry it.
	Generation uint64    `json:"generation"`
	Since      time.Time `json:"since"`
	// Run names one run of the agent; reports are numbered within it. See RunOf.
	Run     string    `json:"run"`
	Seq     uint64    `json:"seq"`
	Created time.Time `json:"created"`
	Index   uint64    `json:"index"`
	// Fences is the agent's promise to run a member with Fence only under the lease, for the whole epoch.
	Fences bool `json:"fences,omitempty"`
	// NoMounts means that the node's keeper may not create mounts, as in most containers.
	NoMounts bool `json:"noMounts,omitempty"`
	// PoolIPs are the host's addresses in the pool's networks, other than HostIP. It connects to members from those.
	PoolIPs []string `json:"poolIPs,omitempty"`
	// StorageClasses are the node's configured classes, and UnavailableClasses those of them whose disks it cannot use now.
	StorageClasses     []string `json:"storageClasses,omitempty"`
	UnavailableClasses []string `json:"unavailableClasses,omitempty"`
	// Boot is the host's boot id.
	Boot string `json:"boot,omitempty"`
	// Life is the Count of the node's StoreGeneration. It grows with each start of the node's supd, and on voters while
	// the log grows. A registration with a lower count comes from an older copy of the data directory. It is 0 for
	// versions that do not count. The field keeps this name because the form of a Digest includes it.
	Life uint64 `json:"life,omitempty"`
	// Worker marks a node that only runs members. The leader takes it from the node's certificate.
	Worker bool `json:"worker,omitempty"`
	// EvictedAt is when EvictNode barred the node, or zero.
	EvictedAt time.Time `json:"evictedAt,omitzero"`
	// Artifacts has the outcome of each download that the node's members need, by spec.Artifact.Key.
	Artifacts map[string]Download `json:"artifacts,omitempty"`
	// PulledAt is when the node last reported progress with an image.
	PulledAt time.Time `json:"pulledAt,omitzero"`
}

// Set is the definition of a StatefulSet and its bookkeeping.
type Set struct {
	Meta spec.Meta            `json:"meta"`
	Spec spec.StatefulSetSpec `json:"spec"` // with defaults
	// Revision is the hash that members should run. Current is the last one that
	// all members ran.
	Revision string `json:"revision"`
	Current  string `json:"current"`
	Deleting bool   `json:"deleting,omitempty"`
	// Formed means that all members have been available together at least once.
	Formed bool `json:"formed,omitempty"`
	// AcceptLost names members accepted as lost by the scale-down under way.
	AcceptLost []string `json:"acceptLost,omitempty"`
	// Gone are the removed members whose leave hooks have not succeeded yet, in order of removal.
	Gone []Leaver `json:"gone,omitempty"`
	// HookFormed means that the onFormed hook has succeeded.
	HookFormed bool `json:"hookFormed,omitempty"`
	// Backups has a record for each of Spec.Backups, in the same order.
	Backups []BackupRecord `json:"backups,omitempty"`
	// Archive is set if Spec has an archive.
	Archive *Archive `json:"archive,omitempty"`
	// Restored is set once a restore has filled the set, and has said where it stopped.
	Restored *Restored `json:"restored,omitempty"`
	// RestoredInPlace means that a restore has replaced the set's data. A restore block in the set's file predates that.
	RestoredInPlace bool `json:"restoredInPlace,omitempty"`
	// EmptyStart is set while a set without a database waits beside its archive, or may start although it has one.
	EmptyStart EmptyStart `json:"emptyStart,omitempty"`
	// DataReplaced means that the set's data has replaced earlier data, and that no user has run one of its own backups since.
	DataReplaced bool `json:"dataReplaced,omitempty"`
	// LastCopy is the latest snapshot or restore of the set's volumes. It may still be in progress.
	LastCopy *CopyRecord `json:"lastCopy,omitempty"`
	// Upgrade is the latest major upgrade of the set's database. It may still be in progress.
	Upgrade *Upgrade `json:"upgrade,omitempty"`
	// ScaledAt is when Spec.Replicas last changed, UpdatedAt when Revision did.
	ScaledAt  time.Time `json:"scaledAt"`
	UpdatedAt time.Time `json:"updatedAt"`
	// Paused means that no member is restarted for a rollout or a requested restart. ResumedAt is when the last pause
	// ended.
	Paused    *Request  `json:"paused,omitempty"`
	ResumedAt time.Time `json:"resumedAt,omitzero"`
	// Stopped is an operator's stop of the whole set. The end of any stop also sets ResumedAt.
	Stopped *Stop `json:"stopped,omitempty"`
	// MemberStops are the stops of single members whose records a deletion of the set has removed, by ordinal. After an
	// Undelete each one returns to its member with the reservation.
	MemberStops map[int]*Stop `json:"memberStops,omitempty"`
	// Repair means that no member has served since Revision was applied.
	Repair bool `json:"repair,omitempty"`
	// Rollback is set if Revision is an older one that the set was rolled back to.
	Rollback *Rollback `json:"rollback,omitempty"`
	// OriginalShape is nil while the set has the volumes and service that it was created with.
	OriginalShape *OriginalShape `json:"beginning,omitempty"`
	// Deletion records the request to delete the set, if its definition is to be kept.
	Deletion *Deletion `json:"deletion,omitempty"`
	// Limited means that a limited account has written the set or a Program of it. See View.Rules.
	Limited bool `json:"limited,omitempty"`
	// Replication is nil until a set with failover has chosen a primary. Read it with ReplicationOf.
	Replication *Replication `json:"replication,omitempty"`
	// Shells are those that a member has reported most recently. A member without a record of its own gets them.
	Shells Shells `json:"shells,omitzero"`
	// FailedReload is set while the reloads of the set are halted.
	FailedReload *FailedReload `json:"failedReload,omitempty"`
}

// Replicas returns the desired number of members. A set that is being deleted wants none, so that its members are removed like those
// of a scale-down to 0.
func (s *Set) Replicas() int {
	if s.Deleting || s.Spec.Replicas == nil {
		return 0
	}
	return *s.Spec.Replicas
}

// Start is the first ordinal.
func (s *Set) Start() int {
	if s.Spec.Ordinals == nil {
		return 0
	}
	return s.Spec.Ordinals.Start
}

// Wants reports whether ordinal is one of the set's desired ordinals.
func (s *Set) Wants(ordinal int) bool {
	return ordinal >= s.Start() && ordinal < s.Start()+s.Replicas()
}

// Desired is the desired state of a member.
type Desired string

// The desired states.
const (
	DesiredReserved Desired = "Reserved" // assigned to a node, not started yet
	DesiredRun      Desired = "Run"
	DesiredStop     Desired = "Stop" // to be stopped, and started again when the planner decides
	DesiredGone     Desired = "Gone" // to be stopped, then its record removed
)

// The values of Member.VolumesState. Templates see them, so they never change.
const (
	VolumesNew      = "new"
	VolumesReturned = "returned"
)

// Member is one ordered process group with an identity.
type Member struct {
	Namespace string         `json:"namespace"`
	Set       string         `json:"set"`
	Ordinal   int            `json:"ordinal"`
	UID       string         `json:"uid"`
	Node      string         `json:"node"`
	IP        string         `json:"ip"`
	Ports     map[string]int `json:"ports,omitempty"`
	// Revision is that of the last start or, before any start, of the reservation.
	Revision string `json:"revision"`
	// Epoch of the last start; 0: never started.
	Epoch   uint64  `json:"epoch"`
	Desired Desired `json:"wish"`
	// Why is the reason for which the member is being stopped.
	Why StopReason `json:"why,omitempty"`
	// Stopped is an operator's stop of this member alone. See View.StopOf.
	Stopped *Stop `json:"stopped,omitempty"`
	// Move is the move or rebuild in progress, and LastMove the latest one that has ended.
	Move     *Move      `json:"move,omitempty"`
	LastMove *EndedMove `json:"lastMove,omitempty"`
	// RestartUpTo means that a start with an epoch up to this one must be replaced.
	RestartUpTo uint64 `json:"restartUpTo,omitempty"`
	// RestartAsked is when a user or a change of files last made the member due for a restart, or zero.
	RestartAsked time.Time `json:"restartAsked,omitzero"`
	// LimitStep is WhyRaiseLimits until the primary has lowered its limits, and WhyLowerLimits until the member serves as the
	// primary again. Another request for a restart clears it.
	LimitStep StopReason `json:"limitStep,omitempty"`
	// Bootstrap means that this start forms the set.
	Bootstrap bool `json:"bootstrap,omitempty"`
	// Joining means that the set was already formed when this member first started.
	Joining bool `json:"joining,omitempty"`
	// VolumesState is the template variable member.volumes: "returned" if this member or an earlier one of its name was
	// once available on these volumes, else "new".
	VolumesState string `json:"volumesState,omitempty"`
	// Fence means that the present epoch may run only under its node's lease.
	Fence bool `json:"fence,omitempty"`
	// Isolated means that the rules of its namespace isolate the present epoch. Later rules don't change it: probes and
	// hooks must see what the processes see.
	Isolated bool `json:"isolated,omitempty"`
	// Fresh means that the member got new volumes after it had run, so its next start joins the set again.
	Fresh bool `json:"fresh,omitempty"`
	// Held means that the node must report the member's position and not start it yet.
	Held bool `json:"held,omitempty"`
	// Promoted means that the present epoch is or was the primary of its set.
	Promoted bool `json:"promoted,omitempty"`
	// Asked is the latest hook that the log asked its node to run.
	Asked *Asked `json:"asked,omitempty"`
	// LeaveCancelled means that a scale-up has made the member desired again after its onLeave hook had begun.
	// The application may no longer list it.
	LeaveCancelled bool `json:"leaveCancelled,omitempty"`
	// KeepsMembership means that the member's server outlives its removal under another supervisor, so no leave hook may run for it.
	KeepsMembership bool `json:"keepsMembership,omitempty"`
	// Probes is the index of the entry that gave the member, in this epoch, probes that not all members have had yet,
	// or 0. Trying means that they have not all passed yet.
	Probes uint64 `json:"probes,omitempty"`
	Trying bool   `json:"trying,omitempty"`
	// Reload is set if that entry also ordered a reload. ReloadRequested means that a user has requested another, and
	// SecretsChanged that the cluster has a new value for one of the revision's ReloadedSecrets.
	Reload          *Reload `json:"reload,omitempty"`
	ReloadRequested bool    `json:"reloadRequested,omitempty"`
	SecretsChanged  bool    `json:"secretsChanged,omitempty"`
	// Passed is the latest revision that is recorded as having passed its trial on this member. See View.HasPassed.
	Passed string `json:"passed,omitempty"`
	// WasAvailable means that the member has been healthy in its current epoch.
	WasAvailable bool        `json:"wasAvailable,omitempty"`
	Seen         Observation `json:"seen"`
	// Before is the value of Seen when the member's node was forgotten, kept while that can be undone.
	Before *Observation `json:"before,omitempty"`
	// ReadySince is when the member last became ready. UnreadySince is when it last became unready or was asked to stop.
	ReadySince   time.Time `json:"readySince,omitzero"`
	UnreadySince time.Time `json:"unreadySince,omitzero"`
	// Starts belongs to the start times in Seen.
	Starts StartTimes `json:"starts,omitzero"`
	// Checked belongs to the Checks in Seen.
	Checked   CheckTimes `json:"checked,omitzero"`
	CreatedAt time.Time  `json:"createdAt"`
	// Index of the last change, Generation of the last change of the assignment.
	Index      uint64 `json:"index"`
	Generation uint64 `json:"generation"`
}

// Name is "web-0".
func (m *Member) Name() string { return spec.MemberName(m.Set, m.Ordinal) }

// NameFrom names the member in a message about namespace ns: with its own namespace, if that is another.
func (m *Member) NameFrom(ns string) string {
	if m.Namespace == ns {
		return m.Name()
	}
	return m.Name() + " of namespace " + m.Namespace
}

// Observation is what the member's node last reported for one epoch.
type Observation struct {
	Epoch   uint64 `json:"epoch"`
	Phase   string `json:"phase,omitempty"` // Pending, Starting, Running, Stopping, Stopped, Failed
	Started bool   `json:"started,omitempty"`
	Ready   bool   `json:"ready,omitempty"`
	Steady  bool   `json:"steady,omitempty"`
	// OnTrial means that the member has been restarted or changed, and that its probes have not yet passed at the end of minReady.
	OnTrial bool `json:"onTrial,omitempty"`
	// FailedFor is how long the readiness probe of a primary had been failing when that member stopped being ready.
	FailedFor spec.Duration `json:"failedFor,omitempty"`
	// ExitedEarly means that a process has kept crashing since the epoch began, each time within a minute, even if it
	// was ready in between. It is false while the member is steady.
	ExitedEarly bool `json:"diedYoung,omitempty"`
	// Crashing means that a process has crashed twice within a minute. It is false while the member is steady.
	Crashing bool `json:"crashing,omitempty"`
	Restarts int  `json:"restarts,omitempty"`
	// These times come from the node's clock, and are only for display. Decisions use Member.RunningSince and StartedSince.
	StartedAt time.Time `json:"startedAt,omitzero"`
	StartedOK time.Time `json:"startedOK,omitzero"` // when Started turned true
	Reason    string    `json:"reason,omitempty"`
	Message   string    `json:"message,omitempty"`
	// Log names the log of the init step or hook that Message is about, if there is one.
	Log string `json:"log,omitempty"`
	// MissingUser or MissingGroup is the account that the node lacks, if that is why the member has failed.
	MissingUser  string `json:"missingUser,omitempty"`
	MissingGroup string `json:"missingGroup,omitempty"`
	// HasCause means that Message includes the cause reported by a probe, a hook or the keeper.
	HasCause bool `json:"hasCause,omitempty"`
	// Fenced means that the keeper ends all present and future processes of the epoch with the node's lease. Once
	// reported it holds for the whole epoch.
	Fenced bool `json:"fenced,omitempty"`
	// Role is the member's role as found by its role probe, or "" if unknown. MayStop is the result of its mayStop
	// probe, or nil if it has none.
	Role      string               `json:"role,omitempty"`
	MayStop   *spec.Consent        `json:"mayStop,omitempty"`
	Processes []spec.ProcessStatus `json:"processes,omitempty"`
	// Probes is Member.Probes as the node knew it.
	Probes uint64 `json:"probes,omitempty"`
	// Position is what the position hook of a held member has printed.
	Position *int64 `json:"position,omitempty"`
	// Hooks has the last result of each hook that ran in this epoch.
	Hooks []spec.HookStatus `json:"hooks,omitempty"`
	// Backups has the results of the latest backups that ran in this epoch.
	Backups []BackupResult `json:"backups,omitempty"`
	// Restored is where the restore step has stopped, if it has filled the member's volumes in this epoch.
	Restored *string `json:"restored,omitempty"`
	// AwaitsRestore means that the member has failed to start because it has no database, and its archive has backups or cannot be read.
	AwaitsRestore bool `json:"awaitsRestore,omitempty"`
	// StaleSecrets are the first few secrets that differ from what the member was started with.
	StaleSecrets []spec.StaleSecret `json:"staleSecrets,omitempty"`
	// OutdatedFiles are the first few programs and libraries that the member runs, and that have changed on disk.
	OutdatedFiles []spec.OutdatedFile `json:"outdatedFiles,omitempty"`
	// ChangesSettled means that both lists have stayed the same for a while, so the upgrade or rotation is probably over.
	ChangesSettled bool `json:"changesSettled,omitempty"`
	// SecretOverrides are the first few paths on the node that take precedence over values that the cluster holds.
	SecretOverrides []string `json:"secretOverrides,omitempty"`
	// SecretComparisons cover the first few keys of those secrets, with the differences first. They are empty if the node
	// could not compare the values.
	SecretComparisons []spec.SecretComparison `json:"secretComparisons,omitempty"`
	// Replication is set for the members of a set with failover.
	Replication ReplicationReport `json:"replication,omitzero"`
	// Program is set for the members that run a built-in Program.
	Program ProgramReport `json:"program,omitzero"`
	// Certificate is set for the running members of a set with TLS.
	Certificate spec.CertificateStatus `json:"certificate,omitzero"`
	// Shells is set for the members that emulate an image.
	Shells Shells `json:"shells,omitzero"`
	// Reload is set for the running members that can reload.
	Reload ReloadReport `json:"reload,omitzero"`
}

// Identity is the address and ports that an ordinal keeps even while it does not run. It lives as long as its set or
// one of the ordinal's volumes.
type Identity struct {
	Namespace string         `json:"namespace"`
	Set       string         `json:"set"`
	Ordinal   int            `json:"ordinal"`
	Node      string         `json:"node"`
	IP        string         `json:"ip"`
	Ports     map[string]int `json:"ports,omitempty"`
	// Freed is when the ordinal's set and volumes were gone, or zero. From then on other ordinals may get the address
	// and ports, and this record only names their last holder.
	Freed time.Time `json:"freed,omitzero"`
}

// Service is a stored service. Auto means that it was created automatically for a set.
type Service struct {
	Meta spec.Meta        `json:"meta"`
	Spec spec.ServiceSpec `json:"spec"`
	Auto bool             `json:"auto,omitempty"`
	// MayOpen means that a manifest may open the service without spec.AnnotationOpen. It is false for a service that was
	// stored as only a DNS name by a cluster that could not forward connections, as in release 0.3.0.
	MayOpen bool `json:"mayOpen,omitempty"`
	// Open is nil unless the service forwards connections.
	Open *Opening `json:"open,omitempty"`
}

// Program is a stored Program.
type Program struct {
	Meta spec.Meta        `json:"meta"`
	Spec spec.ProgramSpec `json:"spec"`
	// Limited means that a limited account has written it.
	Limited bool `json:"limited,omitempty"`
}

// Revision is a template of a set; Number counts them.
type Revision struct {
	Namespace string        `json:"namespace"`
	Set       string        `json:"set"`
	Hash      string        `json:"hash"`
	Number    uint64        `json:"number"`
	Template  spec.Template `json:"template"`
	CreatedAt time.Time     `json:"createdAt"`
	// At, Who and Why describe the last request for this revision. Source is the template before Programs were merged
	// in. A revision created by a restore has none of them.
	At     time.Time `json:"at,omitzero"`
	Who    string    `json:"who,omitempty"`
	Why    string    `json:"why,omitempty"`
	Source *Source   `json:"source,omitempty"`
	// DownloadFailed means that the revision was replaced while a download was failing, before any member ran it.
	DownloadFailed bool `json:"downloadFailed,omitempty"`
	// Untried means that the revision is not recorded as having passed on any member. Revisions from before 0.7.0 lack this mark.
	Untried bool `json:"untried,omitempty"`
	// RolledOut means that all members were available with the revision before another one replaced it.
	RolledOut bool `json:"rolledOut,omitempty"`
}
