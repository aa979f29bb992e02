package policy

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// admitReplacement refuses a limited account's rebuild, restore or snapshot while the directories from an earlier one
// still use the disk. No quota counts abandoned volumes or released snapshots, so repeating it could fill the disk.
func admitReplacement(v *state.View, cmd state.Command, by Author) error {
	if by != Limited {
		return nil
	}
	switch c := cmd.(type) {
	case *state.BeginMove:
		if c.Rebuild {
			return refuseLeftovers(v, c.Namespace, c.Set, "rebuild member "+spec.MemberName(c.Set, c.Ordinal), func(vol *state.Volume) bool {
				return vol.Ordinal == c.Ordinal && vol.Snapshot == nil
			})
		}
	case *state.BeginRestore:
		notSnapshot := func(vol *state.Volume) bool { return vol.Snapshot == nil }
		return refuseLeftovers(v, c.Namespace, c.Set, "restore a snapshot of statefulset "+c.Set, notSnapshot)
	case *state.BeginSnapshot:
		isSnapshot := func(vol *state.Volume) bool { return vol.Snapshot != nil }
		return refuseLeftovers(v, c.Namespace, c.Set, "take a snapshot of statefulset "+c.Set, isSnapshot)
	}
	return nil
}

// refuseLeftovers checks those volumes of a set for which matters returns true.
func refuseLeftovers(v *state.View, ns, set, action string, matters func(*state.Volume) bool) error {
	for vol := range v.SetVolumes(ns, set) {
		inTrash := vol.Returning() || (vol.Recoverable() && vol.ReleaseAt.After(v.Cluster.Now))
		if matters(vol) && (vol.Phase == spec.VolumeAbandoned || (vol.GivenUp() && inTrash)) {
			return notAllowed("cannot %s: the old volume %s still uses disk space, "+
				"and a namespace-limited account must delete old volumes first. Volume %s. If you no longer need its data, "+
				"delete it permanently: supctl volume release %s",
				action, vol.Name(), v.CopyNote(vol), spec.WithNamespace(vol.Name()+" --now", ns))
		}
	}
	return nil
}
