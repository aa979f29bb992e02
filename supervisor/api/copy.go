package api

// CopyCheck is what the nodes found when they checked the preconditions of a copy.
type CopyCheck struct {
	// Bytes is the disk space that the source volumes use. Free is the space available on the destination's disk.
	Bytes int64 `json:"bytes"`
	Free  int64 `json:"free"`
	// Length is the total length of the sources' files, including holes. An older node omits it.
	Length int64 `json:"length,omitempty"`
	// Tracked means that a move of the sources compares only the changed files while the member is stopped.
	Tracked bool `json:"tracked,omitempty"`
	// Problem is a clause that says why the copy cannot work, or "".
	Problem string `json:"problem,omitempty"`
	// Coverage is how much of the sources was checked.
	Coverage CopyCoverage `json:"coverage,omitempty"`
	// LeftOut are the accepted paths outside the volumes at which the member has writable data.
	LeftOut []string `json:"leftOut,omitempty"`
	// Omitted are other such paths, which a snapshot or a restore leaves out with only a warning.
	Omitted []string `json:"omitted,omitempty"`
	// Temporary are the paths in an image's temporary directories that may hold the member's only data. An older node omits them.
	Temporary []string `json:"temporary,omitempty"`
	// SortingLibc is the version of glibc on which the indexes of the sources depend, if any. Libc is the destination's version, if it is known.
	SortingLibc string `json:"sortingLibc,omitempty"`
	Libc        string `json:"libc,omitempty"`
	// Owners describes the sources of a move, by their names.
	Owners map[string]Ownership `json:"owners,omitempty"`
	// Disk is the destination's disk. An older node omits it.
	Disk CopyDisk `json:"disk,omitzero"`
	// OtherDisks are the further disks of a member whose volumes are in several storage classes.
	OtherDisks []CopyDisk `json:"otherDisks,omitempty"`
	// ClassBytes divides Bytes among the storage classes of the copies. An older node omits it.
	ClassBytes map[string]int64 `json:"classBytes,omitempty"`
}

// CopyCoverage is how much of a copy's sources a node has checked.
type CopyCoverage string

// The values of CopyCheck.Coverage.
const (
	CheckedAll         CopyCoverage = "All"
	CheckedSome        CopyCoverage = "Some" // the time ran out, so the first pass checks the rest
	CheckedByOlderNode CopyCoverage = ""     // the node does not look for data outside the volumes
)

// CopyDisk is the space that a copy needs on a disk, and the space that all copies together may use there.
type CopyDisk struct {
	// ID is the same for nodes that share the disk.
	ID        string `json:"id"`
	Needed    int64  `json:"needed"`
	Available int64  `json:"available"`
}

// Ownership names the user and the groups of a volume's files, whose IDs may differ between nodes.
type Ownership struct {
	// Owner is a user of the member's definition, or "" for the volume's configured owner. For a retained volume, it is
	// a user of the host, or "" for supd's own.
	Owner string `json:"owner,omitempty"`
	// Users lists all owners of the files if there are several. Root then makes the copy, and each file keeps its owner's name.
	Users []string `json:"users,omitempty"`
	// Groups omits the owner's primary group.
	Groups []string `json:"groups,omitempty"`
	// SetID names some of the setuid and setgid files, or is "" if there are none.
	SetID string `json:"setID,omitempty"`
	// Numeric means that all files keep their user and group IDs. The other fields are then empty.
	Numeric bool `json:"numeric,omitempty"`
}

// CopyAcceptance lists what a user agrees to leave out of a move, a snapshot or a restore.
type CopyAcceptance struct {
	// Outside are absolute paths on the nodes. Writable data at or below them does not prevent the copy.
	Outside []string `json:"outside,omitempty"`
}

// CopyProgress is the state of a pass that is running now.
type CopyProgress struct {
	// Volume is the name of the volume that is being filled.
	Volume string `json:"volume"`
	// Final is true for the pass that runs while the member is stopped.
	Final bool `json:"final,omitempty"`
	// Done and Total are bytes, and Rate is bytes per second. Total is 0 until the source has been measured, and in the
	// final pass of a move, which sends only the changes.
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
	Rate  int64 `json:"rate"`
}

// CopyQuestion asks a node to check its part of a copy: the source if it is From, and the destination if it is To.
type CopyQuestion struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinal   int    `json:"ordinal"`
	From      string `json:"from"`
	To        string `json:"to"`
	// Sources are the names of the volumes to copy. A rebuild has none.
	Sources []string `json:"sources,omitempty"`
	// Full lets a copy on the same node duplicate the data if the file system cannot clone files.
	Full bool `json:"full,omitempty"`
	// Bytes is the size of the sources, as node From has reported it.
	Bytes int64 `json:"bytes,omitempty"`
	// ChangesClass distinguishes a move on one node from a snapshot or a restore.
	ChangesClass bool `json:"changesClass,omitempty"`
	// ClassBytes and Owners are as node From has reported them.
	ClassBytes map[string]int64     `json:"classBytes,omitempty"`
	Owners     map[string]Ownership `json:"owners,omitempty"`
	// AcceptOutside is as in CopyAcceptance.
	AcceptOutside []string `json:"acceptOutside,omitempty"`
	// Index is the log index that the node must have applied before it answers.
	Index uint64 `json:"index,omitempty"`
}

// Clones reports whether the question is about a snapshot or a restore.
func (q CopyQuestion) Clones() bool { return q.From == q.To && !q.ChangesClass }

// CopyRequest names the pass of a move for which its destination requests the source's data.
type CopyRequest struct {
	Namespace string `json:"namespace"`
	// Volume is the name of the volume that is being filled.
	Volume string `json:"volume"`
	// Final is as in CopyProgress. Epoch is then the member's epoch that has ended.
	Final bool   `json:"final,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"`
	// Index is the log index at which the destination saw that the pass is due.
	Index uint64 `json:"index,omitempty"`
	// Baseline lets the source limit the pass to the changed files. A node of release 0.3.0 neither sends nor reads it.
	Baseline *CopyBaseline `json:"baseline,omitempty"`
}

// CopyBaseline describes what the destination of a move has from earlier passes.
type CopyBaseline struct {
	// ID names the source's record of the files that the copy has, or is "".
	ID string `json:"id,omitempty"`
	// Rehearse asks a pass beside the running member to compare as much as the final pass will.
	Rehearse bool `json:"rehearse,omitempty"`
}
