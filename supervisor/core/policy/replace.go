package policy

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// admitReplacement refuses a limited account's rebuild or restore while an affected member has an abandoned volume. Each
// of them abandons the current volumes, which no quota counts, so repeating it could fill the disk.
func admitReplacement(v *state.View, cmd state.Command, by Author) error {
	if by != Limited {
		return nil
	}
	switch c := cmd.(type) {
	case *state.BeginMove:
		if c.Rebuild {
			return refuseAbandoned(v, c.Namespace, c.Set, &c.Ordinal, "rebuild member "+spec.MemberName(c.Set, c.Ordinal))
		}
	case *state.BeginRestore:
		return refuseAbandoned(v, c.Namespace, c.Set, nil, "restore a snapshot of statefulset "+c.Set)
	}
	return nil
}

// refuseAbandoned checks one ordinal of a set, or all of them if ordinal is nil.
func refuseAbandoned(v *state.View, ns, set string, ordinal *int, action string) error {
	for vol := range v.SetVolumes(ns, set) {
		name := spec.WithNamespace(vol.Name(), ns)
		switch {
		case ordinal != nil && vol.Ordinal != *ordinal:
		case vol.Phase == spec.VolumeAbandoned:
			return notAllowed("cannot %s: member %s still has the abandoned volume %s, and a namespace-limited account must delete a member's old volumes first. If you no longer need its data, run: supctl volume release --now %s",
				action, vol.Member(), vol.Name(), name)
		case vol.Phase == spec.VolumeReleasing && vol.GivenUp() && vol.Copy == nil && !vol.BeingDeleted() && vol.ReleaseAt.After(v.Cluster.Now), vol.Returning() && vol.GivenUp():
			return notAllowed("cannot %s: the old volume %s of member %s is still in the trash, and a namespace-limited account must delete a member's old volumes first. To delete it permanently, run: supctl volume release --now %s",
				action, vol.Name(), vol.Member(), name)
		}
	}
	return nil
}
