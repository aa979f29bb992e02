package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// A volume snapshot covers all volumes of a stopped set, and a restore replaces all of them. That is equivalent to a
// cold start, so it is safe for any application.

// Snapshot is stored in each volume of one snapshot of a set.
type Snapshot struct {
	Operation string    `json:"operation"`
	Name      string    `json:"name"`
	At        time.Time `json:"at"`
	// Revision is the hash of the newest revision that a member had run, or "" if that is unknown. A number would name
	// another revision after the set was deleted and created again.
	Revision string `json:"revision,omitempty"`
	// Volumes is how many volumes the snapshot was taken of.
	Volumes int `json:"volumes"`
}

// StoredSnapshot is a snapshot together with those of its volumes that have not been released.
type StoredSnapshot struct {
	Snapshot
	Stored []*Volume
}

// Snapshots returns the snapshots of a set's volumes, the newest first. The set itself need not exist.
func (v *View) Snapshots(ns, set string) (out []StoredSnapshot) {
	for vol := range v.SetVolumes(ns, set) {
		if vol.Phase != spec.VolumeSnapshot {
			continue
		}
		i := slices.IndexFunc(out, func(s StoredSnapshot) bool { return s.Operation == vol.Snapshot.Operation })
		if i < 0 {
			i, out = len(out), append(out, StoredSnapshot{Snapshot: *vol.Snapshot})
		}
		out[i].Stored = append(out[i].Stored, vol)
	}
	slices.SortStableFunc(out, func(a, b StoredSnapshot) int { return b.At.Compare(a.At) })
	return out
}

// SnapshotNamed returns the set's newest snapshot of that name. There are several only if a release was undone.
func (v *View) SnapshotNamed(ns, set, name string) (StoredSnapshot, bool) {
	return xslices.Find(v.Snapshots(ns, set), func(s StoredSnapshot) bool { return s.Name == name })
}

// SetCopy is a snapshot or a restore in progress.
type SetCopy struct {
	Namespace, Set, Operation string
	Purpose                   CopyPurpose
	Copies                    []*Volume
}

// Noun is "snapshot" or "restore".
func (op *SetCopy) Noun() string { return strings.ToLower(string(op.Purpose)) }

// CopyRecord is the request for a snapshot or a restore, and its outcome.
type CopyRecord struct {
	Operation string      `json:"operation"`
	Purpose   CopyPurpose `json:"purpose"`
	Snapshot  string      `json:"snapshot"`
	Asked     Request     `json:"asked"`
	// Resize is as in BeginRestore.
	Resize bool `json:"resize,omitempty"`
	// EndedAt is zero while the operation is in progress.
	EndedAt time.Time `json:"endedAt,omitzero"`
	// Cancelled means that the set's volumes are unchanged. Failure is as in CancelCopy.
	Cancelled bool   `json:"cancelled,omitempty"`
	Failure   string `json:"failure,omitempty"`
}

// recordSetCopy stores in the set that a volume snapshot or a restore has begun, and who asked for it.
func (t *tx) recordSetCopy(old *Set, record CopyRecord) {
	record.Asked = Request{Who: t.entry.Who, Why: t.entry.Why, Since: t.now}
	s := *old
	s.LastCopy = &record
	t.noteSet(&s)
}

// recordOutcome stores in the set how its volume snapshot or restore has ended. The copies' own records change or disappear at that
// point, so a command that is waiting could not otherwise report the result, or the cause of a failure.
func (t *tx) recordOutcome(op *SetCopy, cancelled bool, failure string) {
	old := t.Set(op.Namespace, op.Set)
	if old == nil || old.LastCopy == nil {
		return
	}

	record := *old.LastCopy
	record.EndedAt = t.now
	record.Cancelled = cancelled
	record.Failure = failure

	s := *old
	s.LastCopy = &record
	t.noteSet(&s)
}

