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
// desired members have such data, the set counts as formed, and continues as after an undelete.

// markInherited is called when a set is created, and flags the volumes of the earlier cluster's members. earlier is the deleted set.
// If it is nil because its definition has expired, the set is assumed to have formed. The opposite error could lose writes.
func (t *tx) markInherited(s, earlier *Set) {
	neverFormed := earlier != nil && !earlier.Formed // its volumes keep the flags that it has inherited itself
	if neverFormed || !t.Supports(DefinedDepartures) {
		return
	}

	volumes := t.claimedVolumes(s.Meta.Namespace, s.Meta.Name)
	hasFlags := slices.ContainsFunc(volumes, func(vol *Volume) bool { return vol.Restored })
	for _, old := range volumes {
		vol := *old
		switch {
		case earlier == nil:
			vol.Inherited = old.Restored || old.Inherited
		case hasFlags:
			vol.Inherited = old.Restored
		default: // 0.8.0 and earlier releases delete a set without flagging its volumes
			vol.Inherited = old.Made && earlier.defines(old.Ordinal)
		}
		if vol.Inherited != old.Inherited {
			t.saveVolume(&vol)
		}
	}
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

// checkDataIncluded refuses a new set whose ordinals end below all members with data. The set could not resume their cluster. Its
// empty members would found a new one, and after a scale-up the others would replace their data with that one's.
func (t *tx) checkDataIncluded(s *Set) *spec.Error {
	reachable := xslices.Filter(t.heirs(s), func(ordinal int) bool { return ordinal >= s.Start() })
	if len(reachable) == 0 || !t.DefinesHook(s, spec.HookOnJoin) {
		return nil
	}
	if first := reachable[0]; first == s.Start() || s.Wants(first) {
		return nil
	}

	names := xslices.Map(reachable, func(ordinal int) string { return spec.MemberName(s.Meta.Name, ordinal) })
	return refuse("SecondCluster", "cannot create statefulset %s: it leaves out %s, which alone have the data of the deleted set, "+
		"so a later scale-up could overwrite that data. Apply the set with %d replicas. To start without that data, release the volumes of those members first",
		s.Meta.Name, strings.Join(names, ", "), slices.Max(reachable)-s.Start()+1)
}

// form records that s has formed, which ends the flag Inherited. The members that have yet to start on such data return as after an
// undelete. They must not wait for their turn, because the onJoin hook of an empty member may need their quorum.
func (t *tx) form(s *Set) {
	s.Formed = true
	heirs := xslices.Filter(t.heirs(s), s.Wants)
	for _, old := range slices.Collect(t.SetVolumes(s.Meta.Namespace, s.Meta.Name)) {
		if !old.Inherited {
			continue
		}
		vol := *old
		vol.Inherited = false
		m := t.Member(vol.Namespace, vol.Set, vol.Ordinal)
		if hasYetToStart := m == nil || m.Epoch == 0; hasYetToStart && s.reuses(old) && slices.Contains(heirs, vol.Ordinal) {
			vol.Restored = true
		}
		t.saveVolume(&vol)
	}
}
