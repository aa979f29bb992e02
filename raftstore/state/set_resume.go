package state

import (
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A set that is recreated on retained volumes forms again like a new one, so its members start without their onJoin hook. That is
// harmless for a member with data. An empty one would bootstrap instead of joining, under a name that its peers' data still lists. It
// would either found a second cluster, or vote as if it had never acknowledged a write, so that the application loses those writes.
//
// The volumes with the data of the earlier cluster therefore have the flag Inherited until the set has formed. As soon as only some
// desired members have such data, the set counts as formed, and continues as after an undelete. While none has it, none starts.
//
// A snapshot, and a volume that was released or abandoned, keep the flag, because their data can come back later. So do the remaining
// volumes of a member that has lost only some, until that member has joined.

// markInherited is called when a set is created, and flags the volumes of the earlier cluster's members. earlier is the deleted set.
// If it is nil because its definition has expired, the set is assumed to have formed. The opposite error could lose writes.
func (t *tx) markInherited(s, earlier *Set) {
	neverFormed := earlier != nil && !earlier.Formed // its volumes keep the flags that it has inherited itself
	if neverFormed || !t.Supports(DefinedDepartures) {
		return
	}

	isCopy := func(vol *Volume) bool { return vol.Snapshot != nil || vol.Copy != nil }
	volumes := slices.DeleteFunc(slices.Collect(t.SetVolumes(s.Meta.Namespace, s.Meta.Name)), isCopy)
	hasFlags := slices.ContainsFunc(volumes, func(vol *Volume) bool { return vol.Restored || vol.Inherited })
	for _, old := range volumes {
		wasMember := old.Restored
		if !hasFlags {
			wasMember = mayBeFrom(earlier, old)
		}
		if wasMember {
			t.setInherited(old, true)
		}
	}
}

// markLastMember is called before the record of m is dropped. The last member of a set that is scaled to 0 runs no leave hook. If all
// others have left, its data is therefore the whole cluster. Without the flag, a recreated set would start the others on data that the
// application has removed, instead of letting them join.
func (t *tx) markLastMember(s *Set, m *Member) {
	isLast := !s.defines(s.Start()) && t.SetSize(m.Namespace, m.Set) == 1
	othersHaveLeft := t.DefinesLeaveHook(s) && len(s.Gone) == 0
	isMember := s.Formed && t.isListed(m) && !m.RanOnLeave()
	hasData := !m.Fresh && !t.StillJoins(m, m.Revision)
	if !isLast || !othersHaveLeft || !isMember || !hasData || !t.Supports(DefinedDepartures) {
		return
	}

	for _, vol := range t.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		t.setInherited(vol, true)
	}
}

func (t *tx) setInherited(old *Volume, inherited bool) {
	if old.Inherited != inherited {
		vol := *old
		vol.Inherited = inherited
		t.saveVolume(&vol)
	}
}

// mayBeFrom reports whether vol may have belonged to a member of the deleted set earlier, which is nil if its definition has expired.
// 0.8.0 and earlier releases delete a set without flagging its volumes. An imported or found directory comes from no deletion.
func mayBeFrom(earlier *Set, vol *Volume) bool {
	if earlier == nil {
		return vol.mayHaveData() && vol.From == ""
	}
	return vol.Made && earlier.defines(vol.Ordinal)
}

// heirs lists the ordinals, desired or not, that have all their data from the earlier cluster. A volume that is new in the definition
// of s does not count as lost, because no member has it.
func (v *View) heirs(s *Set) (ordinals []int) {
	var templates []string
	counts := map[int]int{}
	for _, vol := range v.claimedVolumes(s.Meta.Namespace, s.Meta.Name) {
		if vol.Inherited && hasVolume(s.Spec.Volumes, vol.Template) {
			templates = xslices.AppendNew(templates, vol.Template)
			counts[vol.Ordinal]++
		}
	}

	for ordinal, count := range counts {
		if count == len(templates) {
			ordinals = append(ordinals, ordinal)
		}
	}
	slices.Sort(ordinals)
	return ordinals
}

// ResumesCluster reports whether a recreated set must count as formed, so that its members without the earlier cluster's data join
// those with it.
func (v *View) ResumesCluster(s *Set) bool {
	if s.Formed || !v.DefinesHook(s, spec.HookOnJoin) {
		return false
	}
	withData := len(xslices.Filter(v.heirs(s), s.Wants))
	return withData > 0 && withData < s.Replicas()
}

// DataLeftOut explains why no desired member of a recreated set may start, or returns "". If the set leaves out all members with data,
// its empty ones would found a new cluster. The others would later join that one, and replace their data.
func (v *View) DataLeftOut(s *Set) string {
	if s.Formed || s.Replicas() == 0 || !v.DefinesHook(s, spec.HookOnJoin) {
		return ""
	}
	heirs := v.heirs(s)
	if len(heirs) == 0 || slices.ContainsFunc(heirs, s.Wants) {
		return ""
	}

	return "the set leaves out all members with the deleted set's data (" + s.memberNames(heirs) + "), so including them later could overwrite that data. " +
		"Change replicas or ordinals to include them. To start without that data, release their volumes"
}