// SetCopyOf returns the volume snapshot or the restore that is in progress for a set, or nil. Such an operation consists of the set's
// volumes in phase Copying. Moves create volumes in that phase too, so their copies are left out.
func (v *View) SetCopyOf(ns, set string) *SetCopy {
	copies := slices.DeleteFunc(slices.Collect(walk(v.copies, key(ns, set)+"/")), (*Volume).copiesRetained)
	if len(copies) == 0 || copies[0].Copy.Purpose == ForMove {
		return nil
	}
	return &SetCopy{Namespace: ns, Set: set, Operation: copies[0].Copy.Operation, Purpose: copies[0].Copy.Purpose, Copies: copies}
}

// BeginSnapshot starts to copy each volume of a stopped set on its own node. The copies become a snapshot together, with
// the report of the last one.
type BeginSnapshot struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Name      string `json:"name"`
	// Operation is a new random ID.
	Operation string `json:"operation"`
	// Full is as in Copy.
	Full bool `json:"full,omitempty"`
	// AcceptOutside is as in Copy.
	AcceptOutside OutsidePaths `json:"acceptOutside,omitempty"`
}

func (c *BeginSnapshot) traits() Traits {
	return Traits{Kind: "BeginSnapshot", WhenFrozen: Refused, Scope: WithinSets, Object: "snapshot " + c.Name}
}

// apply begins a volume snapshot by recording a copy for each volume of the set, which that volume's node then fills.
//
// A restore replaces all volumes together, so a snapshot must be complete and consistent. It is therefore refused unless the set is
// stopped, and every member has all its volumes on a reachable node. It is also refused while a major upgrade may have converted part
// of the data.
func (c *BeginSnapshot) apply(t *tx) *spec.Error {
	s := t.Set(c.Namespace, c.Set)
	if err := t.checkRollout(s, c.Namespace, c.Set, 0); err != nil {
		return err
	}
	if err := spec.CheckLabel(c.Name); err != nil {
		return spec.Errorf(spec.CodeInvalid, "invalid snapshot name: %v", err)
	}
	if _, exists := t.SnapshotNamed(c.Namespace, c.Set, c.Name); exists {
		return refuse(spec.ReasonNameTaken, "statefulset %s already has a snapshot named %s. Choose another name, or release that snapshot, "+
			"which is the only copy of the data from its time: supctl volume release --snapshot %[2]s %[3]s",
			c.Set, c.Name, spec.WithNamespace(c.Set, c.Namespace))
	}

	why := t.whyNotCopySet(s)
	snapshot := &Snapshot{Operation: c.Operation, Name: c.Name, At: t.now}
	var sources []*Volume
	var newest uint64
	for _, m := range t.SetMembers(c.Namespace, c.Set) {
		why = cmp.Or(why, t.uncopyableVolume(m), t.nodeObstacle(m.Node))
		if name := t.AbandonedVolume(s, m); name != "" {
			why = cmp.Or(why, "volume "+name+" was abandoned and has not been replaced yet")
		}
		if r := t.Revision(c.Namespace, c.Set, m.Revision); r != nil && r.Number > newest {
			newest, snapshot.Revision = r.Number, r.Hash
		}
		sources = append(sources, t.MemberVolumes(c.Namespace, c.Set, m.Ordinal)...)
	}

	snapshot.Volumes = len(sources)
	if len(sources) == 0 {
		why = "the set has no volumes in use"
	}
	if s.Upgrade.In(spec.UpgradeConverting) {
		why = "its data may be partly converted. " + s.upgradeAdvice()
	}
	if why != "" {
		return refuse(spec.ReasonCannotCopy, "cannot take a snapshot of statefulset %s: %s", c.Set, why)
	}

	for _, vol := range sources {
		request := Copy{Operation: c.Operation, Purpose: ForSnapshot, Full: c.Full, AcceptOutside: c.AcceptOutside}
		if err := t.beginCopy(vol, vol.Node, request, snapshot); err != nil {
			return err
		}
	}

	t.recordSetCopy(s, CopyRecord{Operation: c.Operation, Purpose: ForSnapshot, Snapshot: c.Name})
	t.event(c.Namespace, "statefulset/"+c.Set, "SnapshotRequested", "taking snapshot %s of the set's volumes", c.Name)
	return nil
}

