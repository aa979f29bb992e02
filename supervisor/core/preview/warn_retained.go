package preview

import (
	"fmt"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// recreated gives a set that is created over retained volumes the warnings that the same change to a running set gets.
func (c dataChange) recreated(is *state.Set) (out []string) {
	for _, defined := range is.Spec.Volumes {
		larger := c.names(is, defined.Name, func(vol *state.Volume) bool { return c.after.SizeOnReturn(vol, defined.Size) != defined.Size })
		if len(larger) > 0 {
			out = append(out, fmt.Sprintf("spec.volumes: a volume cannot shrink, so the size %s does not apply to %s", defined.Size, human.ShortList(larger)))
		}
	}

	if isClustered(c.after, is) && !is.Formed {
		if used := len(ordinalsWithData(c.before, is)); used > 0 && used < is.Replicas() {
			out = append(out, "spec.replicas: "+SecondCluster)
		}
	}

	if len(is.Gone) > 0 {
		names := xslices.Map(is.Gone, func(l state.Leaver) string { return spec.MemberName(c.set, l.Ordinal) })
		out = append(out, "spec.replicas: the set reuses the data of a deleted set, whose program may still list "+human.ShortList(names)+
			". To remove a member from that list, scale the set up to include it, and then scale down")
		out = append(out, c.undeletedData(is, func(ordinal int) bool { return !is.Wants(ordinal) })...)
	}

	if deleted := LastDeletedSet(c.before, c.namespace, c.set); deleted != nil {
		out = append(out, c.ownerChanged(deleted.Revisions[0], is)...)
	}
	return out
}

// undeletedData warns of the retained volumes of some ordinals, if the set expects a member that has left to return without its data.
// Only a scale-down applies that retention policy, so the deletion of a set leaves such volumes behind.
func (c dataChange) undeletedData(is *state.Set, concerns func(ordinal int) bool) []string {
	if !is.DeletesVolumes() || !c.after.DefinesLeaveHook(is) {
		return nil
	}

	var names []string
	for vol := range c.before.SetVolumes(c.namespace, c.set) {
		if vol.Phase == spec.VolumeRetained && vol.Current() && vol.Made && concerns(vol.Ordinal) {
			names = append(names, vol.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"spec.volumeRetention.whenScaled: this field is set to Delete, but a scale-up reuses the retained data in " + human.ShortList(names) +
		". If the program refuses the data of a member that has left, release those volumes while the set does not use them: " +
		spec.WithNamespace("supctl volume release "+strings.Join(names, " "), c.namespace)}
}

// SecondCluster explains the risk of a new set in which only some members have data.
const SecondCluster = "only some of the members have data. In a new set, the empty members can start without an onJoin hook, so they " +
	"may form a SECOND cluster. Create the set with only the members that have data, and then scale it up"

// FormsSecondCluster reports whether a new set's empty members would need their onJoin hook, and could form a quorum without it.
func FormsSecondCluster(v *state.View, cmd *state.PutSet) bool {
	formsTogether := cmd.Spec.PodManagementPolicy != spec.OrderedReady && cmd.Template.Hooked(spec.HookOnJoin)
	if v.Set(cmd.Namespace, cmd.Name) != nil || !formsTogether || !cmd.Template.Mentions("set.formed") {
		return false
	}
	if deleted := v.LastDeleted(spec.KindStatefulSet, cmd.Namespace, cmd.Name, "", v.Cluster.Now); deleted != nil && !deleted.Set.Formed {
		return false // its volumes belong to no cluster
	}

	s := &state.Set{Meta: spec.Meta{Namespace: cmd.Namespace, Name: cmd.Name}, Spec: cmd.Spec}
	used := ordinalsWithData(v, s)
	return used[s.Start()] && 2*len(used) < s.Replicas()
}

func isClustered(v *state.View, s *state.Set) bool {
	return v.Mentions(s, "set.formed", "member.joining", spec.HookOnJoin)
}

func ordinalsWithData(v *state.View, s *state.Set) map[int]bool {
	used := map[int]bool{}
	for vol := range v.SetVolumes(s.Meta.Namespace, s.Meta.Name) {
		if hasData := vol.Phase == spec.VolumeFound || (vol.Phase == spec.VolumeRetained && vol.Made); hasData && s.Wants(vol.Ordinal) {
			used[vol.Ordinal] = true
		}
	}
	return used
}

// retainedNames lists the retained directories of the ordinals that s wants, filtered by fit.
func (c dataChange) retainedNames(s *state.Set, fit func(*state.Volume) bool) (names []string) {
	for vol := range c.before.SetVolumes(c.namespace, c.set) {
		retained := vol.Phase == spec.VolumeRetained && vol.Current() && vol.Made
		if retained && s.Wants(vol.Ordinal) && fit(vol) {
			names = append(names, vol.Name())
		}
	}
	return names
}

// UndeleteWarnings describes what remains of a scale-down that the deletion of a set has interrupted.
func UndeleteWarnings(before, after *state.View, cmd *state.Undelete) []string {
	was, is := before.Set(cmd.Namespace, cmd.Name), after.Set(cmd.Namespace, cmd.Name)
	if deleted := before.LastDeleted(cmd.Kind, cmd.Namespace, cmd.Name, cmd.UID, after.Cluster.Now); was == nil && deleted != nil {
		was = deleted.Set
	}
	if was == nil || is == nil {
		return nil
	}

	warnings := explain.StopWarnings(after, is)
	if defined := was.Spec.Replicas; defined != nil && *defined != is.Replicas() {
		warnings = append(warnings, fmt.Sprintf("the set returns with %d members instead of %d, because its deletion has interrupted a scale-down, "+
			"and their leave hooks have not finished. Once the set is ready, scale it down again", is.Replicas(), *defined))
	}
	return warnings
}
