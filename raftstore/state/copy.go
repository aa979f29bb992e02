package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A move, a snapshot and a restore all begin by recording new volumes in phase Copying. Their nodes fill them and report
// the progress. A copy counts only if it was completed after the end of its member's latest epoch.

// CopyPurpose says which operation a copy belongs to.
type CopyPurpose string

// The purposes of a copy.
const (
	ForMove     CopyPurpose = "Move"
	ForSnapshot CopyPurpose = "Snapshot"
	ForRestore  CopyPurpose = "Restore"
)

// CopyStage is how far a copy has progressed.
type CopyStage string

// The stages of a copy.
const (
	CopyBegun    CopyStage = ""
	CopyPrimed   CopyStage = "Primed"   // the first pass, beside the running member, has finished
	CopyComplete CopyStage = "Complete" // it equals its source as of the end of Copy.Epoch, and is synced
	CopyFailed   CopyStage = "Failed"   // its node will not retry. The volume's Message says why
)

// Copy describes a volume that is being filled from another one. A discarded volume keeps its Copy until it is deleted.
type Copy struct {
	// Operation identifies the move, snapshot or restore.
	Operation string      `json:"operation"`
	Purpose   CopyPurpose `json:"purpose"`
	// Source is the UID of the volume that is copied.
	Source string `json:"source"`
	// Full lets a copy on the same node duplicate the data if the file system cannot clone files.
	Full  bool      `json:"full,omitempty"`
	Stage CopyStage `json:"stage,omitempty"`
	// Epoch is the member's epoch that had ended when a complete copy was made.
	Epoch uint64 `json:"epoch,omitempty"`
	// Forecast is set only for a move.
	Forecast CopyForecast `json:"forecast,omitzero"`
	// AcceptOutside are the paths whose data a user has agreed to leave out. Other writable data outside the volumes
	// fails the copy.
	AcceptOutside OutsidePaths `json:"acceptOutside,omitempty"`
	// Retained is set for the move of a retained volume, which has no member to store it.
	Retained *Move `json:"retained,omitempty"`
}

// CopyTask is the pass that a node must run next for a volume in phase Copying.
type CopyTask struct {
	Source, Target *Volume
	Member         *Member
	// Final means that the member is down and stays down. The pass must compare contents and sync the disk, and is
	// reported as VolumeCopied with Member.Epoch. Otherwise it is a first pass, reported as VolumePrimed.
	Final bool
}

// Copies yields all volumes in phase Copying, by namespace, set and ordinal.
func (v *View) Copies() iter.Seq[*Volume] { return walk(v.copies, "") }

// CopiesOf returns the volumes in phase Copying that belong to a member, except the copies of its retained volumes.
func (v *View) CopiesOf(m *Member) []*Volume {
	return slices.DeleteFunc(slices.Collect(walk(v.copies, ordinalKey(m.Namespace, m.Set, m.Ordinal)+"/")), (*Volume).copiesRetained)
}

// BeingCopied reports whether a move, a rebuild, a snapshot or a restore is in progress for the member's volumes.
func (v *View) BeingCopied(m *Member) bool { return m.Move != nil || len(v.CopiesOf(m)) > 0 }

// SourceOf returns the volume that a copy is filled from, or nil if that has been released or removed.
func (v *View) SourceOf(target *Volume) *Volume {
	source, _ := xslices.Find(v.ordinalVolumes(target.Namespace, target.Set, target.Ordinal), func(vol *Volume) bool {
		return vol.UID == target.Copy.Source && vol.Phase != spec.VolumeReleasing
	})
	return source
}

