package state

import (
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// The deletion of a set and the restore of a snapshot remove a member's record, but its peers' data still lists that member. Its
// volumes then have the mark Restored, until the member starts again or the set goes on without it.

// IsReturning reports whether m has a new record, but has its data and has never left its program. It starts as after a stop, without
// order and without onJoin, because both could wait for a quorum that needs m.
func (v *View) IsReturning(m *Member) bool {
	return m.Epoch == 0 && slices.ContainsFunc(v.MemberVolumes(m.Namespace, m.Set, m.Ordinal), func(vol *Volume) bool { return vol.Restored })
}

// AwaitedReturns lists the desired ordinals of s that will return with their data, but are not assigned to their nodes yet.
func (v *View) AwaitedReturns(s *Set) (ordinals []int) {
	for vol := range v.SetVolumes(s.Meta.Namespace, s.Meta.Name) {
		isKept := vol.Phase == spec.VolumeRetained || vol.Returning()
		if vol.Restored && isKept && vol.Current() && s.Wants(vol.Ordinal) && v.Member(vol.Namespace, vol.Set, vol.Ordinal) == nil {
			ordinals = xslices.AppendNew(ordinals, vol.Ordinal)
		}
	}
	return ordinals
}

// defines reports whether the definition of s has an ordinal, even if the set has been deleted.
func (s *Set) defines(ordinal int) bool {
	defined := *s
	defined.Deleting = false
	return defined.Wants(ordinal)
}

// isListed reports whether a member's program may count it.
func (v *View) isListed(m *Member) bool {
	return m.Epoch != 0 || (v.Supports(DefinedDepartures) && v.IsReturning(m))
}

// mayReturn reports whether a member that is removed with its set could start again as it is. One that has not finished joining, or
// that may have left during a cancelled scale-down, must run onJoin instead. A surplus member returns if the deletion has kept it from
// its leave hooks, because the others may need its vote or its data.
func (t *tx) mayReturn(s *Set, m *Member) bool {
	if !t.isListed(m) || m.RanOnLeave() || m.LeaveCancelled || m.Fresh || t.stillJoins(m, m.Revision) {
		return false
	}
	isExempt := m.Why != WhySetDeleted || m.KeepsMembership || slices.Contains(s.AcceptLost, m.Name())
	return s.defines(m.Ordinal) || (!isExempt && t.DefinesLeaveHook(s) && t.HasVolumes(s, m.Ordinal))
}

// cancelScaleDown widens an undeleted set to the surplus members that return. old is the set as it was deleted.
func (t *tx) cancelScaleDown(old, s *Set) {
	if !t.Supports(DefinedDepartures) || !t.DefinesLeaveHook(s) {
		return
	}

	first, end := s.Start(), s.Start()+s.Replicas()
	include := func(ordinal int) { first, end = min(first, ordinal), max(end, ordinal+1) }
	for vol := range t.SetVolumes(s.Meta.Namespace, s.Meta.Name) {
		if vol.Restored && vol.Current() {
			include(vol.Ordinal)
		}
	}
	for _, m := range t.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if t.mayReturn(old, m) {
			include(m.Ordinal)
		}
	}

	if first != s.Start() {
		s.Spec.Ordinals = &spec.Ordinals{Start: first}
	}
	if end-first != s.Replicas() {
		t.event(s.Meta.Namespace, "statefulset/"+s.Meta.Name, "Scaled",
			"scaled replicas from %d to %d, because the deletion has interrupted a scale-down", s.Replicas(), end-first)
		s.Spec.Replicas = new(end - first)
	}
}

// endReturn clears the mark on an ordinal's volumes.
func (t *tx) endReturn(s *Set, ordinal int) {
	for _, defined := range s.Spec.Volumes {
		old := t.Volume(s.Meta.Namespace, spec.VolumeName(defined.Name, s.Meta.Name, ordinal))
		if old != nil && old.Restored && old.isFor(s.Meta.Name, ordinal, defined.Name) && t.Supports(DefinedDepartures) {
			vol := *old
			vol.Restored = false
			t.saveVolume(&vol)
		}
	}
}

