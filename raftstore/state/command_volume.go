package state

import "time"

// ReleaseVolume moves a retained directory to the trash, where it stays until At and is then deleted.
type ReleaseVolume struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	At        time.Time `json:"at"` // when it may be deleted; immediately if not in the future
	IfVersion uint64    `json:"ifVersion,omitempty"`
	// WholeSnapshot also releases the other volumes of the snapshot that this one belongs to.
	WholeSnapshot bool `json:"wholeSnapshot,omitempty"`
}

func (*ReleaseVolume) traits() Traits {
	return Traits{Kind: "ReleaseVolume", WhenFrozen: Refused, Scope: WithinSets}
}

// EmptyVolume lets a volume's node delete it from the trash, which cannot be undone. Planned, once ReleaseAt has passed.
type EmptyVolume struct {
	Namespace    string `json:"namespace"`
	Name         string `json:"name"`
	UID          string `json:"uid"`
	IfGeneration uint64 `json:"ifGeneration"`
}

func (*EmptyVolume) traits() Traits {
	return Traits{Kind: "EmptyVolume", WhenFrozen: Refused, Scope: WithinSets}
}

// UndoRelease cancels a release while the directory is still in the trash.
type UndoRelease struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// WholeSnapshot also brings back the other volumes of the snapshot that this one belongs to.
	WholeSnapshot bool `json:"wholeSnapshot,omitempty"`
}

func (c *UndoRelease) traits() Traits {
	return Traits{Kind: "UndoRelease", WhenFrozen: Accepted, Scope: ClusterWide, Object: "volume " + c.Name}
}

// AbandonVolume abandons a directory on a Lost or forgotten node, and frees its name for a new one elsewhere. By typing
// the name, the operator confirms that its member is not running. The directory is not used again unless it is adopted,
// and only a release deletes it.
type AbandonVolume struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
	// Missing means that the node is alive and last reported VolumeMissing. The operator confirms nothing then: the
	// member is asked to stop, and gets a new directory once its node reports it stopped.
	Missing bool `json:"missing,omitempty"`
}

func (*AbandonVolume) traits() Traits {
	return Traits{Kind: "AbandonVolume", WhenFrozen: Accepted, Scope: ClusterWide}
}

// AdoptVolume gives a directory that was found, abandoned or set aside to the member whose name it has.
type AdoptVolume struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
	// Together also adopts the directories that belong with this one (see View.Companions), and refuses an adoption
	// that would leave a member with directories on two nodes.
	Together bool `json:"together,omitempty"`
}

func (c *AdoptVolume) traits() Traits {
	return Traits{Kind: "AdoptVolume", WhenFrozen: Accepted, Scope: ClusterWide, Object: "volume " + c.Name}
}