// CopyTaskOf returns the pass that the node of a new volume must run now to fill it from its source, or false if no pass is due.
//
// A copy is exact only if nothing writes to its source. So the final pass is due while the member is stopped and kept from
// starting, and is due again if the member has run since. Until then, a move copies the data beside the running member, which
// shortens the downtime. Snapshots and restores have only the final pass.
func (v *View) CopyTaskOf(target *Volume) (CopyTask, bool) {
	if target.Phase != spec.VolumeCopying || target.Copy.Stage == CopyFailed {
		return CopyTask{}, false
	}

	// No member writes to a retained volume, so its first pass is also the final one.
	if source := v.SourceOf(target); source != nil && target.copiesRetained() {
		return CopyTask{Source: source, Target: target, Member: source.FormerMember(), Final: true}, target.Copy.Stage != CopyComplete
	}

	task := CopyTask{Source: v.SourceOf(target), Target: target, Member: v.Member(target.Namespace, target.Set, target.Ordinal)}
	if target.Copy.Purpose == ForRestore {
		task.Member = v.RestoredMember(target.Namespace, target.Set, target.Ordinal, target.Node)
	}
	if task.Source == nil || task.Member == nil || v.Node(task.Source.Node) == nil {
		return CopyTask{}, false
	}

	task.Final = v.StaysDown(task.Member)
	if task.Final {
		return task, !target.currentFor(task.Member)
	}
	return task, target.Copy.Purpose == ForMove && !target.primed()
}

// primed reports whether a pass of the copy has finished, and its node reports no trouble with it. A move stops its member only
// then, so that the downtime covers just the remaining changes.
func (v *Volume) primed() bool { return v.Copy.Stage != CopyBegun && v.Reason == "" }

// StaysDown reports whether the member has stopped, and a move, a user or a drain keeps it from starting. Only then is the final
// pass of a copy worthwhile, because any start would make the copy stale.
func (v *View) StaysDown(m *Member) bool {
	if !m.Down() {
		return false
	}
	return m.StoppedForMove() || v.HoldingStop(m) != nil || v.DrainStops(m)
}

// currentFor reports whether a copy has everything that the member m has written: the copy was completed after m's latest epoch
// had ended, and m is still down. Any start after the copy makes it stale, and switching to it would lose the newer writes.
func (v *Volume) currentFor(m *Member) bool {
	return v.Copy.Stage == CopyComplete && v.Copy.Epoch == m.Epoch && m.Down()
}

// Copied reports whether m is down, and each of its copies has everything that m has written. Only then can the member switch to
// the copies without losing data.
func (v *View) Copied(m *Member) bool {
	return m.Down() && !slices.ContainsFunc(v.CopiesOf(m), func(vol *Volume) bool { return !vol.currentFor(m) })
}

// copiesObstacle returns a clause that says why the copies of a move, snapshot or restore can never be used, or "". The planner
// then cancels the operation. A copy is useless if it has failed, or if its node or its source is gone. The copies must also
// match the member's present volumes one to one, or a volume that was added or replaced meanwhile would be left out.
func (v *View) copiesObstacle(m *Member, copies []*Volume) string {
	for _, target := range copies {
		switch {
		case target.Copy.Stage == CopyFailed:
			return target.Message
		case v.Node(target.Node) == nil:
			return "the node of the new volumes is no longer in the cluster"
		case v.SourceOf(target) == nil:
			return "the source of volume " + target.Name() + " was released"
		}
	}
	// A restore copies the volumes of a snapshot, and not the member's own.
	if len(copies) > 0 && copies[0].Copy.Purpose == ForRestore {
		return ""
	}

	own := v.MemberVolumes(m.Namespace, m.Set, m.Ordinal)
	uncopied := func(vol *Volume) bool {
		return !slices.ContainsFunc(copies, func(target *Volume) bool { return target.Copy.Source == vol.UID })
	}
	if len(own) != len(copies) || slices.ContainsFunc(own, uncopied) {
		return "the volumes of member " + m.Name() + " have changed"
	}
	return ""
}

// derivedUID returns the UID of a volume that an entry creates. Apply must give the same result on every node, so it cannot draw
// a random UID. It derives one from seed, which is a random ID in the entry, and from the volume's claim name.
func derivedUID(seed, claim string) string {
	sum := sha256.Sum256([]byte(seed + "/" + claim))
	return hex.EncodeToString(sum[:16])
}

// successor returns the record of a new directory on node that will replace the volume old at the end of an operation, such as a
// move. A directory that is not in use is named after the first characters of its UID. The operation is refused if that name is
// taken, because one record would overwrite the other.
func (t *tx) successor(old *Volume, operation, node string) (*Volume, *spec.Error) {
	v := &Volume{
		Namespace: old.Namespace, Set: old.Set, Template: old.Template, Ordinal: old.Ordinal, UID: derivedUID(operation, old.ClaimName()), Node: node,
		Size: old.Size, Mode: old.Mode, Owner: old.Owner, StorageClass: t.ClassOn(node, old), CreatedAt: t.now, Generation: t.Index,
	}
	if operation == "" || v.AsideName() == old.AsideName() || t.Volume(v.Namespace, v.AsideName()) != nil {
		return nil, refuse("Invalid", "a new directory for volume %s requires an unused ID", old.ClaimName())
	}
	return v, nil
}

