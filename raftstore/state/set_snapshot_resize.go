package state

import (
	"fmt"
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A restore with BeginRestore.Resize also undoes the changes to the set's size, so that no member starts on data from
// after the snapshot. All of that happens in the entry that switches the volumes, so a cancelled restore changes nothing.

// resizes reports whether the set's latest restore may change its size.
func (s *Set) resizes() bool { return s.LastCopy != nil && s.LastCopy.Resize }

// SizedFor returns a copy of s with the size that the set had when a snapshot was taken: its ordinals range from the lowest to the
// highest among the snapshot's volumes, which must not be empty.
func (s *Set) SizedFor(volumes []*Volume) *Set {
	ordinals := xslices.Map(volumes, func(vol *Volume) int { return vol.Ordinal })
	first, last := slices.Min(ordinals), slices.Max(ordinals)

	sized := *s
	sized.Spec.Replicas = new(last - first + 1)
	if first != s.Start() {
		sized.Spec.Ordinals = &spec.Ordinals{Start: first}
	}
	return &sized
}

// RestoredMember returns the member for which a restore copies volumes on node, or nil if the set does not exist. If a scale-down has
// removed that ordinal since the snapshot, it returns a stand-in that has never run, because the code that makes and checks copies
// needs a member.
func (v *View) RestoredMember(ns, set string, ordinal int, node string) *Member {
	s, m := v.Set(ns, set), v.Member(ns, set, ordinal)
	if m != nil || s == nil {
		return m
	}
	return &Member{Namespace: ns, Set: set, Ordinal: ordinal, Node: node, Revision: s.Revision, Desired: DesiredReserved, Isolated: v.isolates(s)}
}

// copiedMembers returns the members, or their stand-ins, whose volumes op copies.
func (v *View) copiedMembers(op *SetCopy) []*Member {
	members := xslices.Map(op.Copies, func(vol *Volume) *Member { return v.RestoredMember(vol.Namespace, vol.Set, vol.Ordinal, vol.Node) })
	return slices.CompactFunc(members, func(a, b *Member) bool { return a.Ordinal == b.Ordinal })
}

// resizeObstacle returns a clause that says why a restore cannot return s to the size that it had in a snapshot, or "". volumes are
// the snapshot's, or their copies. defaults is as in Entry.DefaultQuota.
//
// The restore changes the size, but not the rest of the definition. That definition must therefore still have the snapshot's volumes,
// and must be valid at the snapshot's size with regard to failover, archives and the namespace's quota. Every ordinal in that range
// needs data in the snapshot, and must be able to return to the node that holds it.
func (v *View) resizeObstacle(s *Set, snapshot *Snapshot, volumes []*Volume, defaults *spec.Quota) string {
	ns := s.Meta.Namespace
	name := s.Meta.Name
	sized := s.SizedFor(volumes)

	nodeOf := map[int]string{}
	for _, vol := range volumes {
		nodeOf[vol.Ordinal] = vol.Node
		if own := v.Volume(ns, vol.ClaimName()); own != nil && own.Member() != vol.Member() {
			return "the name " + own.Name() + " is in use by a volume of member " + own.Member()
		}
		if !v.inDefinition(vol) {
			return "the snapshot has volume " + vol.ClaimName() + ", which the set no longer uses. " + v.redefineAdvice(s, snapshot)
		}
	}
	for ordinal := sized.Start(); sized.Wants(ordinal); ordinal++ {
		if nodeOf[ordinal] == "" {
			return "the snapshot has no volumes for member " + spec.MemberName(name, ordinal) + ", which had not started when the snapshot was taken"
		}
	}

	revision := v.Revision(ns, name, snapshot.Revision)
	hadFailover := revision != nil && revision.Template.Replication() != nil
	if hadFailover && s.Spec.Failover == nil && sized.Replicas() > 1 {
		return "the snapshot has a primary and its replicas, but the set no longer has failover. " +
			"Apply a definition with the failover block and one member first"
	}

	if checkArchiveSize(sized) != nil {
		return "the snapshot has several databases, but an archive holds only one. Remove the archive and restore blocks first"
	}

	// Growing the set needs the same quota as a scale-up, so the check runs on a simulated one.
	if sized.Replicas() > s.Replicas() {
		scaled := tx{View: *v.withSet(sized), entry: Entry{Cmd: &ScaleSet{Namespace: ns, Name: name}, DefaultQuota: defaults}, changed: true}
		if err := scaled.checkQuota(v); err != nil {
			return "at the snapshot's size, " + err.Message
		}
	}
	return v.returnObstacle(s, nodeOf)
}

// redefineAdvice returns a sentence that says how to give s the volumes that it had at the time of a snapshot.
func (v *View) redefineAdvice(s *Set, snapshot *Snapshot) string {
	revision := v.Revision(s.Meta.Namespace, s.Meta.Name, snapshot.Revision)
	if revision == nil || revision.Hash == s.Revision {
		return "Apply a definition with the snapshot's volumes first"
	}
	command := fmt.Sprintf("supctl rollout undo %s --to-revision %d --confirm %[1]s", s.Meta.Name, revision.Number)
	return "Return to the snapshot's definition first, which lacks the volumes that were added since: " + spec.WithNamespace(command, s.Meta.Namespace)
}

// LaterVolumes returns the volumes that a resizing restore abandons without a copy to replace them: those that are not in the
// snapshot, and may have been written since it was taken. If they were kept, a member could later start on data that is newer than
// that of the others. A volume that was already retained at the time of the snapshot is left alone.
func (v *View) LaterVolumes(op *SetCopy) (later []*Volume) {
	if !v.Set(op.Namespace, op.Set).resizes() {
		return nil
	}
	restored := map[string]bool{}
	for _, target := range op.Copies {
		restored[target.ClaimName()] = true
	}

	// A snapshot's generation is the index of its completion, unless it was released or its node was forgotten since.
	var takenAt uint64
	if source := v.SourceOf(op.Copies[0]); source.ReleaseAt.IsZero() && !source.Revived {
		takenAt = source.Generation
	}
	for vol := range v.SetVolumes(op.Namespace, op.Set) {
		retainedSince := vol.Phase == spec.VolumeRetained && vol.Generation > takenAt
		if !restored[vol.ClaimName()] && (vol.inUse() || retainedSince) {
			later = append(later, vol)
		}
	}
	return later
}

// resizeForRestore returns a set to the size of its snapshot, in the entry that switches the existing members to their restored
// volumes. No member may later start on data from after the snapshot, so:
//   - The copies for ordinals without a member are retained until the set starts.
//   - The volumes in later (see View.LaterVolumes) are abandoned.
//   - Members that were added since are removed without leave hooks, because the restored data does not know them.
func (t *tx) resizeForRestore(op *SetCopy, later []*Volume) *spec.Error {
	old := t.Set(op.Namespace, op.Set)
	s := old.SizedFor(op.Copies)

	for _, target := range op.Copies {
		if t.Member(target.Namespace, target.Set, target.Ordinal) == nil {
			t.retainRestored(target)
		}
	}
	for _, vol := range later {
		if err := t.abandonLater(s, vol, op.Operation); err != nil {
			return err
		}
	}
	for _, m := range t.SetMembers(op.Namespace, op.Set) {
		if !s.Wants(m.Ordinal) || m.BeingRemoved() {
			t.removeForRestore(m)
		}
	}

	s.AcceptLost, s.Gone = nil, nil // the restored data predates those removals
	if s.Replicas() == old.Replicas() && s.Start() == old.Start() {
		t.noteSet(s)
		return nil
	}
	s.ScaledAt = t.now
	s.Meta.Generation++
	t.saveSet(s)
	t.event(op.Namespace, "statefulset/"+op.Set, "Scaled", "scaled replicas from %d to %d, as in the snapshot", old.Replicas(), s.Replicas())
	return nil
}

// retainRestored stores a restored copy for an ordinal that has no member, because it was removed after the snapshot. The copy
// becomes that ordinal's retained volume, so the member gets it when the set starts. A volume that was retained under that name has
// newer data than the snapshot, and is abandoned.
func (t *tx) retainRestored(target *Volume) {
	vol := t.revise(target)
	if own := t.Volume(target.Namespace, target.ClaimName()); own != nil && own.Phase == spec.VolumeRetained {
		t.inheritPath(vol, own, switched)
		t.abandonUnused(own, "the restore of a snapshot")
	}
	vol.Copy = nil
	vol.Reason = ""
	vol.Message = ""
	vol.Made = true
	vol.Revived = true
	vol.Restored = true
	t.makeCurrent(vol, spec.VolumeRetained, switched)
}

// abandonLater abandons a volume that is not in the snapshot being restored, because its data is newer than that of the restored
// volumes. If the volume's member remains and still needs it, the member gets an empty one, as it did when the volume was added.
func (t *tx) abandonLater(s *Set, vol *Volume, operation string) *spec.Error {
	if !vol.inUse() || !s.Wants(vol.Ordinal) {
		t.abandonUnused(vol, "the restore of a snapshot")
		return nil
	}
	empty, err := t.successor(vol, operation, t.Member(vol.Namespace, vol.Set, vol.Ordinal).Node)
	if err != nil {
		return err
	}
	empty.Added = true
	t.makeCurrent(empty, spec.VolumePending, switched)
	return nil
}

// abandonUnused abandons a volume that a restore has made obsolete. The directory stays on its node under the name NAME.UID8, so an
// operator can still adopt or release it. The caller must know that no member is running on it.
func (t *tx) abandonUnused(old *Volume, cause string) {
	vol := t.revise(old)
	vol.Marked, vol.Revived = false, false
	t.moveVolume(vol, spec.VolumeAbandoned)
	t.event(vol.Namespace, "volume/"+old.Name(), spec.VolumeAbandoned,
		"abandoned by %s. The directory is kept on node %s as %s", cause, vol.Node, vol.Name())
}

// removeForRestore removes a stopped member during the restore of a snapshot, because the member was added after the snapshot, or was
// already being removed.
//
// No leave hook runs, and the volumes are retained regardless of the retention policy. A member that is in the snapshot is still
// listed in the restored data, so it returns with its restored volumes when the set starts.
func (t *tx) removeForRestore(m *Member) {
	for _, own := range xslices.Filter(t.MemberVolumes(m.Namespace, m.Set, m.Ordinal), (*Volume).inUse) {
		vol := t.revise(own)
		vol.Restored = true
		t.moveVolume(vol, spec.VolumeRetained)
	}
	t.removeMember(m)
	t.event(m.Namespace, "member/"+m.Name(), "Removed", "member removed by the restore of a snapshot")
}
