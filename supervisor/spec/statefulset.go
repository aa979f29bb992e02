package spec

// StatefulSet is the desired state of a set: N ordered members that share one template. It is also the API object.
// The server fills in Status and ignores it on input.
type StatefulSet struct {
	// The API version. Must be supd/v1.
	APIVersion string `json:"apiVersion"`
	// The kind of object. Must be StatefulSet.
	Kind string `json:"kind"`
	// The object's name, namespace, labels and annotations.
	Metadata Meta `json:"metadata"`
	// The desired state of the set.
	Spec StatefulSetSpec `json:"spec"`
	// The current state of the set. Set by the server.
	Status *StatefulSetStatus `json:"status,omitempty"`
}

// Pod management policies.
const (
	OrderedReady   = "OrderedReady"
	OrderedStarted = "OrderedStarted"
	Parallel       = "Parallel"
)

// Update strategies.
const (
	RollingUpdate = "RollingUpdate"
	OnDelete      = "OnDelete"
	Recreate      = "Recreate"
)

// Retention policies of volumes.
const (
	Retain = "Retain"
	Delete = "Delete"
)

// Policies for members on a lost node.
const (
	Keep  = "Keep"
	Fence = "Fence"
)

// Network modes, and modes of name resolution inside a member.
const (
	NetworkMember  = "Member"
	NetworkNode    = "Node"
	NetworkPool    = "Pool"
	ResolvePrivate = "Private"
	ResolveHost    = "Host"
)

// Isolation modes, which control what members can see of each other.
const (
	IsolationPrivate = "Private"
	IsolationHost    = "Host"
)