// beginCopy records a new volume in phase Copying, which makes node fill it from source. snapshot is nil unless the copy will be
// part of a snapshot.
func (t *tx) beginCopy(source *Volume, node string, c Copy, snapshot *Snapshot) *spec.Error {
	v, err := t.successor(source, c.Operation, node)
	if err != nil {
		return err
	}
	if c.Purpose != ForMove { // files can be cloned only within one file system
		v.StorageClass = source.StorageClass
	}
	c.Source = source.UID
	v.Copy = &c
	v.Snapshot = snapshot
	v.Added = source.Added
	// A move does not change whether the member's application still lists it (see View.IsReturning).
	v.Restored = source.Restored && c.Purpose == ForMove && t.Supports(DefinedDepartures)
	v.Inherited = t.copyInherits(source, c.Purpose)
	v.MemberPath = t.pathOfCopy(source, c.Purpose)
	t.moveVolume(v, spec.VolumeCopying)
	return nil
}

// observeCopy records a node's report on a volume that it is filling. A failure is final, so later reports are ignored, and so
// are repeated ones. The report of a final pass names the epoch that it covers, so that a later start of the member makes the
// copy stale. A snapshot needs no further command, so the report of its last copy completes it.
func (t *tx) observeCopy(old *Volume, r VolumeReport) {
	if old.Copy.Stage == CopyFailed || old.Shows(r) {
		return
	}

	v, c := *old, *old.Copy
	v.Copy = &c
	v.Reason = ""
	v.Message = ""
	switch r.Event {
	case VolumeCopying:
		if why := r.Forecast.Fallback; why != "" && why != c.Forecast.Fallback {
			t.event(v.Namespace, "volume/"+v.Name(), "FullComparison", "the final copy compares all data, because %s", why)
		}
		c.Forecast.Fallback = r.Forecast.Fallback
	case VolumePrimed:
		c.Forecast = r.Forecast
		c.Stage = cmp.Or(c.Stage, CopyPrimed)
		t.event(v.Namespace, "volume/"+v.Name(), "FirstCopyDone",
			"finished the first copy. The remaining changes are copied when member %s has stopped", v.Member())
	case VolumeCopied:
		c.Stage = CopyComplete
		c.Epoch = r.Epoch
		v.Path = r.Path
	case VolumeCopyFailed:
		c.Stage = CopyFailed
		v.Reason = r.Reason
		v.Message = r.Message
	case VolumeTrouble:
		v.Reason, v.Message = r.Reason, r.Message
		t.warn(v.Namespace, "volume/"+v.Name(), r.Reason, "%s", r.Message)
	default:
		return
	}

	t.saveVolume(&v)
	if c.Purpose == ForSnapshot && c.Stage == CopyComplete {
		t.completeSnapshot(t.SetCopyOf(v.Namespace, v.Set))
	}
}

// discardCopies releases the copies of a cancelled operation. No member has used them, so they hold no data of their own, and
// their nodes delete them without the usual time in the trash. If a copy's node has left the cluster, only the record can be
// removed.
func (t *tx) discardCopies(copies []*Volume) {
	for _, old := range copies {
		if t.Node(old.Node) == nil {
			t.deleteVolume(old)
			continue
		}
		v := t.revise(old)
		v.ReleaseAt = t.now
		v.Snapshot = nil
		v.Reason = ""
		v.Message = ""
		t.moveVolume(v, spec.VolumeReleasing)
	}
}

