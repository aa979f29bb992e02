package state

import "supd/supervisor/spec"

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
	if r.Event == VolumeRan {
		t.observeRun(old, r)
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
		phase = spec.VolumeRetained
		v.Undo = false
		v.Trashed = false
		// The volume returns to the phase that it had before its release.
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

func (t *tx) observeRun(old *Volume, r VolumeReport) {
	if old.Shows(r) {
		return
	}
	v := *old
	v.Run = r.Run
	if !r.Run.Ended { // the directory is on its own node, so any other is an older copy now
		v.Sighting = Sighting{}
	}
	t.saveVolume(&v)
}

// dropVolume deletes the record of a volume whose directory no longer needs to be tracked.
func (t *tx) dropVolume(v *Volume, message string) {
	t.deleteVolume(v)
	t.dropIdentity(v.Namespace, v.Set, v.Ordinal)
	t.event(v.Namespace, "volume/"+v.Name(), "Gone", "%s", message)
	t.restoreClaimName(v.Namespace, v.ClaimName())
}