// BeginRestore starts to copy the volumes of a snapshot, which stays as it is. SwitchVolumes then gives the copies to the
// members of the stopped set.
type BeginRestore struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Snapshot  string `json:"snapshot"`
	// Operation is a new random ID.
	Operation string `json:"operation"`
	// Full is as in Copy.
	Full bool `json:"full,omitempty"`
	// AcceptOutside is as in Copy.
	AcceptOutside OutsidePaths `json:"acceptOutside,omitempty"`
	// Resize returns the set to the snapshot's size, and abandons the volumes that were added since. Without it, the set
	// must have the same members and volumes as the snapshot.
	Resize bool `json:"resize,omitempty"`
}

func (*BeginRestore) traits() Traits {
	return Traits{Kind: "BeginRestore", WhenFrozen: Refused, Scope: WithinSets}
}

// apply begins the restore of a volume snapshot by recording a copy of each of its volumes. The snapshot stays as it is, and the set
// keeps its present volumes until all copies are complete, so a failed restore loses nothing.
//
// The set must be stopped, and the snapshot must be whole, reachable and match the set's members and volumes, or with Resize be able
// to. Otherwise, members would start on data from different times.
func (c *BeginRestore) apply(t *tx) *spec.Error {
	s := t.Set(c.Namespace, c.Set)
	if err := t.checkRollout(s, c.Namespace, c.Set, 0); err != nil {
		return err
	}
	snapshot, ok := t.SnapshotNamed(c.Namespace, c.Set, c.Snapshot)
	if !ok {
		err := notFound("snapshot", c.Namespace, c.Snapshot+" of statefulset "+c.Set)
		err.Message += ". To list the set's snapshots, run: supctl volume snapshots " + spec.WithNamespace(c.Set, c.Namespace)
		return err
	}

	why := t.whyNotCopySet(s)
	if len(snapshot.Stored) != snapshot.Volumes {
		why = fmt.Sprintf("the snapshot has only %d of its %d volumes, because the rest were released. "+
			"If they are still in the trash, run: supctl volume undo-release --snapshot %s %s",
			len(snapshot.Stored), snapshot.Volumes, c.Snapshot, spec.WithNamespace(c.Set, c.Namespace))
	}
	for _, vol := range snapshot.Stored {
		why = cmp.Or(why, t.nodeObstacle(vol.Node))
	}
	if c.Resize {
		why = cmp.Or(why, t.resizeObstacle(s, &snapshot.Snapshot, snapshot.Stored, t.entry.DefaultQuota))
	} else {
		why = cmp.Or(why, t.restoreObstacle(s, snapshot.Stored))
	}
	if why != "" {
		return refuse(spec.ReasonCannotCopy, "cannot restore snapshot %s of statefulset %s: %s", c.Snapshot, c.Set, why)
	}

	for _, vol := range snapshot.Stored {
		request := Copy{Operation: c.Operation, Purpose: ForRestore, Full: c.Full, AcceptOutside: c.AcceptOutside}
		if err := t.beginCopy(vol, vol.Node, request, nil); err != nil {
			return err
		}
	}

	t.recordSetCopy(s, CopyRecord{Operation: c.Operation, Purpose: ForRestore, Snapshot: c.Snapshot, Resize: c.Resize})
	t.event(c.Namespace, "statefulset/"+c.Set, "RestoreRequested", "restoring the set's volumes from snapshot %s", c.Snapshot)
	return nil
}