// useCopies ends a move or a restore for a stopped member. The copies become its current volumes, the previous directories are
// kept as Abandoned, and the member is assigned to the copies' node. The caller has checked that the copies are complete and up
// to date.
func (t *tx) useCopies(old *Member) {
	copies := t.CopiesOf(old)
	for _, target := range copies {
		v := t.revise(target)
		// The volume may have grown during the copy. After a move the data is the same, so what the log knows about that data
		// still holds.
		if own := t.Volume(v.Namespace, v.ClaimName()); own != nil {
			v.Size = own.Size
			if v.Copy.Purpose == ForMove {
				v.Role = own.Role
				v.Unfilled = own.Unfilled
			}
		}
		v.Copy = nil
		v.Made = true
		v.Revived = true
		v.Reason = ""
		v.Message = ""
		t.makeCurrent(v, spec.VolumeBound, switched)
		if target.Copy.Purpose == ForMove {
			t.recordMovedTo(target)
		}
	}
	t.moveTo(old, copies[0].Node)
}

// SwitchVolumes replaces all volumes of a stopped member at the end of its move or rebuild, or of all members of a set at
// the end of a restore. The previous directories become Abandoned. It is refused unless every copy is complete and its
// member has not started since. Planned.
type SwitchVolumes struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	// Ordinal is the member that moves, or nil for a restore.
	Ordinal   *int   `json:"ordinal,omitempty"`
	Operation string `json:"operation"`
}

func (c *SwitchVolumes) traits() Traits {
	step := stepFor(c.Ordinal, "will switch to its new volumes", "the restore will finish")
	return Traits{Kind: "SwitchVolumes", WhenFrozen: Refused, Scope: WithinSets, Ordinal: c.Ordinal, Step: step}
}

// apply switches a whole set to its copies at the end of a restore, or one member at the end of its move or rebuild.
func (c *SwitchVolumes) apply(t *tx) *spec.Error {
	if c.Ordinal == nil {
		return t.completeRestore(c)
	}
	return t.completeMove(c)
}

// stepFor returns the Traits.Step of a command that applies to one member, or to the whole set if ordinal is nil.
func stepFor(ordinal *int, ofMember, ofSet string) string {
	if ordinal != nil {
		return ofMember
	}
	return ofSet
}

// CancelCopy cancels a move, a rebuild, a snapshot or a restore, and discards its copies. Members keep their volumes.
type CancelCopy struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	// Ordinal is the member that moves, or nil for a snapshot or a restore.
	Ordinal   *int   `json:"ordinal,omitempty"`
	Operation string `json:"operation"`
	// Failure is a clause that says why the planner cancels the operation. It is "" if a user does.
	Failure string `json:"failure,omitempty"`
}

func (c *CancelCopy) traits() Traits {
	step := stepFor(c.Ordinal, "will have its move cancelled", "the copy will be cancelled")
	return Traits{Kind: "CancelCopy", WhenFrozen: refusedIf(c.Failure != ""), Scope: WithinSets, Ordinal: c.Ordinal, Step: step}
}

// apply cancels the move or rebuild of one member, or the snapshot or restore of a set. The command names its operation, so that
// a delayed request cannot cancel a later one.
func (c *CancelCopy) apply(t *tx) *spec.Error {
	if c.Ordinal != nil {
		m, err := t.moving(c.Namespace, c.Set, *c.Ordinal, c.Operation)
		if err == nil {
			t.cancelMove(m, c.Failure)
		}
		return err
	}
	op := t.SetCopyOf(c.Namespace, c.Set)
	if op == nil || op.Operation != c.Operation {
		return stale("the snapshot or restore of statefulset %s has already ended", c.Set)
	}
	t.cancelSetCopy(op, c.Failure)
	return nil
}

// cancelOperationOn cancels the move, rebuild, snapshot or restore that involves m, if there is one. failure is as in
// CancelCopy.
func (t *tx) cancelOperationOn(m *Member, failure string) {
	if op := t.SetCopyOf(m.Namespace, m.Set); op != nil {
		t.cancelSetCopy(op, failure)
	}
	if m.Move != nil {
		t.cancelMove(m, failure)
	}
}

// forgetCopies cancels all moves, snapshots and restores after a recovery. One of them may have finished in the lost part of the
// log, and its copies then hold the newest data. Cancelled copies are normally deleted from disk, so forgetCopies removes their
// records instead. Their nodes keep the directories, and report the complete ones as found.
func (t *tx) forgetCopies() {
	copies := slices.Collect(t.Copies())
	for _, m := range slices.Collect(t.Members("")) {
		t.cancelOperationOn(m, "the cluster was recovered manually")
	}
	for _, v := range copies {
		t.deleteVolume(v)
	}
}
