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

// makeCurrent makes v the directory that its ordinal uses, by giving it the claim name (data-web-0) and a phase. It is the only way
// to switch between the directories of a volume, and it keeps the previous directory under another name, so that no switch loses
// data.
//
// An adopted directory of a set with failover is marked as diverged, because its data may be of any age, and must not count as a
// primary's or a replica's. v must be a new record or a copy.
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
	t.regainData(v)
}

// keepPrevious takes the claim name from old, because a directory on the node next is about to replace it. A directory that may have
// data is never dropped. It is renamed to NAME.UID8, and cause decides its phase (see switchCause), so that an operator can still
// adopt or release it. Only a record without a directory is deleted.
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

// setAside renames a released or retained volume to NAME.UID8, so that another directory can have its claim name. Its phase stays as
// it is, so a released volume keeps its time in the trash, and its release can still be undone.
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

// setAsideReleased renames an ordinal's volumes that are in the trash, so that the ordinal can get new ones under their names. It
// would otherwise have to wait until they are deleted. Their releases can still be undone.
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

// restoreClaimName runs when a volume has been released or deleted, and its claim name (data-web-0) may have become free. If an
// earlier directory lost that name while it was in the trash, and has been brought back since, it gets the name again. The ordinal
// then finds its old data when it returns, instead of starting empty.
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

// isClaimReserved reports whether vol must not automatically get its claim name back, although the name is free. That is so while an
// existing member is waiting for a replacement of its abandoned volume. vol may be on another node, where the member could not use
// it.
//
// Only an adoption may give vol to that member, because an adoption also binds the volume and brings the member to its node.
func (t *tx) isClaimReserved(vol *Volume) bool {
	hasMember := t.Member(vol.Namespace, vol.Set, vol.Ordinal) != nil
	awaitsReplacement := hasMember && t.inDefinition(vol) && t.Volume(vol.Namespace, vol.ClaimName()) == nil
	return awaitsReplacement && t.Supports(ReservedClaims)
}
