package state

import (
	"slices"

	"supd/supervisor/spec"
)

// supctl restore adds a restore block to a set's stored definition, but not to the user's file. An apply or a rollback could
// therefore remove the block before the restore has finished, and the set would start with an empty database. The rules in this
// file prevent that.

// RestorePending reports whether the set was asked to restore its data from an archive, and has not formed since. Until then, the
// restore block must stay in its definition, or the set could start with an empty database. s may be nil.
func (s *Set) RestorePending() bool { return s != nil && s.Spec.Restore != nil && !s.Formed }

// awaitsData reports whether s awaits a restore from an archive, or has a pending one that has not put a database into any volume yet.
// Such a set has no data to lose, so its restore can be begun, corrected, repeated or abandoned without a confirmation.
func (v *View) awaitsData(s *Set) bool {
	isWaiting := s.AwaitsRestore() || (s.RestorePending() && s.Restored == nil)
	return isWaiting && !slices.ContainsFunc(v.claimedVolumes(s.Meta.Namespace, s.Meta.Name), (*Volume).mayHaveData)
}

// mayHaveData reports whether the volume may hold data that a restore must not overwrite. Any existing directory may, unless it was
// created for a restore that has not filled it yet.
func (v *Volume) mayHaveData() bool { return v.Made && !v.Unfilled }

func anyUnfilled(volumes []*Volume) bool {
	return slices.ContainsFunc(volumes, func(vol *Volume) bool { return vol.Unfilled })
}

// claimedVolumes returns the volumes that the members of a set use, or would get back.
func (v *View) claimedVolumes(ns, set string) []*Volume {
	return slices.DeleteFunc(slices.Collect(v.SetVolumes(ns, set)), func(vol *Volume) bool { return !vol.Current() || vol.InTrash() })
}

// noteFilled clears the flag Unfilled on a set's volumes when a member first reports a sign of a database. From then on the volumes
// count as having data, so another restore cannot replace them without a confirmation.
//
// All volumes of the set are cleared, because the other members may begin to copy that database at any time.
func (t *tx) noteFilled(old, m *Member) {
	if !m.hasDatabase() || old.hasDatabase() {
		return
	}
	if anyUnfilled(t.MemberVolumes(m.Namespace, m.Set, m.Ordinal)) {
		t.assumeFilled(slices.Collect(t.SetVolumes(m.Namespace, m.Set)))
	}
}

// hasDatabase reports whether the member's present epoch shows a sign of a database: a finished restore, a started process or a state
// of replication.
func (m *Member) hasDatabase() bool {
	hasStarted := !m.Seen.StartedAt.IsZero() || m.Seen.Replication.Process != ""
	return m.Seen.Epoch == m.Epoch && (m.Seen.Restored != nil || hasStarted)
}

// assumeFilled records that volumes which were created for a restore from an archive may hold a database from now on, so that no
// later restore treats them as empty.
func (t *tx) assumeFilled(volumes []*Volume) {
	for _, old := range volumes {
		if old.Unfilled {
			vol := *old
			vol.Unfilled = false
			t.saveVolume(&vol)
		}
	}
}

// checkRestoreKept refuses a rollback or an undelete to an earlier definition, next, if that would remove or change a restore from an
// archive that has not finished. The set could otherwise start with an empty database, or with other data than the user asked for.
func (t *tx) checkRestoreKept(next *Set) *spec.Error {
	ns, name := next.Meta.Namespace, next.Meta.Name
	present := t.predecessor(ns, name)
	if !present.RestorePending() || same(present.Spec.Restore, next.Spec.Restore) || !t.Supports(LastingRestores) {
		return nil
	}
	return refuse("RestorePending", "the restore of statefulset %s has not finished, and the earlier definition would change or cancel it. "+
		"To correct or abandon the restore, see: supctl restore --help", name)
}