// StatefulSetSpec is the definition of a set. Default fills in omitted fields, and Validate reports invalid ones. The
// strings under Init and Processes that are documented as templates use HCL's template language.
type StatefulSetSpec struct {
	// The number of members, up to 10000. If omitted, a new set has one member and an existing set keeps its current
	// replica count.
	Replicas *int `json:"replicas,omitempty"`
	// The service name used in the members' DNS names: web-0.NAME.NAMESPACE.svc.ZONE. Default: the set's name.
	ServiceName string `json:"serviceName,omitempty"`
	// Controls how members are numbered.
	Ordinals *Ordinals `json:"ordinals,omitempty"`
	// Controls when a member starts for the first time. OrderedReady (default) waits until all members with lower
	// ordinals are available. OrderedStarted waits until they have passed their startup probes, or have run for one
	// second if they have no startup probe. Parallel does not wait.
	PodManagementPolicy string `json:"podManagementPolicy,omitempty"`
	// Controls how members are updated when the template changes.
	UpdateStrategy UpdateStrategy `json:"updateStrategy,omitzero"`
	// How long a member must stay ready before it counts as available. If omitted, only rollouts and restarts wait, for
	// 10s after each member. Set it to 0s to disable waiting.
	MinReady *Duration `json:"minReady,omitempty"`
	// How long the set can go without progress before it is reported as stalled. Default: 10m.
	ProgressDeadline *Duration `json:"progressDeadline,omitempty"`
	// If true, a stalled rollout automatically rolls back to the last revision that all members ran. Default: false.
	AutoRollback bool `json:"autoRollback,omitempty"`
	// The number of old, unused revisions to keep for supctl rollout undo. Default: 10.
	RevisionHistoryLimit *int `json:"revisionHistoryLimit,omitempty"`
	// Controls what happens to a member's volumes after the member is removed.
	VolumeRetention VolumeRetention `json:"volumeRetention,omitzero"`
	// Controls what a member does when its node loses contact with the leader. With Fence, the member stops before the
	// node's lease expires and is started on another node. With Keep, the member keeps running and is not started
	// anywhere else. Default: Keep if the set has volumes or a writable hostPath, otherwise Fence.
	OnNodeLoss string `json:"onNodeLoss,omitempty"`
	// Makes one member the primary of a database, and promotes a replica when the primary fails. It can be added or
	// removed only while the set has at most one member.
	Failover *FailoverSpec `json:"failover,omitempty"`
	// Gives each member a certificate, which supd renews. A running set with several members must add or remove the block
	// in two rollouts, with required = false in between.
	TLS *TLSSpec `json:"tls,omitempty"`
	// Keeps backups of the set's database in a shared directory or on S3, and tests them.
	Archive *ArchiveSpec `json:"archive,omitempty"`
	// Fills a new set from an archive.
	Restore *RestoreSpec `json:"restore,omitempty"`
	// Settings of the database server, by name, for the built-in Programs of PostgreSQL, MariaDB, Redis and Valkey. Running
	// members load a change without a restart, and supctl status lists the settings that need one.
	Settings map[string]string `json:"settings,omitempty"`
	// Lines of PostgreSQL's pg_hba.conf. If there are any, only these rules admit network clients, after supd's own.
	Access []string `json:"access,omitempty"`
	// PostgreSQL roles that can log in with a password.
	Logins []Login `json:"logins,omitempty"`
	// PostgreSQL databases to create.
	Databases []Database `json:"databases,omitempty"`
	// Controls how members get their addresses and resolve names.
	Network Network `json:"network,omitzero"`
	// Controls how members are isolated from each other. With Private, each member has its own PIDs and shared memory,
	// and cannot see other members' processes or directories. This requires supd to run as root. With Host, a member
	// sees everything that its user can see, like hostPID in Kubernetes. Default: Host. Members in a namespace that has
	// rules are always Private.
	Isolation string `json:"isolation,omitempty"`
	// If true, processes get the defaults of a systemd service, as listed in the reference for systemd units. For example,
	// a member has its host's name, the stop signal also reaches child processes, and the init steps run before every restart.
	// It cannot be combined with images. Default: false.
	SystemdDefaults bool `json:"systemdDefaults,omitempty"`
	// Controls which nodes members can be assigned to.
	Placement Placement `json:"placement,omitzero"`
	// Persistent directories. Each member has its own, and keeps them across restarts, scale-downs and deletion of the set.
	Volumes []VolumeSpec `json:"volumes,omitempty"`
	// Temporary directories that are emptied every time the member starts, like emptyDir in Kubernetes.
	Scratch []ScratchDir `json:"scratch,omitempty"`
	// Files and archives that each node downloads and verifies before it starts or updates a member.
	Artifacts []Artifact `json:"artifacts,omitempty"`
	// Controls how processes with an image run. With Pull, nodes download the image, and the process runs inside it. With
	// Host, a Program runs the node's own software instead. If omitted, a set keeps its mode, and a new set gets the
	// cluster's default, which is Host unless an admin has changed it.
	ImageMode string `json:"images,omitempty"`
	// The names of secrets with credentials for registries, as created by supctl create secret docker-registry. They are
	// used only with images = Pull.
	ImagePullSecrets []string `json:"imagePullSecrets,omitempty"`
	// Steps that run in order before the processes start. Each step must exit with status 0.
	Init []InitStep `json:"init,omitempty"`
	// The processes that each member runs. At least one is required. The first is the main process.
	Processes []Process `json:"processes"`
}

// Ordinals controls how members are numbered.
type Ordinals struct {
	// The ordinal of the first member. Default: 0.
	Start int `json:"start"`
}

// UpdateStrategy controls how members are updated when the template changes.
type UpdateStrategy struct {
	// RollingUpdate (default) restarts members one after another, starting with the highest ordinal. OnDelete does not
	// restart members, and each one picks up the change the next time it starts. Recreate stops all members and then
	// starts them again.
	Type string `json:"type,omitempty"`
	// Options for the RollingUpdate strategy.
	RollingUpdate *RollingUpdateOptions `json:"rollingUpdate,omitempty"`
}

// RollingUpdateOptions limit a rolling update.
type RollingUpdateOptions struct {
	// Members with an ordinal lower than this value are not restarted when the template changes. Default: 0, which
	// updates all members.
	Partition int `json:"partition,omitempty"`
	// The maximum number of members that can be unavailable during a rollout, restart or drain. Specify a number or a
	// percentage of replicas. A percentage is rounded down, to a minimum of 1. Default: 1.
	MaxUnavailable IntOrString `json:"maxUnavailable,omitempty"`
	// A role, such as leader. The member with this role is restarted last. Requires a process with a role probe.
	RoleLast string `json:"roleLast,omitempty"`
}

