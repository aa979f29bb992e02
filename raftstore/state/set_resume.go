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
// Such a set therefore counts as formed, and continues as after an undelete, either from its creation or from the loss of a volume.

// canResume reports whether s has a way to join a member to existing data. A pending restore requires a set that has not formed, and
// nodes of 0.8.0 would decide otherwise.
func (v *View) canResume(s *Set) bool {
	return v.DefinesHook(s, spec.HookOnJoin) && s.Spec.Restore == nil && v.Supports(DefinedDepartures)
}

// checkDataIncluded refuses a new set that leaves out every member with data, if the deleted set earlier has lost the data of others.
// The set could not resume that cluster. Its empty members would found a new one, and after a scale-up the others would replace their
// data with that one's.
func (t *tx) checkDataIncluded(s, earlier *Set) *spec.Error {
	if earlier == nil || !earlier.Formed || !t.canResume(s) || len(t.AwaitedReturns(s)) > 0 {
		return nil
	}

	before := *earlier
	before.Deleting = false
	withData := t.AwaitedReturns(&before)
	if len(withData) == 0 || len(withData) == before.Replicas() {
		return nil
	}

	names := xslices.Map(withData, func(ordinal int) string { return spec.MemberName(s.Meta.Name, ordinal) })
	return refuse("SecondCluster", "cannot create statefulset %s: it leaves out %s, which alone have the data of the deleted set, "+
		"so a later scale-up could overwrite that data. Apply the set with its earlier %d replicas. To start without that data, release the volumes of those members first",
		s.Meta.Name, strings.Join(names, ", "), before.Replicas())
}

// resumesAtCreation reports whether the new set s must count as formed, because only some of its members can return to the cluster of
// the deleted set earlier. The others have no data, or their directories exist although they have not joined or have left. Only the
// flag Restored shows that, so this must be decided before the flags are cleared.
func (t *tx) resumesAtCreation(s, earlier *Set) bool {
	if earlier == nil || !earlier.Formed || !t.canResume(s) {
		return false
	}
	returning := len(t.AwaitedReturns(s))
	return returning > 0 && returning < s.Replicas()
}

// ResumesCluster reports whether a recreated set must count as formed from now on, because a member with empty volumes is about to
// start beside the data of an earlier set that had formed.
func (v *View) ResumesCluster(s *Set) bool {
	if s.Formed || !v.canResume(s) || v.formedEarlier(s) == nil {
		return false
	}
	return slices.ContainsFunc(v.SetMembers(s.Meta.Namespace, s.Meta.Name), func(m *Member) bool { return s.Wants(m.Ordinal) && m.startsEmpty() })
}

// startsEmpty reports whether m's next start is its first on new volumes.
func (m *Member) startsEmpty() bool { return m.Fresh || (m.Epoch == 0 && m.VolumesState == VolumesNew) }

// formedEarlier returns the last deleted set of the same name that had formed, if s reuses any of its volumes. Otherwise it returns nil.
func (v *View) formedEarlier(s *Set) *Set {
	var last *Deleted
	for d := range v.Deleted(s.Meta.Namespace, v.Cluster.Now) {
		hadFormed := d.Set != nil && d.Set.Meta.Name == s.Meta.Name && d.Set.Formed
		if hadFormed && (last == nil || d.At.After(last.At)) {
			last = d
		}
	}
	if last == nil {
		return nil
	}

	for vol := range v.SetVolumes(s.Meta.Namespace, s.Meta.Name) {
		if s.reuses(vol) && last.Set.defines(vol.Ordinal) && vol.CreatedAt.Before(last.At) {
			return last.Set
		}
	}
	return nil
}

// markReturning is called when a set forms. If it was recreated, the members that have yet to start on their data return as after an
// undelete. They must not wait for their turn, because the onJoin hook of an empty member may need their quorum.
func (t *tx) markReturning(s *Set) {
	earlier := t.formedEarlier(s)
	if earlier == nil || !t.canResume(s) {
		return
	}

	for _, kept := range slices.Collect(t.SetVolumes(s.Meta.Namespace, s.Meta.Name)) {
		m := t.Member(kept.Namespace, kept.Set, kept.Ordinal)
		hasYetToReturn := m == nil || (m.Epoch == 0 && !m.startsEmpty())
		if hasYetToReturn && s.reuses(kept) && earlier.defines(kept.Ordinal) {
			vol := *kept
			vol.Restored = true
			t.saveVolume(&vol)
		}
	}
}
