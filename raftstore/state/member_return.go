package state

import (
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// The deletion of a set and the restore of a volume snapshot remove a member's record without any leave hook, so the
// application's list in its peers' data still has that member. The member's volumes then have the flag Restored, until the member
// starts again or the set continues without it.

// IsReturning reports whether m has a new record after an undelete or a restore, but still has its data and has never left the
// application. Such a member starts as it would after a stop: without waiting for its turn, and without running onJoin. Both
// could wait for a quorum that cannot form without m.
func (v *View) IsReturning(m *Member) bool {
	return m.Epoch == 0 && v.hasRestoredData(m)
}

func (v *View) hasRestoredData(m *Member) bool {
	return slices.ContainsFunc(v.MemberVolumes(m.Namespace, m.Set, m.Ordinal), func(vol *Volume) bool { return vol.Restored })
}

// AwaitedReturns lists the desired ordinals of s that will return with their data after an undelete or a restore, but have no
// member record yet. The application still counts them, so they use the budget. A cold start waits for them too, because they may
// have the newest data.
func (v *View) AwaitedReturns(s *Set) []int {
	return v.unplacedWith(s, func(vol *Volume) bool { return vol.Restored })
}

// UnplacedWithData lists the desired ordinals of s that have no member record yet, and will start on a retained directory.
func (v *View) UnplacedWithData(s *Set) []int {
	return v.unplacedWith(s, s.reuses)
}

// unplacedWith lists the desired ordinals of s that have no member record, and for which a matching volume is kept.
func (v *View) unplacedWith(s *Set, matches func(*Volume) bool) (ordinals []int) {
	for vol := range v.SetVolumes(s.Meta.Namespace, s.Meta.Name) {
		isKept := vol.Phase == spec.VolumeRetained || vol.Returning()
		bringsData := matches(vol) && isKept && vol.Current()
		if bringsData && s.Wants(vol.Ordinal) && v.Member(vol.Namespace, vol.Set, vol.Ordinal) == nil {
			ordinals = xslices.AppendNew(ordinals, vol.Ordinal)
		}
	}
	return ordinals
}

// defines reports whether the definition of s includes an ordinal, even if the set is being deleted and so wants none. That
// distinguishes the members that a deletion removes from those that an earlier scale-down was already removing.
func (s *Set) defines(ordinal int) bool {
	defined := *s
	defined.Deleting = false
	return defined.Wants(ordinal)
}

// isListed reports whether the application may have m in its list of members, because m has started or is returning with its
// data. Any other member is only a reservation, and can be removed without informing the application.
func (v *View) isListed(m *Member) bool {
	return m.Epoch != 0 || (v.Supports(DefinedDepartures) && v.IsReturning(m))
}

// mayReturn reports whether a member that is removed with its set could simply start again after an undelete, because the
// application still lists it. That is not so if it has left or may have left, has empty volumes, or has not finished joining.
// Such a member must run onJoin instead.
//
// A surplus member also returns if the deletion has kept it from running its leave hooks, because the others may need its vote or
// its data.
func (t *tx) mayReturn(s *Set, m *Member) bool {
	mayHaveLeft := m.RanOnLeave() || m.LeaveCancelled
	mustJoin := m.Fresh || t.StillJoins(m, m.Revision)
	if !t.isListed(m) || mayHaveLeft || mustJoin {
		return false
	}
	if s.defines(m.Ordinal) {
		return true
	}

	// The member is surplus. It has missed no hook if the scale-down itself has stopped it, or would have skipped the hooks anyway.
	missedNoHook := m.Why != WhySetDeleted || m.KeepsMembership || slices.Contains(s.AcceptLost, m.Name())
	return !missedNoHook && t.DefinesLeaveHook(s) && t.HasVolumes(s, m.Ordinal)
}

// cancelScaleDown handles the undelete of a set whose deletion has interrupted a scale-down. The surplus members never ran their
// leave hooks, so the others may still need their votes or their data. It therefore widens the ordinals of s to include those
// members again. old is the set as it was deleted.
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

// endReturn clears the flag Restored on an ordinal's volumes, so that the ordinal no longer counts as returning. It is called
// when the member has started, has lost a volume, or has been left out of its set. A flag that stayed would let a later member of
// that ordinal skip onJoin, although the application may no longer list it. In a formed set, the same goes for the flag Inherited.
func (t *tx) endReturn(s *Set, ordinal int) {
	for _, defined := range s.Spec.Volumes {
		old := t.Volume(s.Meta.Namespace, spec.VolumeName(defined.Name, s.Meta.Name, ordinal))
		if old == nil || !old.isFor(s.Meta.Name, ordinal, defined.Name) || !t.Supports(DefinedDepartures) {
			continue
		}

		vol := *old
		vol.Restored, vol.Inherited = false, old.Inherited && !s.Formed
		if vol.Restored != old.Restored || vol.Inherited != old.Inherited {
			t.saveVolume(&vol)
		}
	}
}

// unmarkIncomplete is called when a set is undeleted. If one of a member's volumes was released or abandoned while the set was
// deleted, that member no longer has all of its data, and cannot resume as it was. It therefore stops counting as returning, and
// joins like a new member.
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

// noteLeftOut handles a set that continues without some ordinals that could have returned, for example because it was recreated
// with fewer members. The data of the remaining members still lists those ordinals. If the set has leave hooks, they therefore
// become leavers, like members whose onLeave hook was skipped, so that afterLeave runs or users are warned.
//
// earlier is the deleted set whose volumes s reuses, or nil. Its definition identifies the former members whose volumes 0.8.0 or
// an earlier release has retained without the flag Restored.
func (t *tx) noteLeftOut(s, earlier *Set) {
	if s.Replicas() == 0 || !t.Supports(DefinedDepartures) { // no member runs that could list the others
		return
	}

	for _, vol := range slices.Collect(t.SetVolumes(s.Meta.Namespace, s.Meta.Name)) {
		wasInEarlierSet := earlier != nil && earlier.defines(vol.Ordinal) && vol.Made
		wasMember := (vol.Restored || wasInEarlierSet) && vol.Current()
		if !wasMember || s.Wants(vol.Ordinal) || t.Member(vol.Namespace, vol.Set, vol.Ordinal) != nil {
			continue
		}
		t.endReturn(s, vol.Ordinal)

		id := t.Identity(vol.Namespace, vol.Set, vol.Ordinal)
		if _, isNoted := s.LeaverAt(vol.Ordinal); !isNoted && id != nil && t.DefinesLeaveHook(s) {
			s.Gone = append(slices.Clone(s.Gone), Leaver{Ordinal: id.Ordinal, IP: id.IP, Node: id.Node, Ports: id.Ports})
		}
	}
}

// inheritMembers is called when a set is created. If s reuses the volumes of a deleted set, the application's old list of members
// comes back with that data. s therefore takes over the leavers of the deleted set, and adds the former members that it omits.
// Without them, nothing would remove those members from the list or warn about them. earlier is the deleted set, or nil if its
// definition is gone.
func (t *tx) inheritMembers(s, earlier *Set) {
	if s.Replicas() == 0 || !t.Supports(DefinedDepartures) {
		return
	}

	volumes := slices.Collect(t.SetVolumes(s.Meta.Namespace, s.Meta.Name))
	if slices.ContainsFunc(volumes, s.reuses) {
		if earlier != nil && t.DefinesLeaveHook(s) {
			s.Gone = slices.DeleteFunc(slices.Clone(earlier.Gone), func(l Leaver) bool { return s.Wants(l.Ordinal) })
			t.dropFinishedLeavers(s)
		}
		t.noteLeftOut(s, earlier)
	}

	// Unlike an undeleted set, a new one starts its members in order, as in Kubernetes. So none of them counts as returning.
	for _, vol := range volumes {
		t.endReturn(s, vol.Ordinal)
	}
}

// reuses reports whether a member of s has an existing directory in vol, or will get one with it.
func (s *Set) reuses(vol *Volume) bool {
	hasData := vol.Current() && vol.Made && !vol.InTrash()
	return hasData && s.Wants(vol.Ordinal) && hasVolume(s.Spec.Volumes, vol.Template)
}

// readmitLeftOut handles a set that was recreated with too few members to form, and is now scaled up. It forgets the leavers that
// the set wants again. Their starts would otherwise wait for afterLeave, which may need a quorum that only those members can
// complete. A set that has formed only by resuming a cluster does the same for the leavers that still have their inherited data.
//
// A leaver stays if its onLeave hook has succeeded. All stay while an afterLeave hook is running, because it may still remove
// them.
func (t *tx) readmitLeftOut(s *Set) {
	runsAfterLeave := func(m *Member) bool { return m.Runs(spec.HookAfterLeave) }
	if len(s.Gone) == 0 || !t.Supports(DefinedDepartures) || slices.ContainsFunc(t.SetMembers(s.Meta.Namespace, s.Meta.Name), runsAfterLeave) {
		return
	}

	heirs := t.heirs(s)
	var remaining []Leaver
	for _, l := range s.Gone {
		isWantedBack := s.Wants(l.Ordinal) && !l.RanOnLeave
		switch {
		case isWantedBack && !s.Formed:
		case isWantedBack && slices.Contains(heirs, l.Ordinal):
			t.returnHeir(s, l.Ordinal)
		default:
			remaining = append(remaining, l)
		}
	}
	s.Gone = remaining
}