// VolumeRetention controls what happens to the volumes of removed members. Each field is Retain or Delete.
type VolumeRetention struct {
	// What happens to a member's volumes after a scale-down. Retain (default) keeps them in case the member is added
	// again. Delete moves them to the trash.
	WhenScaled string `json:"whenScaled,omitempty"`
	// What happens to the volumes after the set is deleted. Retain (default) keeps them. Delete moves them to the trash.
	WhenDeleted string `json:"whenDeleted,omitempty"`
}

// Network controls how members get their addresses and resolve names.
type Network struct {
	// With Pool, each member gets an address from the cluster's address pool, and has its own localhost and ports. With
	// Node, members use their node's address. With Member, each member gets a loopback address if the cluster uses the
	// loopback address plan, and otherwise behaves as with Pool. The default for a new set is Pool if the cluster has a
	// pool, Member if it uses the loopback plan, and otherwise Node. Switching between Node and Pool triggers a rollout.
	// Other changes are rejected.
	Mode string `json:"mode,omitempty"`
	// With Private (default), members get their own /etc/hosts, resolv.conf and nsswitch.conf so that they can resolve
	// cluster names. With Host, they use the host's files. Members always use the host's files if supd does not run as root.
	Resolve string `json:"resolve,omitempty"`
	// The IPv4 and IPv6 ranges of the clients that may connect to the members' own addresses, such as 10.0.0.0/24. Nodes
	// and members may always connect. To admit only those, specify ["cluster"]. This covers all ports in mode Pool, and the
	// declared ports in mode Node. A service that forwards connections has its own allow. Default: all clients.
	Allow *[]string `json:"allow,omitempty"`
}

// Placement restricts the nodes that a member can be assigned to.
type Placement struct {
	// Labels that a node must have.
	NodeSelector map[string]string `json:"nodeSelector,omitempty"`
	// Node affinity terms. A node must match at least one term, in addition to nodeSelector.
	NodeAffinity []NodeTerm `json:"nodeAffinity,omitempty"`
	// What to spread members across: node (default), or the key of a node label such as rack.
	Spread string `json:"spread,omitempty"`
	// The maximum number of the set's members on one node. Default: 0 (no limit), or 1 with failover.
	MaxPerNode int `json:"maxPerNode,omitempty"`
	// The key of a node label, such as zone. At most one member is placed on the nodes that share a value for this label.
	OnePer string `json:"onePer,omitempty"`
}

// VolumeSpec requests one directory per member.
type VolumeSpec struct {
	// The name of the volume. For example, data creates data-web-0 for member web-0, and is ${volume.data} in templates.
	Name string `json:"name"`
	// The expected size, such as 10Gi. It is a limit only on nodes that have enforce_sizes.
	Size Quantity `json:"size,omitempty"`
	// The path at which the volume is mounted for all processes and init steps. Requires supd to run as root. If
	// omitted, use ${volume.NAME} to find the directory.
	MountPath string `json:"mountPath,omitempty"`
	// The permissions of a newly created directory, in octal. Default: 0700.
	Mode string `json:"mode,omitempty"`
	// The owner of a newly created directory: USER, USER:GROUP or :GROUP. Default: the user and group of the main process.
	Owner string `json:"owner,omitempty"`
	// If true, only one instance of this volume can exist, which limits the set to one member. Default: false.
	Single bool `json:"single,omitempty"`
	// The storage class, which selects the disk for a newly created directory. Members are placed only on nodes that have
	// it. Default: the class named default if the node has one, and otherwise the node's data directory.
	StorageClass string `json:"storageClass,omitempty"`
}

// ScratchDir is a directory that is emptied every time the member starts.
type ScratchDir struct {
	// The name of the scratch directory. Templates refer to it as ${volume.NAME}.
	Name string `json:"name"`
	// The path at which the directory is mounted for all processes and init steps. Requires supd to run as root.
	MountPath string `json:"mountPath,omitempty"`
}
