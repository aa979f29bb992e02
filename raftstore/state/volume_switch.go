package state

import (
	"cmp"
	"fmt"
	"slices"

	"supd/supervisor/spec"
)

// An ordinal can have several directories for one volume. The current one has the claim name (data-web-0), and the others
// are called NAME.UID8. A released directory loses the name when its ordinal is needed again. If the release is undone,
// the directory regains the name once that is free.

// switchCause says why a directory becomes current. It decides how the previous one is kept.
type switchCause int

const (
	adopted  switchCause = iota // no member uses the previous directory; a retained one becomes Found
	replaced                    // a stopped member switches from the previous directory, which becomes Abandoned
	outdated                    // a recovered log learns of a newer directory; the previous one becomes Abandoned
	returned                    // a release was undone; the previous directory keeps its phase
	switched                    // a move, rebuild or restore has ended; the previous directory becomes Abandoned
)

// makeCurrent gives v the claim name and a phase, and keeps the directory that had the name. v must be a new record or a
// copy.
func (t *tx) makeCurrent(v *Volume, phase string, cause switchCause) {
	if previous := t.Volume(v.Namespace, v.ClaimName()); previous != nil && (cause != outdated || previous.UID != v.UID) {
		t.inheritPath(v, previous, cause)
		t.keepPrevious(previous, v.Node, cause)
	}
	if v.Aside && t.StrictRecords() {
		t.deleteVolume(v)
		v.Aside, v.Taken = false, false
	}

	switch cause {
	case outdated, switched:
		t.moveVolume(v, phase)
	case returned:
		t.deleteVolume(v)
		v.Aside = false
		t.saveVolume(v)
		t.event(v.Namespace, "volume/"+v.ClaimName(), "NameBack",
			"restored volume %s has its original name again. Member %s will use it when the set needs that member",
			v.AsideName(), v.Member())
	case adopted, replaced:
		v.Taken = false
		v.Revived = v.Revived || v.Phase == spec.VolumeAbandoned
		if v.Role.Term != 0 || ReplicationOf(t.Set(v.Namespace, v.Set)) != nil { // its data may be of any age
			v.Role = VolumeRole{Diverged: true}
		}
		if v.From != "" && v.From != t.Cluster.ID {
			v.LastEpoch = 0 // another cluster's count
		}
		t.moveVolume(v, phase)
		t.event(v.Namespace, "volume/"+v.Name(), "Adopted", "member %s now uses directory %s on node %s", v.Member(), v.Path, v.Node)
	}
}

// keepPrevious frees the claim name of old for a directory on the node next.
func (t *tx) keepPrevious(old *Volume, next string, cause switchCause) {
	v, object := t.revise(old), "volume/"+old.Name()
	switch {
	case cause == returned, old.Phase == spec.VolumeReleasing && t.StrictRecords():
		t.setAside(old)
	case cause == adopted && v.Phase == spec.VolumeRetained:
		v.From = cmp.Or(v.From, t.Cluster.ID)
		t.moveVolume(v, spec.VolumeFound)
		t.event(v.Namespace, "volume/"+v.Name(), spec.VolumeFound, "replaced by an adopted volume. This volume is kept and can be adopted again")
	case cause == adopted: // the adopted record overwrites this reservation
	case !v.Made:
		t.deleteVolume(old)
	case cause == outdated:
		v.Marked = true
		t.moveVolume(v, spec.VolumeAbandoned)
		t.warn(v.Namespace, object, "SetAside",
			"member %s was started on a newer directory on node %s, but the record of that start was lost from the Raft log. "+
				"The older directory on node %s is kept as %s. To use it instead, run: supctl volume adopt %s",
			v.Member(), next, v.Node, v.Name(), v.Name())
	case cause == replaced, cause == switched:
		m := t.Member(v.Namespace, v.Set, v.Ordinal)
		v.LastEpoch = m.Epoch
		v.UsedAt = m.Seen.StartedAt
		v.Marked = false
		v.Revived = false
		t.moveVolume(v, spec.VolumeAbandoned)
		message := fmt.Sprintf(
			"member %s now uses a different directory on node %s. The previous one on node %s is kept as %s and can be adopted again",
			v.Member(), next, v.Node, v.Name())
		t.note(cause == replaced, v.Namespace, object, "SetAside", message)
	}
}

// setAside renames a released or retained volume, and leaves its phase as it is.
func (t *tx) setAside(old *Volume) {
	t.deleteVolume(old)
	v := t.revise(old)
	v.Aside = true
	t.saveVolume(v)
	if !v.InTrash() {
		t.event(v.Namespace, "volume/"+old.Name(), "SetAside",
			"an older volume of member %s was restored under this name. The newer volume is retained as %s", v.Member(), v.Name())
		return
	}
	t.event(v.Namespace, "volume/"+old.Name(), "SetAside",
		"member %s will use a different volume. The released volume is kept as %s until %s. "+
			"To restore it, run: supctl volume undo-release %s",
		v.Member(), v.Name(), v.ReleaseAt.UTC().Format(timeForm), v.Name())
}

// setAsideReleased sets aside an ordinal's released volumes, so that new ones can take their names.
func (t *tx) setAsideReleased(ns, set string, ordinal int, volumes []spec.VolumeSpec) {
	for _, vs := range volumes {
		v := t.Volume(ns, spec.VolumeName(vs.Name, set, ordinal))
		if v != nil && v.InTrash() && v.isFor(set, ordinal, vs.Name) {
			t.setAside(v)
		}
	}
}

// Aside returns the volumes that have lost a name to a newer one, the last released first.
func (v *View) Aside(ns, claim string) []*Volume {
	var out []*Volume
	for vol := range walk(v.volumes, key(ns, claim)+".") {
		if vol.Aside && vol.AbandonedAt.IsZero() {
			out = append(out, vol)
		}
	}
	slices.SortStableFunc(out, func(a, b *Volume) int { return cmp.Or(b.ReleaseAt.Compare(a.ReleaseAt), cmp.Compare(b.Index, a.Index)) })
	return out
}

// restoreClaimName returns a free claim name to a volume that lost it and has been brought back from the trash. The ordinal
// then gets its old data when it returns.
func (t *tx) restoreClaimName(ns, claim string) {
	if holder := t.Volume(ns, claim); holder != nil && !holder.InTrash() {
		return
	}
	for _, old := range t.Aside(ns, claim) {
		if !old.InTrash() && !t.isClaimReserved(old) {
			t.makeCurrent(t.revise(old), old.Phase, returned)
			return
		}
	}
}

// isClaimReserved reports whether a member is waiting for a replacement of the abandoned volume that had vol's claim name. Only an
// adoption may give it vol instead, because that binds the volume and brings the member to its node.
func (t *tx) isClaimReserved(vol *Volume) bool {
	hasMember := t.Member(vol.Namespace, vol.Set, vol.Ordinal) != nil
	return hasMember && t.inDefinition(vol) && t.Volume(vol.Namespace, vol.ClaimName()) == nil && t.Supports(ReservedClaims)
}
