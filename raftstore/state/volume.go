package state

import (
	"time"

	"supd/supervisor/spec"
)

// Volume is a data directory and its claim.
type Volume struct {
	Namespace string        `json:"namespace"`
	Set       string        `json:"set"`
	Template  string        `json:"template"`
	Ordinal   int           `json:"ordinal"`
	UID       string        `json:"uid"`
	Node      string        `json:"node"`
	Size      spec.Quantity `json:"size,omitempty"`
	Mode      string        `json:"mode,omitempty"`
	Owner     string        `json:"owner,omitempty"`
	Phase     string        `json:"phase"`
	// StorageClass holds the directory, or is "" for the node's data directory. It never changes once the directory exists.
	StorageClass string `json:"storageClass,omitempty"`
	// Made means that the directory exists on its node. Path is the host path of its data.
	Made bool   `json:"made,omitempty"`
	Path string `json:"path,omitempty"`
	// MemberPath is the path at which the member sees the data. It is empty while that has always been Path.
	MemberPath string `json:"memberPath,omitempty"`
	// ReleaseAt is when a Releasing volume may be deleted from the trash. Trashed means that its node has moved it
	// there, and Undo that it must be restored.
	ReleaseAt time.Time `json:"releaseAt,omitzero"`
	Trashed   bool      `json:"trashed,omitempty"`
	Undo      bool      `json:"undo,omitempty"`
	// Emptying allows the node to delete the directory. Nothing else does.
	Emptying bool `json:"emptying,omitempty"`
	// Returned means that the volume was bound again after it was retained.
	Returned bool `json:"returned,omitempty"`
	// Added means that the member had already run, so its once-only steps were done without this volume.
	Added bool `json:"added,omitempty"`
	// LastEpoch and UsedAt are the epoch and time of the last start on the directory. Nodes report them for found and
	// abandoned directories.
	LastEpoch uint64    `json:"lastEpoch,omitempty"`
	UsedAt    time.Time `json:"usedAt,omitzero"`
	// Run is the latest mark that the directory has had. Its node refuses a copy that lacks it.
	Run spec.RunMark `json:"run,omitzero"`
	// Sighting is another node's report of this directory since the member's last start (see View.DiskMovedTo).
	Sighting Sighting `json:"sighting,omitzero"`
	// Used means that the member was started since the volume was added, so the directory may exist unreported.
	Used bool `json:"used,omitempty"`
	// AbandonedAt is when an operator abandoned the volume. From then on it is called NAME.UID8. Marked means that its
	// node has recorded that on disk.
	AbandonedAt time.Time `json:"abandonedAt,omitzero"`
	Marked      bool      `json:"marked,omitempty"`
	// Aside means that the volume was released and a newer one has its name. It is also called NAME.UID8.
	Aside bool `json:"aside,omitempty"`
	// From is the cluster id in the marker of a found directory. While it is Found it is called NAME.UID8, and
	// AbandonedAt is when it was found.
	From string `json:"from,omitempty"`
	// Taken means that this volume replaces its member's present one once the member has stopped. Revived means that it
	// is in use again after being abandoned, so its node must remove the mark.
	Taken   bool `json:"taken,omitempty"`
	Revived bool `json:"revived,omitempty"`
	// Copy is set in phase Copying, and Snapshot for a volume of a snapshot. Such volumes are called NAME.UID8, and
	// AbandonedAt is when they were created.
	Copy     *Copy     `json:"copy,omitempty"`
	Snapshot *Snapshot `json:"snapshot,omitempty"`
	// Restored means that the application still lists the member, although a restore or the deletion of its set has removed it (see
	// View.IsReturning), or although it had begun to join with other volumes (see regainData). The member's next start ends the flag.
	Restored bool `json:"restored,omitempty"`
	// Inherited means that the volume has a member's data from a cluster that had formed, and that no formed set has used it since
	// (see set_resume.go).
	Inherited bool `json:"inherited,omitempty"`
	// Unfilled means that the volume was created for a restore from an archive or awaits one, and that no member has had a database since.
	Unfilled bool `json:"unfilled,omitempty"`
	// Limit is the node's last report on the enforcement of Size.
	Limit SizeLimit `json:"limit,omitzero"`
	// Role is set for the directories of a set with failover.
	Role VolumeRole `json:"role,omitzero"`
	// LastMove is the outcome of the latest move of a retained volume.
	LastMove *EndedMove `json:"lastMove,omitempty"`
	// MovedTo is the UID of the volume that has this one's data after one or more moves.
	MovedTo string `json:"movedTo,omitempty"`
	// OfImage means that the volume's set ran pulled images when it was last deleted. A new set of that name does too.
	OfImage bool `json:"ofImage,omitempty"`

	Reason     string    `json:"reason,omitempty"`
	Message    string    `json:"message,omitempty"`
	CreatedAt  time.Time `json:"createdAt"`
	Generation uint64    `json:"generation"`
	Index      uint64    `json:"index"`
}

// setDirectory makes the record stand for another directory. It clears the run mark and the sighting, which describe the previous
// directory. The node would otherwise refuse the new one as an older copy, because it lacks that run mark.
func (v *Volume) setDirectory(uid, node, class string) {
	v.UID, v.Node, v.StorageClass = uid, node, class
	v.Run = spec.RunMark{}
	v.Sighting = Sighting{}
}

// Name is "data-web-0", or "data-web-0.1a2b3c4d" once it is abandoned or set aside.
func (v *Volume) Name() string {
	if v.Current() {
		return v.ClaimName()
	}
	return v.AsideName()
}

// Current reports whether this is the directory that its ordinal uses, or would get when it starts. An ordinal can have several
// directories for one volume, such as abandoned ones and snapshots. Only the current one has the plain name (data-web-0), which is
// called the claim name.
func (v *Volume) Current() bool { return v.AbandonedAt.IsZero() && !v.Aside }

// AsideName is "data-web-0.1a2b3c4d", the name that the volume has when it is not current.
func (v *Volume) AsideName() string { return v.ClaimName() + "." + v.UID[:min(8, len(v.UID))] }

// ClaimName is "data-web-0": the name that the volume has or had, and that is stored in its marker.
func (v *Volume) ClaimName() string { return spec.VolumeName(v.Template, v.Set, v.Ordinal) }

// Member is "web-0".
func (v *Volume) Member() string { return spec.MemberName(v.Set, v.Ordinal) }

// isFor reports whether the volume belongs to this template of this member. The name alone does not show that, because
// template "a-b" of set "c" and template "a" of set "b-c" give the same name.
func (v *Volume) isFor(set string, ordinal int, template string) bool {
	return v.Set == set && v.Ordinal == ordinal && v.Template == template
}