// checkRestoreSeen keeps an ordinary apply from cancelling a restore from an archive by accident, which would start an empty
// database.
//
// The restore block is not in the user's file, so the server copies it into each applied definition. If the block differs here, the
// restore has changed since the server read it, and the user must apply again. A new set without a restore block is refused if it
// would get volumes that an unfinished restore has left empty.
func (t *tx) checkRestoreSeen(c *PutSet) *spec.Error {
	present := t.predecessor(c.Namespace, c.Name)
	if present == nil {
		if anyUnfilled(t.claimedVolumes(c.Namespace, c.Name)) && c.Spec.Restore == nil {
			return refuse("RestorePending", "statefulset %s would start empty, because it was deleted before its restore had finished. "+
				"Release its volumes, or repeat the restore: supctl restore %s", c.Name, spec.WithNamespace(c.Name+" -f FILE", c.Namespace))
		}
		return nil
	}

	// A restore block from the user's file may replace the pending one, unless the file predates a restore in place.
	isPending := present.RestorePending() && !present.Deleting
	undoes := isPending && (c.Spec.Restore == nil || present.RestoredInPlace)
	mustKeepBlock := undoes || c.Restore == spec.KeepRestore
	if mustKeepBlock && !same(present.Spec.Restore, c.Spec.Restore) && t.Supports(LastingRestores) {
		return stale("the restore of statefulset %s was changed concurrently. Apply the definition again", c.Name)
	}
	return nil
}

// beginRestore stores a definition whose data is to be restored from an archive. A restore fills only empty volumes, so it is refused
// if the set, or the retained volumes of its name, may have data. The exception is a user's confirmed request to replace that data
// (ReplaceData), which sets the old volumes aside.
func (t *tx) beginRestore(c *PutSet) *spec.Error {
	if c.Spec.Restore == nil {
		return refuse("Invalid", "cannot restore statefulset %s: its definition has no restore block", c.Name)
	}

	old := t.Set(c.Namespace, c.Name)
	hasData := slices.ContainsFunc(t.claimedVolumes(c.Namespace, c.Name), (*Volume).mayHaveData)
	if old != nil {
		hasData = !old.Deleting && !t.awaitsData(old) // store refuses a set that is being deleted
	}

	switch {
	case !hasData:
		t.endEmptyStart(old)
		return t.storeAndRetry(c)
	case c.Restore == spec.ReplaceData:
		return t.replaceData(c, old)
	case old == nil:
		return refuse("HasData", "a restore fills only empty volumes, and statefulset %s has retained volumes. "+
			"Choose another name with --as. To set those volumes aside instead, restore that set without --as, and add --confirm %s", c.Name, c.Name)
	}
	return refuse("HasData", "statefulset %s already exists, and may have data. Choose another name with --as. "+
		"To replace its data instead, stop that set, restore it without --as, and add --confirm %s", c.Name, c.Name)
}

// abandonRestore stores a definition without its restore block, because the user has cancelled the restore or accepts an empty start.
// If the set has no data yet, all members restart with the new definition immediately. Otherwise, they may be serving, so the change is
// an ordinary rollout.
func (t *tx) abandonRestore(c *PutSet) *spec.Error {
	store := c.store
	if t.awaitsData(t.Set(c.Namespace, c.Name)) {
		store = func(t *tx) *spec.Error { return t.storeAndRetry(c) }
	}
	if err := store(t); err != nil {
		return err
	}

	t.acceptEmptyStart(t.Set(c.Namespace, c.Name))
	return nil
}

