package api

import "supd/supervisor/spec"

// SetCopyRequest is the body of a request for a snapshot or a restore of a set's volumes.
type SetCopyRequest struct {
	// Snapshot is the name of the snapshot to take or to restore.
	Snapshot string `json:"snapshot"`
	// Copy allows full copies on file systems that cannot clone files.
	Copy bool `json:"copy,omitempty"`
	// Confirm must be the set's name for a restore, except in a dry run.
	Confirm string `json:"confirm,omitempty"`
	// Accept allows a copy that leaves out data.
	Accept *CopyAcceptance `json:"accept,omitempty"`
}

// SetCopyBegun is the response to a SetCopyRequest.
type SetCopyBegun struct {
	spec.SetCopy

	// Of describes the snapshot that is taken or restored.
	Of spec.VolumeSnapshotInfo `json:"of"`
	// Bytes is the disk space that the source volumes use. It is too low if they have too many files to count quickly.
	Bytes int64 `json:"bytes"`
}
