package state

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// recordMovedTo notes that target has taken over the data of its source, and so of the volumes that had moved to that source.
func (t *tx) recordMovedTo(target *Volume) {
	if !t.MovesRetained() {
		return
	}
	for _, old := range t.ordinalVolumes(target.Namespace, target.Set, target.Ordinal) {
		if old.UID == target.Copy.Source || old.MovedTo == target.Copy.Source {
			vol := *old
			vol.MovedTo = target.UID
			t.saveVolume(&vol)
		}
	}
}

// movedCopy returns the volume that a move has copied vol to, or nil if there is none or if it may be lost.
func (v *View) movedCopy(vol *Volume) *Volume {
	uid := vol.MovedTo
	m := v.Member(vol.Namespace, vol.Set, vol.Ordinal)
	if uid == "" && m != nil && m.LastMove.left(vol) { // the move ended before all nodes supported View.MovesRetained
		uid = derivedUID(m.LastMove.Move.Operation, vol.ClaimName())
	}

	moved, found := xslices.Find(v.ordinalVolumes(vol.Namespace, vol.Set, vol.Ordinal), func(other *Volume) bool { return other.UID == uid })
	if !found || moved.Phase == spec.VolumeReleasing || moved.Reason == spec.ReasonVolumeMissing || v.nodeObstacle(moved.Node) != "" {
		return nil
	}
	if v.Node(moved.Node).classObstacle(moved.StorageClass) != "" { // its disk may be dead
		return nil
	}
	return moved
}

// left reports whether the move has copied vol and left it behind. e may be nil.
func (e *EndedMove) left(vol *Volume) bool {
	copied := e != nil && !e.Cancelled && !e.Move.Rebuild
	return copied && vol.Snapshot == nil && vol.Node == e.From && vol.AbandonedAt.Equal(e.At)
}

// OnlyCopy reports whether a release of vol would delete data that no other volume is known to have, and returns a
// clause that explains this to the user. The clause is "" for a volume that is in use or is an unfinished copy. supd cannot know what
// a program has replicated or backed up.
func (v *View) OnlyCopy(vol *Volume) (only bool, clause string) {
	if vol.inUse() || vol.Copy != nil {
		return false, ""
	}
	if moved := v.movedCopy(vol); moved != nil && vol.Reason != spec.ReasonOldVolumeWritten {
		return false, vol.Name() + " is not the only copy, because its data was moved to " + moved.Name()
	}

	current := v.Volume(vol.Namespace, vol.ClaimName())
	switch {
	case vol.Reason == spec.ReasonOldVolumeWritten:
		return true, vol.Name() + " is the only copy of what was written to it after it was replaced"
	case vol.Snapshot != nil:
		return true, vol.Name() + " is the only copy of its part of snapshot " + vol.Snapshot.Name
	case current != nil && current.inUse() && vol.Phase == spec.VolumeAbandoned:
		return true, vol.Name() + " is the only copy of the data that " + vol.Member() + " had before this volume was replaced"
	}
	return true, vol.Name() + " is the only copy of its data"
}

// CopyNote returns the clause of OnlyCopy.
func (v *View) CopyNote(vol *Volume) string {
	_, clause := v.OnlyCopy(vol)
	return clause
}

// copyNotes returns a sentence, with a leading space, that says which of the volumes are the only copies of their
// data. It returns "" if all of them are in use.
func (v *View) copyNotes(volumes []*Volume) string {
	var only, others []string
	for _, vol := range volumes {
		if isOnly, clause := v.OnlyCopy(vol); isOnly {
			only = append(only, clause)
		} else if clause != "" {
			others = append(others, clause)
		}
	}

	const most = 3
	clauses := slices.Concat(only, others)
	clauses = clauses[:min(most, len(clauses))]
	if len(only) > most {
		clauses = append(clauses, fmt.Sprintf("in total, %d volumes have no other copy", len(only)))
	}
	if len(clauses) == 0 {
		return ""
	}
	return " At present, " + strings.Join(clauses, "; ") + "."
}
