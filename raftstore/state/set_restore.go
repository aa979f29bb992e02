package state

import (
	"slices"

	"supd/supervisor/spec"
)

// The restore block of supctl restore exists only in the cluster. The rules in this file keep other changes from undoing it.

// RestorePending reports whether the set was asked to restore, and has not been available since. s may be nil.
func (s *Set) RestorePending() bool { return s != nil && s.Spec.Restore != nil && !s.Formed }

// awaitsData reports whether the restore of s has not filled a volume yet.
func (v *View) awaitsData(s *Set) bool {
	return s.RestorePending() && s.Restored == nil && !slices.ContainsFunc(v.claimedVolumes(s.Meta.Namespace, s.Meta.Name), (*Volume).mayHaveData)
}

func (v *Volume) mayHaveData() bool { return v.Made && !v.Unfilled }

func anyUnfilled(volumes []*Volume) bool {
	return slices.ContainsFunc(volumes, func(vol *Volume) bool { return vol.Unfilled })
}

// claimedVolumes returns the volumes that the members of a set use, or would get back.
func (v *View) claimedVolumes(ns, set string) []*Volume {
	return slices.DeleteFunc(slices.Collect(v.SetVolumes(ns, set)), func(vol *Volume) bool { return !vol.Current() || vol.InTrash() })
}

// noteFilled follows a report that may show a database in the member's volumes.
func (t *tx) noteFilled(old, m *Member) {
	hasDatabase := func(seen Observation) bool {
		return seen.Epoch == m.Epoch && (seen.Restored != nil || !seen.StartedAt.IsZero() || seen.Replication.Process != "")
	}
	if !hasDatabase(m.Seen) || hasDatabase(old.Seen) {
		return
	}
	if anyUnfilled(t.MemberVolumes(m.Namespace, m.Set, m.Ordinal)) {
		t.assumeFilled(slices.Collect(t.SetVolumes(m.Namespace, m.Set))) // the other members may copy the database from now on
	}
}

func (t *tx) assumeFilled(volumes []*Volume) {
	for _, old := range volumes {
		if old.Unfilled {
			vol := *old
			vol.Unfilled = false
			t.saveVolume(&vol)
		}
	}
}

// checkRestoreKept refuses the return to an earlier definition that would end or change a pending restore.
func (t *tx) checkRestoreKept(next *Set) *spec.Error {
	ns, name := next.Meta.Namespace, next.Meta.Name
	present := t.predecessor(ns, name)
	if !present.RestorePending() || same(present.Spec.Restore, next.Spec.Restore) || !t.Supports(LastingRestores) {
		return nil
	}
	return refuse("RestorePending", "the restore of statefulset %s has not finished, and the earlier definition would change or cancel it. "+
		"To correct or abandon the restore, see: supctl restore --help", name)
}

// checkRestoreSeen refuses a definition whose sender did not know the present restore.
func (t *tx) checkRestoreSeen(c *PutSet) *spec.Error {
	present := t.predecessor(c.Namespace, c.Name)
	if present == nil {
		if anyUnfilled(t.claimedVolumes(c.Namespace, c.Name)) && c.Spec.Restore == nil {
			return refuse("RestorePending", "statefulset %s would start empty, because it was deleted before its restore had finished. "+
				"Release its volumes, or repeat the restore: supctl restore %s", c.Name, spec.WithNamespace(c.Name+" -f FILE", c.Namespace))
		}
		return nil
	}

	undoes := present.RestorePending() && !present.Deleting && (c.Spec.Restore == nil || present.RestoredInPlace)
	if (undoes || c.Restore == spec.KeepRestore) && !same(present.Spec.Restore, c.Spec.Restore) && t.Supports(LastingRestores) {
		return stale("the restore of statefulset %s was changed concurrently. Apply the definition again", c.Name)
	}
	return nil
}

// beginRestore stores a definition whose restore must run.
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

// abandonRestore stores a definition without its restore.
func (t *tx) abandonRestore(c *PutSet) *spec.Error {
	if t.awaitsData(t.Set(c.Namespace, c.Name)) {
		return t.storeAndRetry(c)
	}
	return c.store(t)
}

// storeAndRetry stores the definition of a set without data, and starts all members with it. None of them serves, so they
// need no rollout. A restore that is running with this definition continues.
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

// replaceData gives a stopped or deleted set new volumes to restore into. It takes one entry, so that no apply can find
// the set with neither its data nor its restore. old may be nil.
func (t *tx) replaceData(c *PutSet, old *Set) *spec.Error {
	if old != nil {
		if why := t.whyNotCopySet(old); why != "" {
			return refuse("HasData", "cannot replace the data of statefulset %s: %s", c.Name, why)
		}
		s := *old
		s.Formed, s.RestoredInPlace = false, true
		s.Restored, s.Replication, s.Upgrade = nil, nil, nil
		s.AcceptLost, s.Gone = nil, nil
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

// reserveAgain returns removed members to their nodes and addresses, with new volumes. From the first member whose node is
// unavailable, the planner places them in order. Higher ordinals could otherwise take all nodes from the one that restores.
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

// ranEarlierRestore reports whether m's restore step ran with a block that has been corrected since.
func (t *tx) ranEarlierRestore(s *Set, m *Member) bool {
	r := t.Revision(m.Namespace, m.Set, m.Revision)
	return r != nil && s.Spec.Restore != nil && !s.Spec.Restore.SelectsSameData(r.Template.Restore) && t.Supports(LastingRestores)
}
