// Package volumes manages the members' data directories on this host. It creates, finds, claims, trashes, restores and
// deletes them. The volume directory holds the member's data and supd's records about it:
//
//	DIR/NAMESPACE/NAME.UID8/          owned by the daemon's user, mode 0711
//	    marker                        identity: cluster, volume, template, ordinal
//	    claim                         the writer: epoch, node, completed once steps
//	    a-mark/, z-mark/              the member's last start or stop, which reveals an older or unfinished copy
//	    lock.PROCESS                  flock'ed by the keeper and by every process of the member
//	    data/                         the member's data, which this package does not interpret
//
// A released volume stays in DIR/.trash/NAMESPACE/NAME.UID8 until it is deleted. A volume directory whose marker does not match
// the claim is never adopted or deleted. A symbolic link in the path is an error and is never followed.
//
// A Pool starts no goroutines, and is safe for concurrent use. Pools holds one for each storage class.
package volumes

import (
	"log/slog"
	"os"

	"supd/supervisor/spec"
)

// Options of a Pool.
type Options struct {
	// Dir is the absolute path of the directory that holds the volume directories. It is created with the first volume.
	Dir string
	// ClusterID returns the ID of this cluster. It is called on every use, because a daemon learns the ID after it has
	// started. It is not used for a Claim that has its own ClusterID.
	ClusterID func() string
	// Home is the directory, outside the pool's disk, where the node records the ID of its pool. If it is empty, any
	// directory is accepted as the pool.
	Home string
	// Made lists the UIDs of the volumes that the node has created. They identify a pool that has no ID yet.
	// May be nil.
	Made   func() ([]string, error)
	Logger *slog.Logger
	// Fault is called before every change on disk, and may return an error to inject. It is nil except in tests.
	Fault Fault
}

// Fault returns the error to inject for an operation, such as "rename" or "write", on path, or nil.
type Fault func(op, path string) error

// Claim is what the log knows about a volume: it identifies the volume, and describes how to create it if it is new. It is not the
// claim file, which records the epoch that may write (see claimRecord).
type Claim struct {
	ClusterID string // "": Options.ClusterID
	Namespace string
	Set       string
	Template  string
	Ordinal   int
	Name      string // "data-web-0"
	UID       string // the volume's
	// Class is the volume's storage class, and Path is where its data was last seen. Only Pools reads them.
	Class, Path string
	// From is the id of another cluster that the marker may name, for a volume that was found and adopted. Ensure
	// rewrites the marker to ours.
	From string
	// Revived means that the volume was abandoned and has been adopted again. Ensure removes the file that marks it as abandoned.
	Revived bool
	// Made means that the log shows that the directory exists. It is then never recreated, and a missing one is ErrMissing.
	Made bool
	// Run is the latest run mark that the log has for the volume. A directory with an older one is refused with ErrOutdated.
	Run spec.RunMark
	// Mode is the mode of a new data directory, 0700 by default. OwnerUID and OwnerGID apply if HasOwner is set, and
	// otherwise the daemon's user owns it. Mode and owner are never changed afterwards.
	Mode     os.FileMode
	HasOwner bool
	OwnerUID int
	OwnerGID int
}

// Dir holds the paths of a volume.
type Dir struct {
	// VolumeDir holds the marker, the claim and the locks. Data is the member's directory in it.
	VolumeDir string
	Data      string
}