// whyNotCopySet returns a clause that says why no volume snapshot or restore of s can begin, or "". An operator must have stopped the
// set, and every member must be down, because only then are the volumes consistent with each other. No other snapshot, restore or
// move may be working on the same volumes.
func (v *View) whyNotCopySet(s *Set) string {
	ns, name := s.Meta.Namespace, s.Meta.Name
	if op := v.SetCopyOf(ns, name); op != nil {
		return "a " + op.Noun() + " of the set is in progress. Try again when it has finished"
	}
	if s.Stopped == nil {
		return "the set must be stopped, so that its volumes are consistent with each other. To stop it, run: supctl stop " + spec.WithNamespace(name, ns)
	}
	for _, m := range v.SetMembers(ns, name) {
		switch {
		case !m.Down():
			return "member " + m.Name() + " has not stopped yet. For details, run: supctl explain " + spec.WithNamespace(m.Name(), ns)
		case m.Move != nil:
			return "a " + m.Move.Noun() + " of member " + m.Name() + " is in progress. Try again when it has finished"
		}
	}
	return ""
}

// nodeObstacle returns a clause that says why a node cannot copy volumes now, or "".
func (v *View) nodeObstacle(node string) string {
	switch n := v.Node(node); {
	case n == nil:
		return "one of the volumes is on a node that is no longer in the cluster"
	case n.State == spec.NodeLost:
		return "node " + node + " is Lost"
	}
	return ""
}

// resizeFirst is the advice for a set whose members differ from a snapshot's, while a node is too old to resize it.
const resizeFirst = "Upgrade supd on all nodes, so that the restore can resize the set. " +
	"Alternatively, start the set, scale it to the snapshot's size, and stop it again"

// restoreObstacle returns a clause that says why the members of s cannot use the volumes of a snapshot in place of their own, or "".
// It applies to a restore that does not resize the set.
//
// The snapshot and the set must have exactly the same members and volumes, or the set would start on a mix of data from different
// times. Each member must also be able to return to the node that holds its part of the snapshot.
func (v *View) restoreObstacle(s *Set, volumes []*Volume) string {
	ns, name := s.Meta.Namespace, s.Meta.Name
	have, nodeOf := map[string]bool{}, map[int]string{}
	for _, vol := range volumes {
		have[vol.ClaimName()] = true
		nodeOf[vol.Ordinal] = vol.Node
		own := v.Volume(ns, vol.ClaimName())
		isUndefined := own == nil && !hasVolume(s.Spec.Volumes, vol.Template)
		isUnused := own != nil && (own.Member() != vol.Member() || !own.inUse())
		switch m := v.Member(ns, name, vol.Ordinal); {
		case m == nil || !s.Wants(m.Ordinal) || m.BeingRemoved():
			return "the snapshot has a volume for member " + vol.Member() + ", which the set no longer has. " + resizeFirst
		case isUndefined || isUnused:
			return "the snapshot has volume " + vol.ClaimName() + ", which the set no longer uses. Apply a definition with the snapshot's volumes first"
		}
	}

	if why := v.uncoveredOrdinal(s, nodeOf); why != "" {
		return why
	}
	for _, m := range v.SetMembers(ns, name) {
		needed := xslices.Map(s.Spec.Volumes, func(vs spec.VolumeSpec) string { return spec.VolumeName(vs.Name, name, m.Ordinal) })
		for _, claim := range append(needed, namesOf(v.MemberVolumes(ns, name, m.Ordinal))...) {
			if !have[claim] {
				return "the snapshot does not include volume " + claim + ". Apply a definition with the snapshot's volumes, start the set, and stop it again"
			}
		}
	}
	return v.returnObstacle(s, nodeOf)
}