// checkDataKept refuses a scale-down from old to s that removes all members with data, and keeps only some that have yet to join them.
// Those would found a new cluster, as in DataLeftOut. This can happen only if all kept members are accepted as lost, because the
// removals wait for any other to become healthy. A scale-down to 0 keeps the lowest ordinal in this sense, because that member leaves
// last, and founds the cluster at the next scale-up.
func (t *tx) checkDataKept(old, s *Set, accept []string) *spec.Error {
	if !old.Formed || !t.DefinesHook(old, spec.HookOnJoin) || !t.Supports(DefinedDepartures) {
		return nil
	}

	withData := t.ordinalsWithData(old)
	if !slices.ContainsFunc(withData, old.Wants) {
		return nil
	}
	for i := range max(s.Replicas(), 1) {
		kept := s.Start() + i
		if slices.Contains(withData, kept) || !slices.Contains(accept, spec.MemberName(s.Meta.Name, kept)) {
			return nil
		}
	}
	return refuse(spec.ReasonSecondCluster, "cannot scale down statefulset %s: %s has yet to join the members that have data (%s), and would later start without it. "+
		"Keep the members with data, or stop the set instead. To start without that data, delete the set and release its volumes",
		s.Meta.Name, spec.MemberName(s.Meta.Name, s.Start()), s.memberNames(withData))
}

// ordinalsWithData lists the ordinals of a formed set that belong to its cluster and still have their data.
func (t *tx) ordinalsWithData(s *Set) []int {
	ordinals := t.AwaitedReturns(s)
	for _, m := range t.SetMembers(s.Meta.Namespace, s.Meta.Name) {
		if t.HasVolumes(s, m.Ordinal) && t.HasPosition(s, m) && !t.StillJoins(m, m.Revision) {
			ordinals = append(ordinals, m.Ordinal)
		}
	}
	slices.Sort(ordinals)
	return ordinals
}

func (s *Set) memberNames(ordinals []int) string {
	return strings.Join(xslices.Map(ordinals, func(ordinal int) string { return spec.MemberName(s.Meta.Name, ordinal) }), ", ")
}

// form records that s has formed. The members that have yet to start on inherited data return as after an undelete. They must not
// wait for their turn, because the onJoin hook of an empty member may need their quorum. For the same reason, the ordinals that a
// resuming set leaves out keep the flag Inherited, so that a scale-up can bring them back (see readmitLeftOut).
func (t *tx) form(s *Set) {
	resumes, heirs := t.ResumesCluster(s), xslices.Filter(t.heirs(s), s.Wants)
	s.Formed = true
	for _, ordinal := range heirs {
		if m := t.Member(s.Meta.Namespace, s.Meta.Name, ordinal); m == nil || m.Epoch == 0 {
			t.returnHeir(s, ordinal)
		}
	}

	for _, vol := range t.claimedVolumes(s.Meta.Namespace, s.Meta.Name) {
		if !resumes || slices.Contains(heirs, vol.Ordinal) {
			t.setInherited(vol, false)
		}
	}
}

// noteJoined is called for each report. Once a joining member has run, its volumes no longer hold the earlier cluster's data, so the
// adoption of its lost volumes cannot bring that member back.
func (t *tx) noteJoined(old, m *Member) {
	if t.StillJoins(old, old.Revision) && !t.StillJoins(m, m.Revision) {
		t.endReturn(t.Set(m.Namespace, m.Set), m.Ordinal)
	}
}

// returnHeir lets an ordinal of a formed set start on its inherited data as a returning member.
func (t *tx) returnHeir(s *Set, ordinal int) {
	for _, old := range t.claimedVolumes(s.Meta.Namespace, s.Meta.Name) {
		if old.Ordinal == ordinal && old.Inherited && s.reuses(old) {
			vol := *old
			vol.Inherited, vol.Restored = false, true
			t.saveVolume(&vol)
		}
	}
}

// copyInherits reports whether a copy of source gets the flag Inherited. A snapshot gets it if the member belongs to a formed cluster.
func (t *tx) copyInherits(source *Volume, purpose CopyPurpose) bool {
	if source.Inherited || purpose != ForSnapshot || !t.Supports(DefinedDepartures) {
		return source.Inherited
	}
	s, m := t.Set(source.Namespace, source.Set), t.Member(source.Namespace, source.Set, source.Ordinal)
	return s != nil && s.Formed && m != nil && t.mayReturn(s, m)
}

// regainData is called after an adoption or a restore has given vol to its member. If that brings back all of the member's data in a
// formed set, the member no longer has to join. Its onJoin hook could otherwise wait for a quorum that needs this data. With only a
// part of its data, the member must still join, because it might have lost its votes.
func (t *tx) regainData(vol *Volume) {
	s := t.Set(vol.Namespace, vol.Set)
	if !vol.Inherited || s == nil || !s.Formed {
		return
	}

	isLost := func(defined spec.VolumeSpec) bool {
		own := t.Volume(vol.Namespace, spec.VolumeName(defined.Name, vol.Set, vol.Ordinal))
		return own == nil || !own.Inherited || own.InTrash()
	}
	if !slices.ContainsFunc(s.Spec.Volumes, isLost) {
		t.returnHeir(s, vol.Ordinal)
	}
}
