package api

import "path"

// Stats is the current resource usage of nodes, members and volumes. Nodes measure it on request. It is not replicated.
type Stats struct {
	// Nodes is empty for an account that is limited to namespaces.
	Nodes   []NodeStats   `json:"nodes"`
	Members []MemberStats `json:"members"`
	Volumes []VolumeStats `json:"volumes"`
}

// NodeStats is the capacity and resource usage of a host.
type NodeStats struct {
	Name string `json:"name"`
	// Reason explains why the node was not measured. If it is set, all numbers are 0.
	Reason string `json:"reason,omitempty"`
	CPUs   int    `json:"cpus"`
	// CPUMilli is the recent CPU usage, in thousandths of a CPU.
	CPUMilli int64 `json:"cpuMilli"`
	// MemoryBytes is the memory in use, excluding caches that the kernel can drop.
	MemoryBytes      int64       `json:"memoryBytes"`
	MemoryTotalBytes int64       `json:"memoryTotalBytes"`
	Disks            []DiskStats `json:"disks"`
}

// The disks of a node. Both may be the same file system.
const (
	DiskVolumes = "volumes" // holds the members' volumes
	DiskState   = "state"   // holds the data directory, with the Raft log
)

// VolumesDisk returns the name of the disk that holds the volumes of a storage class, which may be "".
func VolumesDisk(class string) string { return path.Join(DiskVolumes, class) }

// DiskStats describes the file system that holds a directory.
type DiskStats struct {
	Name string `json:"name"`
	Path string `json:"path"`
	// StorageClass is set for the disk of a class. Its Name is then VolumesDisk of that class.
	StorageClass string `json:"storageClass,omitempty"`
	// Reason explains why the disk was not measured. If it is set, the numbers are 0.
	Reason    string `json:"reason,omitempty"`
	SizeBytes int64  `json:"sizeBytes"`
	// FreeBytes is the space available to users other than root.
	FreeBytes int64 `json:"freeBytes"`
	// Inodes is 0 if the file system has no fixed number of them, or if the node runs release 0.8.0 or older.
	Inodes     uint64 `json:"inodes,omitempty"`
	FreeInodes uint64 `json:"freeInodes,omitempty"`
}

// MemberStats is the combined resource usage of a member's processes.
type MemberStats struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Set       string `json:"set"`
	Node      string `json:"node"`
	// Reason explains why CPU and memory were not measured. If it is set, they are 0.
	Reason string `json:"reason,omitempty"`
	// CPUMilli is the recent CPU usage, in thousandths of a CPU.
	CPUMilli int64 `json:"cpuMilli"`
	// CPUSeconds counts from the daemon's first measurement of the member.
	CPUSeconds float64 `json:"cpuSeconds"`
	// MemoryBytes is resident memory.
	MemoryBytes int64 `json:"memoryBytes"`
	// DiskBytes is the total usage of the member's volumes. It is null if there are none or one was not measured.
	DiskBytes *int64 `json:"diskBytes"`
	// ProgramOutdated means that a program or library that the member runs has been replaced or removed on disk.
	ProgramOutdated bool `json:"programOutdated"`
	// ProgramUnknown means that the keeper did not report whether the program is outdated. The keeper of 0.1.0 cannot.
	ProgramUnknown bool `json:"programUnknown,omitempty"`
}

// VolumeStats is the disk usage of a volume.
type VolumeStats struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Set       string `json:"set"`
	Member    string `json:"member"`
	Node      string `json:"node"`
	// Reason explains why UsedBytes was not measured. If it is set, UsedBytes is 0.
	Reason    string `json:"reason,omitempty"`
	UsedBytes int64  `json:"usedBytes"`
	// SizeBytes is the size in the definition, or 0.
	SizeBytes int64 `json:"sizeBytes"`
	// Disk is set if the volume is on a different file system from the other volumes of its storage class.
	Disk *DiskStats `json:"disk,omitempty"`
	// Quota is set if the volume has a size limit. Its SizeBytes is the limit, and its FreeBytes is the space left below it.
	Quota *DiskStats `json:"quota,omitempty"`
}

// Measured holds the measurements of one node. Members and volumes are keyed by "NAMESPACE/NAME" and carry only
// numbers or a Reason.
type Measured struct {
	Node    NodeStats              `json:"node"`
	Members map[string]MemberStats `json:"members"`
	Volumes map[string]VolumeStats `json:"volumes"`
	// MembersReason explains why no member was measured.
	MembersReason string `json:"membersReason,omitempty"`
	// Obstacles have the same keys as Members. Nodes of 0.3.0 and earlier report none.
	Obstacles map[string][]Obstacle `json:"obstacles,omitempty"`
}