// returnObstacle returns a clause that says why a member of s cannot return to the node that holds its snapshot, or "". nodeOf gives
// that node for each ordinal.
//
// A snapshot is restored on the node where it was taken, so a member that has moved since must go back. That node must not be
// cordoned, and must have the required labels and free ports. The ports of members that the same restore moves away count as free.
func (v *View) returnObstacle(s *Set, nodeOf map[int]string) string {
	ns, name := s.Meta.Namespace, s.Meta.Name
	leaves := func(m *Member) bool { return m.Namespace == ns && m.Set == name && nodeOf[m.Ordinal] != m.Node }
	members := v.SetMembers(ns, name)
	for i, m := range members {
		if to := v.Node(nodeOf[m.Ordinal]); to != nil && to.Name != m.Node {
			why := v.arrivalObstacle(s, m, to, leaves)
			if to.Cordoned {
				why = "node " + to.Name + " is cordoned"
			}
			// Two members that end up on one node, and use its address, cannot have the same port.
			for _, other := range members[:i] {
				if nodeOf[other.Ordinal] == to.Name && !v.inPlan(m.IP) && sharePort(m, other) {
					why = cmp.Or(why, "member "+other.Name()+" needs the same port on node "+to.Name)
				}
			}
			if why != "" {
				return "member " + m.Name() + " cannot move back to the node that holds its snapshot, because " + why
			}
		}
	}
	return ""
}

// uncoveredOrdinal returns a clause about the first existing or desired member of s for which a snapshot has no volumes, or "".
// covered has the ordinals in the snapshot. After a restore, such a member would start on data from another time than the others.
func (v *View) uncoveredOrdinal(s *Set, covered map[int]string) string {
	ordinals := xslices.Map(v.SetMembers(s.Meta.Namespace, s.Meta.Name), func(m *Member) int { return m.Ordinal })
	for ordinal := s.Start(); s.Wants(ordinal); ordinal++ {
		ordinals = append(ordinals, ordinal)
	}
	if ordinal, ok := xslices.Find(ordinals, func(ordinal int) bool { return covered[ordinal] == "" }); ok {
		return "the snapshot has no volumes for member " + spec.MemberName(s.Meta.Name, ordinal) + ". " + resizeFirst
	}
	return ""
}

func sharePort(a, b *Member) bool {
	ports := slices.Collect(maps.Values(a.Ports))
	return slices.ContainsFunc(slices.Collect(maps.Values(b.Ports)), func(port int) bool { return slices.Contains(ports, port) })
}

// SetCopyObstacle returns a clause that says why a volume snapshot or a restore in progress must be cancelled, or "".
//
// Other commands are not blocked while the volumes are being copied, so the conditions under which the operation began are checked
// again. If the set has been started, deleted or changed, or a node has been lost, the copies would be inconsistent or incomplete.
// Apply then does not complete the operation, and the planner cancels it.
func (v *View) SetCopyObstacle(op *SetCopy) string {
	s := v.Set(op.Namespace, op.Set)
	switch {
	case s == nil || s.Deleting:
		return "the set is being deleted"
	case s.Stopped == nil:
		return "the set was started"
	}
	members := v.SetMembers(op.Namespace, op.Set)
	for _, m := range members {
		if !m.Down() {
			return "member " + m.Name() + " was started"
		}
	}

	if s.resizes() {
		members = v.copiedMembers(op)
	}
	why := ""
	for _, m := range members {
		why = cmp.Or(why, v.copiesObstacle(m, v.CopiesOf(m)))
	}
	for _, vol := range op.Copies {
		why = cmp.Or(why, v.nodeObstacle(vol.Node))
	}

	switch {
	case why != "" || op.Purpose != ForRestore:
		return why
	case s.resizes():
		return v.resizeObstacle(s, v.SourceOf(op.Copies[0]).Snapshot, op.Copies, nil)
	}
	return v.restoreObstacle(s, op.Copies)
}

// SetCopied reports whether all copies of a snapshot or restore are complete and up to date.
func (v *View) SetCopied(op *SetCopy) bool { return v.CompleteCopies(op) == len(op.Copies) }