// unmarkIncomplete lets the members of an undeleted set join again if one of their volumes was released or abandoned meanwhile.
func (t *tx) unmarkIncomplete(s *Set) {
	for _, ordinal := range t.AwaitedReturns(s) {
		isLost := func(defined spec.VolumeSpec) bool {
			vol := t.Volume(s.Meta.Namespace, spec.VolumeName(defined.Name, s.Meta.Name, ordinal))
			return vol == nil || vol.InTrash()
		}
		if slices.ContainsFunc(s.Spec.Volumes, isLost) {
			t.endReturn(s, ordinal)
		}
	}
}

// noteLeftOut treats the ordinals that could have returned, and that s omits, like members whose onLeave hook was skipped. earlier is
// the deleted set whose volumes s reuses, or nil. It covers the volumes that 0.8.0 and earlier have retained without a mark.
func (t *tx) noteLeftOut(s, earlier *Set) {
	if s.Replicas() == 0 || !t.Supports(DefinedDepartures) { // no member runs that could list the others
		return
	}

	for _, vol := range slices.Collect(t.SetVolumes(s.Meta.Namespace, s.Meta.Name)) {
		wasMember := vol.Restored || (earlier != nil && earlier.defines(vol.Ordinal) && vol.Made)
		if !wasMember || !vol.Current() || s.Wants(vol.Ordinal) || t.Member(vol.Namespace, vol.Set, vol.Ordinal) != nil {
			continue
		}
		t.endReturn(s, vol.Ordinal)

		id := t.Identity(vol.Namespace, vol.Set, vol.Ordinal)
		if _, isNoted := s.LeaverAt(vol.Ordinal); !isNoted && id != nil && t.DefinesLeaveHook(s) {
			s.Gone = append(slices.Clone(s.Gone), Leaver{Ordinal: id.Ordinal, IP: id.IP, Node: id.Node, Ports: id.Ports})
		}
	}
}

// inheritMembers gives a new set the unfinished departures of the deleted set whose data it reuses. earlier may be nil.
func (t *tx) inheritMembers(s, earlier *Set) {
	if s.Replicas() == 0 || !t.Supports(DefinedDepartures) {
		return
	}

	volumes := slices.Collect(t.SetVolumes(s.Meta.Namespace, s.Meta.Name))
	isReused := func(vol *Volume) bool {
		return vol.Current() && vol.Made && !vol.InTrash() && s.Wants(vol.Ordinal) && hasVolume(s.Spec.Volumes, vol.Template)
	}
	if slices.ContainsFunc(volumes, isReused) {
		if earlier != nil && t.DefinesLeaveHook(s) {
			s.Gone = slices.DeleteFunc(slices.Clone(earlier.Gone), func(l Leaver) bool { return s.Wants(l.Ordinal) })
			t.dropFinishedLeavers(s)
		}
		t.noteLeftOut(s, earlier)
	}

	for _, vol := range volumes { // a new set starts in order, as in Kubernetes
		t.endReturn(s, vol.Ordinal)
	}
}

// readmitLeftOut forgets the removed members that a set wants again before it has formed. Their starts would wait for afterLeave,
// which may need the quorum that only those members can complete.
func (t *tx) readmitLeftOut(s *Set) {
	runsAfterLeave := func(m *Member) bool { return m.Runs(spec.HookAfterLeave) }
	if s.Formed || !t.Supports(DefinedDepartures) || slices.ContainsFunc(t.SetMembers(s.Meta.Namespace, s.Meta.Name), runsAfterLeave) {
		return
	}
	s.Gone = xslices.Filter(s.Gone, func(l Leaver) bool { return l.RanOnLeave || !s.Wants(l.Ordinal) })
}
