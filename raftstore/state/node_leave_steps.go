package state

import (
	"cmp"
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// stepsToEmpty lists what remains to be done before a node can leave.
func (v *View) stepsToEmpty(n *Node) []string {
	steps := append(v.stepsToMove(n), v.stepsToRelease(n)...)
	if len(steps) == 0 {
		return []string{"wait until the node has finished copying or deleting volumes"}
	}
	return steps
}

// volumesOn returns the volumes of a node, except those that it is deleting.
func (v *View) volumesOn(n *Node) []*Volume {
	return xslices.Filter(slices.Collect(v.Volumes("")), func(vol *Volume) bool { return vol.Node == n.Name && !vol.Emptying })
}

func (v *View) stepsToMove(n *Node) []string {
	members := slices.Collect(v.NodeMembers(n.Name))
	tied := slices.ContainsFunc(members, func(m *Member) bool {
		s := v.Set(m.Namespace, m.Set)
		return s != nil && v.HasVolumes(s, m.Ordinal)
	})
	retained := slices.ContainsFunc(v.volumesOn(n), (*Volume).movable)

	drain := "supctl node drain " + n.Name
	switch {
	case retained && !v.MovesRetained():
		return []string{"upgrade supd on all nodes", "move its members and retained volumes to other nodes (" + drain + " --move)"}
	case tied && !n.DrainMoves():
		return []string{"move its members and their volumes to other nodes (" + drain + " --move)"}
	case retained && !n.DrainMoves():
		return []string{"move its retained volumes to other nodes (" + drain + " --move)"}
	case len(members) > 0 && !n.Draining:
		return []string{"drain it (" + drain + ")"}
	case len(members) > 0:
		return []string{"wait for the drain to move its members (supctl status " + n.Name + ")"}
	case retained:
		return []string{"wait for the drain to move its retained volumes (supctl status " + n.Name + ")"}
	}
	return nil
}

func (v *View) stepsToRelease(n *Node) (steps []string) {
	var kept, trashed, snapshot *Volume // the first of each
	for _, vol := range v.volumesOn(n) {
		switch {
		case vol.Phase == spec.VolumeReleasing:
			trashed = cmp.Or(trashed, vol)
		case vol.Phase == spec.VolumeSnapshot:
			snapshot = cmp.Or(snapshot, vol)
		case vol.Phase != spec.VolumeCopying: // a copy cannot be released
			kept = cmp.Or(kept, vol)
		}
	}

	if kept != nil {
		steps = append(steps, "release its volumes (supctl volume release "+spec.WithNamespace(v.nameAfterDrain(kept), kept.Namespace)+")")
	}
	if snapshot != nil {
		release := "supctl volume release --snapshot " + snapshot.Snapshot.Name + " " + spec.WithNamespace(snapshot.Set, snapshot.Namespace)
		steps = append(steps, "release its snapshots, which cannot be restored without this node ("+release+")")
	}
	if vol := cmp.Or(trashed, kept, snapshot); vol != nil {
		release := "supctl volume release " + spec.WithNamespace(v.nameAfterDrain(vol)+" --now", vol.Namespace)
		steps = append(steps, "wait until the released volumes leave the trash, or delete each one permanently ("+release+")")
	}
	return steps
}

// nameAfterDrain returns the name that a directory has once a drain has moved its data. Its present name will then
// belong to the copy, which must not be released. For a volume in use, the entries of older logs keep their results.
func (v *View) nameAfterDrain(vol *Volume) string {
	if vol.movable() || (vol.inUse() && v.MovesRetained()) {
		return vol.AsideName()
	}
	return vol.Name()
}