// CompleteCopies counts the copies of a volume snapshot or a restore that are complete and up to date. A copy is out of date if its
// member has started since the copy was made, because the member may have written more data.
func (v *View) CompleteCopies(op *SetCopy) int {
	return xslices.Count(op.Copies, func(vol *Volume) bool {
		m := v.RestoredMember(vol.Namespace, vol.Set, vol.Ordinal, vol.Node)
		return m != nil && vol.currentFor(m)
	})
}

// completeSnapshot turns the copies of a set's volumes into a snapshot, once the last one is complete and nothing has invalidated
// them. All copies change their phase in the same entry, so that a partial snapshot never appears as one that could be restored.
func (t *tx) completeSnapshot(op *SetCopy) {
	if !t.SetCopied(op) || t.SetCopyObstacle(op) != "" {
		return
	}
	for _, old := range op.Copies {
		v := t.revise(old)
		v.Copy = nil
		v.Made = true
		v.Marked = true
		v.LastEpoch = old.Copy.Epoch
		v.Reason = ""
		v.Message = ""
		t.moveVolume(v, spec.VolumeSnapshot)
	}
	t.recordOutcome(op, false, "")
	t.event(op.Namespace, "statefulset/"+op.Set, "SnapshotTaken", "snapshot %s is complete", op.Copies[0].Snapshot.Name)
}

// completeRestore finishes the restore of a volume snapshot, provided that all copies are complete and nothing has invalidated them.
// All members switch to their copies in this one entry, so the set never has a mix of old and restored data. The previous volumes are
// kept as Abandoned.
//
// What the log knew about the replaced data no longer applies. The set therefore forgets its major upgrade and its primary, and its
// archive begins a new lineage.
func (t *tx) completeRestore(c *SwitchVolumes) *spec.Error {
	op := t.SetCopyOf(c.Namespace, c.Set)
	sameRestore := op != nil && op.Operation == c.Operation && op.Purpose == ForRestore
	if !sameRestore || t.SetCopyObstacle(op) != "" || !t.SetCopied(op) {
		return stale("the restore of statefulset %s cannot finish now", c.Set)
	}

	snapshot := t.SourceOf(op.Copies[0]).Snapshot
	later := t.LaterVolumes(op)
	for _, old := range t.SetMembers(c.Namespace, c.Set) {
		if len(t.CopiesOf(old)) == 0 {
			continue
		}
		m := *old
		m.VolumesState, m.Fresh = VolumesReturned, false
		t.useCopies(&m)
	}
	if t.Set(c.Namespace, c.Set).resizes() {
		if err := t.resizeForRestore(op, later); err != nil {
			return err
		}
	}

	t.forgetUpgrade(t.Set(c.Namespace, c.Set))
	t.followRestore(t.Set(c.Namespace, c.Set))
	t.forkArchive(c.Namespace, c.Set, "snapshot "+snapshot.Name+" was restored")
	t.holdOwnBackups(c.Namespace, c.Set)
	t.recordOutcome(op, false, "")
	t.event(c.Namespace, "statefulset/"+c.Set, "SnapshotRestored",
		"restored the set's volumes from snapshot %s. The previous volumes are kept until you release them", snapshot.Name)
	return nil
}

// cancelSetCopy ends a volume snapshot or a restore by discarding its copies. The set's own volumes have not been touched. failure is
// the cause, which is recorded as a warning, or "" if a user has cancelled the operation.
func (t *tx) cancelSetCopy(op *SetCopy, failure string) {
	t.discardCopies(op.Copies)
	t.recordOutcome(op, true, failure)
	if failure == "" {
		t.event(op.Namespace, "statefulset/"+op.Set, "CopyCancelled", "%s cancelled by a user. The set's volumes are unchanged", op.Noun())
		return
	}
	t.warn(op.Namespace, "statefulset/"+op.Set, spec.ReasonCopyFailed,
		"the %s was cancelled, and the set's volumes are unchanged. Cause: %s", op.Noun(), failure)
}
