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
		if vol.Phase == spec.VolumeAbandoned && (ordinal == nil || vol.Ordinal == *ordinal) {
			return notAllowed("cannot %s: member %s still has the abandoned volume %s, and a namespace-limited account must release a member's old volumes first. If you no longer need its data, run: supctl volume release %s",
				action, vol.Member(), vol.Name(), spec.WithNamespace(vol.Name(), ns))
		}
	}
	return nil
}
