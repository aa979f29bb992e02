package state

import (
	"time"

	"supd/supervisor/spec"
)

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

func (c *ReleaseVolume) apply(t *tx) *spec.Error {
	old := t.Volume(c.Namespace, c.Name)
	if old == nil {
		return notFound("volume", c.Namespace, c.Name)
	}
	if err := checkVersion("volume", c.Name, c.IfVersion, old.Index); err != nil {
		return err
	}
	if c.WholeSnapshot {
		return t.releaseSnapshot(old, c)
	}
	if err := t.checkSingleRecord(old); err != nil {
		return err
	}
	switch old.Phase {
	case spec.VolumeReleasing:
		if old.Emptying || (!old.Undo && !c.At.Before(old.ReleaseAt)) {
			return nil
		}
	case spec.VolumeRetained, spec.VolumeAbandoned, spec.VolumeFound, spec.VolumeSnapshot:
	case spec.VolumeCopying:
		return refuse(spec.ReasonVolumeInUse, "cannot release volume %s: it is an unfinished copy. To discard it, cancel the operation that creates it. For details, run: supctl explain %s", c.Name, spec.WithNamespace(old.Set, c.Namespace))
	default:
		return refuse(spec.ReasonVolumeInUse, "cannot release volume %s: it is %s and in use by member %s. Only a retained volume can be released. Scale down or delete the set first",
			c.Name, old.Phase, old.Member())
	}
	v := t.revise(old)
	if t.Node(v.Node) == nil {
		t.dropVolume(v, "volume released and its record removed. Its directory will not be deleted, because node "+v.Node+" was forgotten")
		return nil
	}
	v.Trashed = v.Trashed && !v.Undo // its node may have brought it back, and not reported it yet
	v.ReleaseAt, v.Undo = c.At.UTC(), false
	t.moveVolume(v, spec.VolumeReleasing)
	t.event(c.Namespace, "volume/"+c.Name, "Released", "volume released. Its directory on node %s is moved to the trash and will be deleted after %s", v.Node, v.ReleaseAt.Format(timeForm))
	t.restoreClaimName(v.Namespace, v.ClaimName())
	return nil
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

func (c *EmptyVolume) apply(t *tx) *spec.Error {
	old := t.Volume(c.Namespace, c.Name)
	if old == nil || old.UID != c.UID || old.Generation != c.IfGeneration {
		return stale("volume %s was modified concurrently", c.Name)
	}
	if !old.InTrash() || !old.Trashed {
		return refuse("NotReleased", "volume %s is not in the trash", c.Name)
	}
	if t.now.Before(old.ReleaseAt) {
		return refuse("TooEarly", "volume %s must stay in the trash until %s", c.Name, old.ReleaseAt)
	}
	v := t.revise(old)
	v.Emptying = true
	t.saveVolume(v)
	return nil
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

func (c *UndoRelease) apply(t *tx) *spec.Error {
	old := t.Volume(c.Namespace, c.Name)
	if old == nil {
		return notFound("volume", c.Namespace, c.Name)
	}
	if c.WholeSnapshot {
		return t.undoSnapshotRelease(old)
	}
	if old.Phase != spec.VolumeReleasing {
		return refuse("NotReleased", "cannot undo the release of volume %s: it is %s and has not been released", c.Name, old.Phase)
	}
	if old.Emptying {
		return refuse("TooLate", "cannot undo the release of volume %s: its time in the trash ended at %s, and its directory is being deleted", c.Name, old.ReleaseAt)
	}
	if old.Copy != nil {
		return refuse("TooLate", "cannot undo the release of volume %s: it is a copy whose operation was cancelled, and is being deleted", c.Name)
	}
	if old.Undo {
		return nil
	}
	v := t.revise(old)
	v.Undo = true
	t.saveVolume(v)
	t.event(c.Namespace, "volume/"+c.Name, "UndoRelease", "release undone. Restoring the directory from the trash")
	// A newer directory that exists keeps the name, even without a member. This one gets the name back when the newer
	// one is released.
	if holder := t.Volume(v.Namespace, v.ClaimName()); v.Aside && (holder == nil || holder.InTrash() || (holder.Phase == spec.VolumeRetained && !holder.Made)) {
		t.makeCurrent(t.revise(v), v.Phase, returned)
	}
	return nil
}

// observeVolume records what a node did with one of its directories.
func (t *tx) observeVolume(node string, r VolumeReport) {
	old := t.Volume(r.Namespace, r.Name)
	if old == nil || old.UID != r.UID || old.Node != node {
		return
	}
	if r.Event == VolumeLimited {
		t.observeLimit(old, r.Limit)
		return
	}
	if old.Phase == spec.VolumeCopying {
		t.observeCopy(old, r)
		return
	}
	v, phase := *old, old.Phase
	v.Reason, v.Message = "", ""
	object := "volume/" + r.Name
	switch r.Event {
	case VolumeMade:
		if old.Shows(r) {
			return
		}
		v.Made, v.Path = true, r.Path
		if r.MemberPath != "" {
			v.MemberPath = r.MemberPath
		}
		if v.Phase == spec.VolumePending {
			phase = spec.VolumeBound
			t.event(r.Namespace, object, "Bound", "bound to directory %s on node %s", r.Path, node)
		}
	case VolumeTrashed:
		if v.Phase != spec.VolumeReleasing || v.Trashed {
			return
		}
		v.Trashed = true
		t.event(r.Namespace, object, "Trashed", "moved the directory to the trash on node %s", node)
	case VolumeRestored:
		if !v.Returning() {
			return
		}
		phase, v.Undo, v.Trashed = spec.VolumeRetained, false, false
		if !v.AbandonedAt.IsZero() {
			phase = spec.VolumeAbandoned
			if v.From != "" && !v.Marked {
				phase = spec.VolumeFound
			}
		}
		if v.Snapshot != nil {
			phase = spec.VolumeSnapshot
		}
		t.event(r.Namespace, object, "Restored", "restored the directory from the trash")
	case VolumeEmptied:
		if v.Phase != spec.VolumeReleasing || !v.Emptying {
			return
		}
		t.dropVolume(&v, "deleted the directory on node "+node)
		return
	case VolumeMarked:
		if v.Phase != spec.VolumeAbandoned || (v.Marked && old.Reason == "") {
			return
		}
		v.Marked = true
		v.LastEpoch, v.UsedAt = max(v.LastEpoch, r.Epoch), r.UsedAt
		if r.Path != "" {
			v.Path = r.Path
		}
		t.event(r.Namespace, object, "Marked", "node %s marked directory %s as abandoned. The directory is kept, but no member uses it", node, v.Path)
	case VolumeTrouble:
		v.Reason, v.Message = r.Reason, r.Message
		if old.Reason == r.Reason && old.Message == r.Message {
			return
		}
		t.warn(r.Namespace, object, r.Reason, "%s", r.Message)
	default:
		return
	}
	t.moveVolume(&v, phase)
	if r.Event == VolumeRestored && t.StrictRecords() {
		t.mergeRecords(&v)
	}
}

// dropVolume deletes the record of a volume whose directory no longer needs to be tracked.
func (t *tx) dropVolume(v *Volume, message string) {
	t.deleteVolume(v)
	t.dropIdentity(v.Namespace, v.Set, v.Ordinal)
	t.event(v.Namespace, "volume/"+v.Name(), "Gone", "%s", message)
	t.restoreClaimName(v.Namespace, v.ClaimName())
}