// storeAndRetry stores the definition of a set that has no data yet, and restarts all its members with it, in order to begin, correct
// or abandon a restore. None of them serves, so there is nothing for a gradual rollout to protect. Any stop or pause of the set ends
// too. A member that is already restoring with this definition continues, so that repeating the command loses no progress.
func (t *tx) storeAndRetry(c *PutSet) *spec.Error {
	if err := c.store(t); err != nil || t.created {
		return err
	}

	s := *t.Set(c.Namespace, c.Name)
	s.Current = s.Revision
	s.Stopped, s.Paused, s.FailedReload = nil, nil, nil
	s.ResumedAt = t.now
	s.Meta.Generation++
	t.saveSet(&s)

	for _, m := range t.SetMembers(c.Namespace, c.Name) {
		continues := t.IsRestoring(&s, m) && spec.SameStart(m.Revision, s.Revision)
		if m.Desired == DesiredRun && !continues {
			t.requestStop(m, DesiredStop, WhyRestart)
		}
	}
	return nil
}

// replaceData prepares a stopped or deleted set for a restore from an archive over its existing data. It abandons the present
// volumes, which stay on disk, and gives the members empty ones. The set is no longer formed, and forgets what it knew about the old
// data.
//
// All of that takes one entry. With several, an apply in between could start the set on the old data, or with an empty database. old
// may be nil.
func (t *tx) replaceData(c *PutSet, old *Set) *spec.Error {
	if old != nil {
		if why := t.whyNotCopySet(old); why != "" {
			return refuse("HasData", "cannot replace the data of statefulset %s: %s", c.Name, why)
		}
		s := *old
		s.Formed, s.RestoredInPlace = false, true
		s.Restored, s.Replication, s.Upgrade = nil, nil, nil
		s.AcceptLost, s.Gone = nil, nil
		s.EmptyStart = ""
		t.beginLineage(&s, "the set was restored from its archive")
		t.noteSet(&s)
	}

	members := slices.Clone(t.SetMembers(c.Namespace, c.Name))
	for _, m := range members {
		t.removeMember(m)
	}
	for _, vol := range slices.Collect(t.SetVolumes(c.Namespace, c.Name)) {
		switch {
		case vol.Returning() || vol.Taken || vol.Phase == spec.VolumeCopying:
			return refuse("VolumeBusy", "cannot replace the data of statefulset %s: volume %s is being copied or brought back. Try again afterward", c.Name, vol.Name())
		case vol.Current() && !vol.InTrash():
			t.abandonUnused(vol, "a restore from the archive")
		}
	}

	if err := t.storeAndRetry(c); err != nil {
		return err
	}
	return t.reserveAgain(t.Set(c.Namespace, c.Name), members, c.UID)
}

// reserveAgain gives the members that replaceData has removed their former nodes and addresses again, with new, empty volumes.
//
// It stops at the first member whose place is unavailable, and leaves that member and all later ones to the planner, which places
// them in order. Higher ordinals could otherwise take all suitable nodes from the member that runs the restore.
func (t *tx) reserveAgain(s *Set, members []*Member, seed string) *spec.Error {
	for _, m := range members {
		slot := Slot{Ordinal: m.Ordinal, UID: derivedUID(seed, m.Name()), Node: m.Node, IP: m.IP, Ports: m.Ports, VolumeUIDs: map[string]string{}}
		if !s.Wants(m.Ordinal) {
			continue
		}
		if isAvailable := t.checkSlot(s, slot) == nil; !isAvailable {
			break
		}

		for _, vs := range s.Spec.Volumes {
			slot.VolumeUIDs[vs.Name] = derivedUID(slot.UID, vs.Name)
		}
		t.setAsideReleased(m.Namespace, m.Set, m.Ordinal, s.Spec.Volumes)
		if err := t.reserveSlot(s, slot); err != nil {
			return err
		}
	}
	return nil
}

// ranEarlierRestore reports whether m has restored other data than the set's definition now asks for, because the user corrected the
// restore block while that restore was running. Its result must then not be recorded as the result of the set's restore.
func (t *tx) ranEarlierRestore(s *Set, m *Member) bool {
	r := t.Revision(m.Namespace, m.Set, m.Revision)
	wasCorrected := r != nil && s.Spec.Restore != nil && !s.Spec.Restore.SelectsSameData(r.Template.Restore)
	return wasCorrected && t.Supports(LastingRestores)
}
