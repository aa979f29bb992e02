package spec

import "time"

// Node is the API object of one host.
type Node struct {
	APIVersion string     `json:"apiVersion"`
	Kind       string     `json:"kind"`
	Metadata   Meta       `json:"metadata"`
	Spec       NodeSpec   `json:"spec"`
	Status     NodeStatus `json:"status"`
}

// NodeSpec holds a node's address, labels and scheduling settings.
type NodeSpec struct {
	Address  string            `json:"address"`
	Labels   map[string]string `json:"labels"`
	Cordoned bool              `json:"cordoned"`
	// Draining means that the node's members are stopped or moved, and it gets no others until it is uncordoned.
	Draining bool `json:"draining"`
	// StorageClasses are the names of the classes in the node's configuration.
	StorageClasses []string `json:"storageClasses,omitempty"`
}

// NodeStatus is the state of a node. LeaseUntil is null, with a reason, if the leader was not queried or did not respond.
// Likewise, Keeper is null if the node was not queried or did not respond.
type NodeStatus struct {
	State            string     `json:"state"`
	Alive            bool       `json:"alive"`
	Leader           bool       `json:"leader"`
	Voter            bool       `json:"voter"`
	LeaseUntil       *time.Time `json:"leaseUntil"`
	LeaseUntilReason string     `json:"leaseUntilReason,omitempty"`
	Members          int        `json:"members"`
	Version          string     `json:"version"`
	Since            *time.Time `json:"since"`
	// API is the address of the node's API, as HOST:PORT.
	API string `json:"api,omitempty"`
	// Worker is set for a node that only runs members. EvictedAt is set for a node that the other nodes reject.
	Worker    bool       `json:"worker,omitempty"`
	EvictedAt *time.Time `json:"evictedAt,omitempty"`
	// NoFence explains why the node cannot guarantee that its members stop when its lease expires if both supd and the
	// keeper are down. No other node may then take them over. It is "" if the node can guarantee this.
	NoFence string `json:"noFence,omitempty"`

	// Drained means that the node is being drained and its keeper has reported that all members have exited.
	// Drain records who requested the drain, and DrainWaits lists what the drain is waiting for.
	Drained    bool   `json:"drained"`
	Drain      *Asked `json:"drain,omitempty"`
	DrainWaits []Wait `json:"drainWaits,omitempty"`
	// DrainMoves means that the drain moves members with volumes to other nodes. It is complete when all have moved.
	DrainMoves bool `json:"drainMoves,omitempty"`
	// Progress is set while a drain is under way.
	Progress *Progress `json:"progress,omitempty"`

	// Trouble describes what prevents the node's daemon from taking part in replication, or is "" if nothing does. It is
	// null, with a reason, if the node was not queried or did not respond.
	Trouble       *string `json:"trouble"`
	TroubleReason string  `json:"troubleReason,omitempty"`
	// CanVote reports whether a voter was able to vote when it was queried. It is null when Trouble is null.
	CanVote *bool `json:"canVote"`

	Keeper       *KeeperStatus `json:"keeper"`
	KeeperReason string        `json:"keeperReason,omitempty"`
	// Unconfirmed is set if the actual state of the node or its members may differ from what is shown.
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// KeeperStatus describes the process that holds a node's members.
type KeeperStatus struct {
	Version  string `json:"version"`
	Protocol int    `json:"protocol"`
	PID      int    `json:"pid"`
	// Cgroup is the directory of the members' cgroups. If it is "", members are tracked by process group instead.
	Cgroup string `json:"cgroup,omitempty"`
	// Controllers lists which of the memory, cpu, pids and io controllers are available for limiting members.
	Controllers []string       `json:"controllers"`
	Upgrade     KeeperUpgrades `json:"upgrade"`
}

// KeeperUpgrades describes a keeper's past upgrades and the next possible one.
type KeeperUpgrades struct {
	// Binary is the file that an upgrade would execute, and OnDisk is its version. OnDisk is null, with a reason, if the
	// version cannot be determined.
	Binary       string  `json:"binary,omitempty"`
	OnDisk       *string `json:"onDisk"`
	OnDiskReason string  `json:"onDiskReason,omitempty"`
	// Possible means that the version on disk differs from the running one.
	Possible bool       `json:"possible"`
	Done     int        `json:"done"`           // in-place upgrades since the process started
	From     string     `json:"from,omitempty"` // the previous version
	At       *time.Time `json:"at"`             // the time of the latest upgrade
	Refused  string     `json:"refused,omitempty"`
}
