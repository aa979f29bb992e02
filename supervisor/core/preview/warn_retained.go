package preview

import (
	"fmt"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/human"
	"supd/supervisor/spec"
)

// recreated gives a set that is created over retained volumes the warnings that the same change to a running set gets.
func (c dataChange) recreated(is *state.Set) (out []string) {
	unused := c.retainedNames(is, func(vol *state.Volume) bool {
		return !slices.ContainsFunc(is.Spec.Volumes, func(defined spec.VolumeSpec) bool { return defined.Name == vol.Template })
	})
	if len(unused) > 0 {
		out = append(out, "spec.volumes: members will start WITHOUT the retained data in "+human.ShortList(unused)+
			", because the definition has no volume of that name. To use the data, give the volume its earlier name and apply again")
	}

	for _, defined := range is.Spec.Volumes {
		larger := c.names(is, defined.Name, func(vol *state.Volume) bool { return c.after.SizeOnReturn(vol, defined.Size) != defined.Size })
		if len(larger) > 0 {
			out = append(out, fmt.Sprintf("spec.volumes: a volume cannot shrink, so the size %s does not apply to %s", defined.Size, human.ShortList(larger)))
		}
	}

	if used := c.retainedNames(is, func(*state.Volume) bool { return true }); c.mayFormTwice(is, len(used)) {
		out = append(out, "spec.replicas: only "+human.ShortList(used)+" will have data. In a new set, set.formed is false and no onJoin hook runs, "+
			"so the empty members may form a SECOND cluster. Create the set with only the members that have data, and then scale it up")
	}

	deleted := c.before.LastDeleted(spec.KindStatefulSet, c.namespace, c.set, "", c.after.Cluster.Now)
	if deleted != nil && len(deleted.Revisions) > 0 {
		out = append(out, c.ownerChanged(deleted.Revisions[0], is)...)
	}
	return out
}

func (c dataChange) mayFormTwice(s *state.Set, usedVolumes int) bool {
	isMixed := usedVolumes > 0 && usedVolumes < s.Replicas()*len(s.Spec.Volumes)
	return isMixed && s.Replicas() > 1 && !s.Formed && c.after.Mentions(s, "set.formed", "member.joining", spec.HookOnJoin)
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
