package spec

import (
	"fmt"
	"time"
)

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
	// Transfer adds up the copies that are running now. It is set only if you request a single set.
	Transfer *Transfer `json:"transfer,omitempty"`
}

// Subject is "snapshot NAME" or "the restore of snapshot NAME".
func (c *SetCopy) Subject() string {
	if c.Operation == OperationRestore {
		return "the restore of snapshot " + c.Snapshot
	}
	return "snapshot " + c.Snapshot
}

// Summary describes the state of the operation.
func (c *SetCopy) Summary() string {
	switch c.State {
	case SetCopySucceeded:
		return c.Subject() + " is complete"
	case SetCopyCancelled:
		return c.Subject() + " was cancelled by a user, and the set's volumes are unchanged"
	case SetCopyFailed:
		return c.Subject() + " failed, and the set's volumes are unchanged. Cause: " + c.Message
	}
	text := fmt.Sprintf("%s is in progress (volumes copied: %d of %d)", c.Subject(), c.Copied, c.Volumes)
	if c.Message != "" {
		text += ". A copy was interrupted: " + c.Message
	}
	return text
}
