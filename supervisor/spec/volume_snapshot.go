package spec

import "time"

// VolumeSnapshotInfo describes the snapshot that a volume belongs to.
type VolumeSnapshotInfo struct {
	// ID distinguishes snapshots of the same name, which can exist after one of them was released.
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	TakenAt time.Time `json:"takenAt"`
	// RevisionName is the newest revision that a member had run. Revision is its number, or 0 if the set's history no
	// longer has it.
	RevisionName string `json:"revisionName,omitempty"`
	Revision     uint64 `json:"revision,omitempty"`
	// Volumes is how many volumes the snapshot was taken of. A restore needs all of them.
	Volumes int `json:"volumes"`
}

// The operations that copy all volumes of a stopped set.
const (
	OperationSnapshot = "snapshot"
	OperationRestore  = "restore"
)

// States of a snapshot or restore.
const (
	SetCopyRunning   = "Running"
	SetCopySucceeded = "Succeeded"
	SetCopyCancelled = "Cancelled" // by a user
	SetCopyFailed    = "Failed"
)

// SetCopy is a snapshot or a restore of a set's volumes.
type SetCopy struct {
	Asked

	ID string `json:"id"`
	// Operation is "snapshot" or "restore", and Snapshot names the snapshot that is taken or restored.
	Operation string `json:"operation"`
	Snapshot  string `json:"snapshot"`
	State     string `json:"state"`
	// Message is a clause that says why the operation failed, or why supd is retrying a copy.
	Message string     `json:"message,omitempty"`
	EndedAt *time.Time `json:"endedAt,omitempty"`
	// Copied is how many of the Volumes are complete. Both are omitted after the operation has ended.
	Volumes int `json:"volumes,omitempty"`
	Copied  int `json:"copied,omitempty"`
}
