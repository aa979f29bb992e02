package state

import (
	"cmp"
	"slices"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// EpochLeap is what a restore adds to the epoch counter, and the minimum that a recovery adds, so that new epochs exceed
// all that a lost log issued.
const EpochLeap = 1 << 32

// A restore brings back the desired state: sets, their templates, services, Programs, and deleted secrets and webhooks. It does
// not change the records of what exists: nodes, the assignments and epochs of members, directories, and accounts (a revoked one
// stays revoked). So it starts no member twice, moves none, and deletes no directory. The planner then works toward the restored
// definitions, as after any other change.

// view reads the snapshot that a RestoreCluster carries.
func (c *RestoreCluster) view() (*View, error) { return unpack(c.Snapshot) }

// NewRestore returns the command that restores the snapshot s. The command omits the snapshot's deleted definitions, which a
// restore does not use.
func NewRestore(s *View, incarnation, ifIncarnation string) (*RestoreCluster, error) {
	wanted := *s
	wanted.deleted = New().deleted
	payload, _, err := wanted.pack()
	return &RestoreCluster{Snapshot: payload, Incarnation: incarnation, IfIncarnation: ifIncarnation}, err
}

// RestoreCluster restores the desired state from a snapshot of this cluster.
type RestoreCluster struct {
	// Snapshot is what View.pack writes.
	Snapshot []byte `json:"snapshot"`
	// Incarnation is the new incarnation. IfIncarnation is the one in which the restore was requested.
	Incarnation   string `json:"incarnation"`
	IfIncarnation string `json:"ifIncarnation"`
}

func (*RestoreCluster) traits() Traits { return administrative("RestoreCluster") }

// apply replaces the cluster's definitions with those in the snapshot, while the members keep running. The snapshot must come
// from this cluster, because it names volumes on this cluster's nodes. Each restore begins a new incarnation, so a repeated or
// concurrent request is refused. The counters only move forward, so that no epoch or event number is used twice.
func (c *RestoreCluster) apply(t *tx) *spec.Error {
	if t.Cluster.Incarnation != c.IfIncarnation {
		return stale("the cluster was restored or recovered concurrently: its incarnation is now %s, not %s", t.Cluster.Incarnation, c.IfIncarnation)
	}

	s, err := c.view()
	if err != nil {
		return refuse("Invalid", "cannot restore the snapshot: %v", err)
	}
	if s.Cluster.ID != t.Cluster.ID {
		return refuse("AnotherCluster",
			"cannot restore the snapshot: it belongs to cluster %s, but this is cluster %s. "+
				"The volumes in the snapshot belong to the other cluster",
			s.Cluster.ID, t.Cluster.ID)
	}
	if c.Incarnation == "" || c.Incarnation == t.Cluster.Incarnation {
		return refuse("Invalid", "cannot restore the snapshot: a new incarnation ID is required")
	}

	t.Cluster.Incarnation = c.Incarnation
	t.Cluster.Epoch = max(t.Cluster.Epoch, s.Cluster.Epoch) + EpochLeap
	t.Cluster.Sequence = max(t.Cluster.Sequence, s.Cluster.Sequence)
	t.event("", "cluster/"+t.Cluster.ID, "Restored",
		"restored the desired state from the snapshot at index %d (%s). "+
			"The restore itself does not change nodes, running members or directories",
		s.Index, s.Cluster.Now.UTC().Format(timeForm))

	t.restoreServices(s)
	t.restoreSecrets(s)
	t.restoreWebhooks(s)
	t.restoreSets(s)
	t.restoreVolumes(s)
	t.restoreIdentities(s)
	return nil
}

// restoreSets gives each set in the snapshot s its saved definition, and deletes the sets that the snapshot lacks. The volumes of
// those sets are always retained, because a restore must not delete data.
func (t *tx) restoreSets(s *View) {
	for old := range s.Sets("") {
		if !old.Deleting {
			t.restoreSet(s, old)
		}
	}

	for now := range t.Sets("") {
		was := s.Set(now.Meta.Namespace, now.Meta.Name)
		isInSnapshot := was != nil && !was.Deleting
		if isInSnapshot || now.Deleting {
			continue
		}
		next := *now
		next.Deleting = true
		next.Meta.Generation++
		keepDirectories(&next)
		t.saveSet(&next)
		t.warn(next.Meta.Namespace, "statefulset/"+next.Meta.Name, "NotInSnapshot",
			"deleting this set because it is not in the restored snapshot. Its members will be stopped in reverse order, and its volumes retained")
	}
}

// keepDirectories makes a set retain its volumes when the restore of a cluster snapshot deletes it or scales it down. A retention
// policy of Delete was written for deliberate removals, and a restore must not delete data as a side effect.
func keepDirectories(s *Set) {
	s.Spec.VolumeRetention.WhenScaled, s.Spec.VolumeRetention.WhenDeleted = spec.Retain, spec.Retain
}

// restoreSet gives a set the definition old from the snapshot s, and recreates the set if it has been deleted. Existing members
// stay as they are until the planner updates them. The set also keeps its present records about those members, such as its
// primary and its archive, because the members' data has not gone back in time. If the members could not follow the saved
// definition, the set is skipped with a warning, and the rest of the restore continues.
func (t *tx) restoreSet(s *View, old *Set) {
	ns, name := old.Meta.Namespace, old.Meta.Name
	wanted := s.Revision(ns, name, old.Revision)
	if wanted == nil {
		t.warn(ns, "statefulset/"+name, "NotRestored", "not restored because revision %s is missing from the snapshot", old.Revision)
		return
	}
	if err := t.checkRestoreKept(old); err != nil {
		t.warn(ns, "statefulset/"+name, "NotRestored", "not restored: %s", err.Message)
		return
	}

	next := *old
	next.AcceptLost = nil
	next.Gone = nil
	next.LastCopy = nil
	next.ScaledAt = t.now
	next.UpdatedAt = t.now
	next.Replication = nil
	next.Meta.Generation++

	if now := t.Set(ns, name); now != nil {
		if err := checkFixed(now, old); err != nil {
			t.warn(ns, "statefulset/"+name, "NotRestored", "not restored because the set was recreated after the snapshot: %s", err.Message)
			return
		}
		if err := t.checkFailoverChange(now, old); err != nil {
			t.warn(ns, "statefulset/"+name, "NotRestored", "not restored: %s", err.Message)
			return
		}

		sameMeta := sameMetadata(now.Meta, old.Meta)
		sameDefinition := now.Revision == old.Revision && same(now.Spec, old.Spec)
		if !now.Deleting && sameDefinition && sameMeta {
			return
		}

		// These fields describe the present members and not the definition, so they keep their present values.
		next.Meta.UID, next.Meta.CreatedAt = now.Meta.UID, now.Meta.CreatedAt
		next.Meta.Generation = max(now.Meta.Generation, old.Meta.Generation) + 1
		next.Current = now.Current
		next.Formed = now.Formed
		next.LastCopy = now.LastCopy
		next.Upgrade = now.Upgrade
		next.Gone = now.Gone
		next.HookFormed = now.HookFormed
		next.Backups = now.Backups
		next.Archive = now.Archive
		next.Restored = now.Restored
		next.RestoredInPlace = now.RestoredInPlace
		next.EmptyStart = now.EmptyStart
		next.DataReplaced = now.DataReplaced
		next.Replication = now.Replication
		next.AcceptLost = now.AcceptLost
		next.Stopped = now.Stopped
		next.MemberStops = now.MemberStops
		if now.OriginalShape != nil { // it lists all directories that members may have
			next.OriginalShape = now.OriginalShape
		}
		if now.Replicas() == next.Replicas() && now.Start() == next.Start() {
			next.ScaledAt = now.ScaledAt
		}
		if now.Revision == next.Revision {
			next.UpdatedAt = now.UpdatedAt
		}
	} else {
		if err := t.checkRetainedRoles(&next); err != nil {
			t.warn(ns, "statefulset/"+name, "NotRestored", "not restored: %s", err.Message)
			return
		}
		t.created = true
		t.beginLineage(&next, "the set was recreated from a snapshot of the cluster")
	}

	// A restore that scales the set down must not delete the directories of the members that it removes.
	for _, m := range t.SetMembers(ns, name) {
		if !next.Wants(m.Ordinal) {
			keepDirectories(&next)
		}
	}

	// Members below a partition start with the revision Current, so that revision must exist too.
	if before := s.Revision(ns, name, next.Current); before != nil && t.Revision(ns, name, next.Current) == nil {
		put(t, &t.revisions, ns+"/"+name+"/"+before.Hash, before)
	}
	t.putRevision(&next, wanted.Template)
	t.ensureService(&next)
	t.saveSet(&next)
	t.event(ns, "statefulset/"+name, "Restored", "definition restored from the snapshot (replicas: %d, revision: %s)", next.Replicas(), next.Revision)
}

// checkFixed refuses to restore a set's definition if it has another service name or other volume names than the present one, or
// a network mode that no rollout can reach. The existing members would lose their DNS names, their addresses or their data.
func checkFixed(old, next *Set) *spec.Error {
	fixed := func(field string, from, to any) *spec.Error {
		return refuse("FixedField",
			"%s of statefulset %s cannot be changed from %v to %v. Delete the set and apply it again. "+
				"Its volumes are retained unless volumeRetention.whenDeleted is Delete",
			field, old.Meta.Name, from, to)
	}
	if old.Spec.ServiceName != next.Spec.ServiceName {
		return fixed("spec.serviceName", old.Spec.ServiceName, next.Spec.ServiceName)
	}
	if !modeMayChange(old.Spec.Network.Mode, next.Spec.Network.Mode) {
		return fixed("spec.network.mode", old.Spec.Network.Mode, next.Spec.Network.Mode)
	}
	if a, b := volumeNames(old.Spec.Volumes), volumeNames(next.Spec.Volumes); a != b {
		return fixed("the names in spec.volumes", "["+a+"]", "["+b+"]")
	}
	return nil
}

func volumeNames(vs []spec.VolumeSpec) string {
	names := xslices.Map(vs, func(v spec.VolumeSpec) string { return v.Name })
	slices.Sort(names)
	return strings.Join(names, " ")
}

// restoreVolumes handles the volumes that the snapshot s has, and that have been released or deleted since. A restored set would
// otherwise silently get empty volumes in their place. A directory that is still in the trash is brought back. A deleted one gets
// its record back, so that its member refuses to start until an operator supplies the data or abandons the volume. A volume that
// was abandoned, or whose node is gone, only causes a warning.
func (t *tx) restoreVolumes(s *View) {
	for old := range s.Volumes("") {
		ns, name := old.Namespace, old.Name()
		switch now, fate := t.fateOf(old); fate {
		case fateSame:
		case fateReleased:
			v := t.revise(now)
			v.Undo = true
			t.saveVolume(v)
			t.event(ns, "volume/"+name, "UndoRelease",
				"restoring the directory from the trash, because the volume was released after the restored snapshot was taken")
			t.restoreClaimName(ns, v.ClaimName())
		case fateAbandoned:
			t.warn(ns, "volume/"+name, "NotRestored", "not restored because the volume was abandoned after the snapshot was taken")
		case fateNodeGone:
			t.warn(ns, "volume/"+name, "NotRestored", "not restored because its node %s is no longer in the cluster", old.Node)
		case fateDeleted:
			v := t.revise(old)
			v.Reason, v.Message = "", ""
			v.Unfilled = false
			// Clear the record of the last run, so that the node accepts a directory from a backup of any age.
			v.Run = spec.RunMark{}
			t.moveVolume(v, spec.VolumeRetained)
			t.warn(ns, "volume/"+name, "Restored",
				"the directory on node %s was deleted after the snapshot was taken. "+
					"The member cannot start until you put the volume's directory back manually, for example from a backup",
				v.Node)
		}
	}
}

// fate is what has become of a directory since a snapshot.
type fate int

const (
	fateSame      fate = iota // it still exists, or another has its name, or it was already abandoned
	fateReleased              // it is in the trash, and can come back
	fateAbandoned             // it was abandoned
	fateNodeGone              // its node is no longer in the cluster
	fateDeleted
)

// fateOf returns what has become of a volume since a cluster snapshot recorded it as old. That decides whether a restore must
// bring the volume back. now is the present record of the volume, or of another one that has its name, and may be nil.
func (v *View) fateOf(old *Volume) (now *Volume, f fate) {
	// No member was going to use this volume when the snapshot was taken, so none will miss it.
	if !old.inUse() && old.Phase != spec.VolumeRetained {
		return nil, fateSame
	}

	now = v.Volume(old.Namespace, old.Name())
	if newer := v.Volume(old.Namespace, old.AsideName()); newer != nil && newer.AbandonedAt.IsZero() {
		now = newer // the volume was set aside, and another one has taken its claim name
	}
	if old.Aside && v.StrictRecords() {
		now = v.RecordOf(old) // it may have regained its claim name
		if now == nil {
			return nil, fateSame // no member was going to use it
		}
	}

	switch {
	case now != nil && now.UID == old.UID && now.Recoverable():
		return now, fateReleased
	case now != nil || !old.Made:
		// The ordinal still has a volume, or the old one had no directory that could have been lost.
		return now, fateSame
	case v.Volume(old.Namespace, old.AsideName()) != nil:
		return nil, fateAbandoned
	case v.Node(old.Node) == nil:
		return nil, fateNodeGone
	}
	return nil, fateDeleted
}

// MissingAfterRestore describes the volumes that desired members would lack after a restore of the snapshot s, and what each
// member would then do. A restore cannot bring data back, so operators must see this before they decide.
func (v *View) MissingAfterRestore(s *View) (out []string) {
	for old := range s.Volumes("") {
		set := s.Set(old.Namespace, old.Set)
		if set == nil || set.Deleting || !set.Wants(old.Ordinal) {
			continue
		}

		what, then := "", old.Member()+" will start with an empty volume"
		switch _, f := v.fateOf(old); f {
		case fateSame, fateReleased:
			continue
		case fateAbandoned:
			what = "it was abandoned after the snapshot was taken"
		case fateNodeGone:
			what = "its node " + old.Node + " is no longer in the cluster"
		case fateDeleted:
			what = "it was deleted from node " + old.Node + " after the snapshot was taken"
			then = old.Member() + " cannot start until you put the volume's directory back manually or abandon the volume"
		}
		out = append(out, "statefulset "+set.Meta.Key()+" is missing volume "+old.Name()+": "+what+". Member "+then)
	}
	return out
}

// restoreIdentities gives the ordinals of restored sets the addresses and ports that they had in the snapshot s, because their
// peers and clients may still know those. An ordinal that has an identity keeps it. An address of the pool or the loopback plan
// is not restored if another ordinal or a service has taken it since.
func (t *tx) restoreIdentities(s *View) {
	taken := map[string]bool{}
	for id := range t.Identities() {
		taken[id.IP] = true
	}
	for service := range t.OpenServices("") {
		taken[service.Open.Address] = true
	}
	for old := range s.Identities() {
		k := ordinalKey(old.Namespace, old.Set, old.Ordinal)
		needsIdentity := t.Identity(old.Namespace, old.Set, old.Ordinal) == nil && t.Set(old.Namespace, old.Set) != nil
		isTaken := t.inPlan(old.IP) && taken[old.IP]
		if !needsIdentity || isTaken {
			continue
		}
		put(t, &t.ids, k, old)
	}
}

// restoreServices makes the services and the Programs match the snapshot s. A service that still exists keeps its UID, and
// prefers its present address and node ports, which clients are using. A service that the snapshot lacks is deleted, unless the
// DNS names of a set's members still belong to it.
func (t *tx) restoreServices(s *View) {
	var restored []*Service
	for old := range s.Services("") {
		now := t.Service(old.Meta.Namespace, old.Meta.Name)
		if now != nil && same(now.Spec, old.Spec) && sameMetadata(now.Meta, old.Meta) {
			continue
		}
		next := *old
		next.Meta.ResourceVersion = t.Index
		if now != nil {
			next.Meta.UID, next.Meta.Generation = now.Meta.UID, max(now.Meta.Generation, old.Meta.Generation)+1
			next.Open = cmp.Or(now.Open, old.Open)
		}
		restored = append(restored, &next)
		del(t, &t.services, old.Meta.Key())
	}
	for now := range t.Services("") {
		if s.Service(now.Meta.Namespace, now.Meta.Name) == nil && len(t.Governs(now.Meta.Namespace, now.Meta.Name)) == 0 {
			del(t, &t.services, now.Meta.Key())
		}
	}
	for _, next := range restored { // last, because the removed services have freed their addresses and node ports
		t.reinstate(next)
	}

	for old := range s.Programs("") {
		now := t.Program(old.Meta.Namespace, old.Meta.Name)
		if now != nil && same(now.Spec, old.Spec) && sameMetadata(now.Meta, old.Meta) {
			continue
		}
		next := *old
		next.Meta.ResourceVersion = t.Index
		if now != nil {
			next.Meta.UID, next.Meta.Generation = now.Meta.UID, max(now.Meta.Generation, old.Meta.Generation)+1
		}
		put(t, &t.programs, old.Meta.Key(), &next)
	}
	for now := range t.Programs("") {
		if s.Program(now.Meta.Namespace, now.Meta.Name) == nil {
			del(t, &t.programs, now.Meta.Key())
		}
	}
}

// RestoreChanges describes what a restore of the snapshot s would do to the sets, secrets and webhooks of v, so that an operator
// can review that first. The lines are sorted.
func (v *View) RestoreChanges(s *View) []string {
	var out []string
	for old := range s.Sets("") {
		now := v.Set(old.Meta.Namespace, old.Meta.Name)
		switch {
		case old.Deleting:
		case now == nil || now.Deleting:
			out = append(out, "statefulset "+old.Meta.Key()+" is recreated")
		case now.Revision != old.Revision || !same(now.Spec, old.Spec):
			out = append(out, "statefulset "+old.Meta.Key()+" is reverted to its definition in the snapshot")
		}
	}
	for now := range v.Sets("") {
		if old := s.Set(now.Meta.Namespace, now.Meta.Name); !now.Deleting && (old == nil || old.Deleting) {
			out = append(out, "statefulset "+now.Meta.Key()+" is deleted, and its volumes are retained")
		}
	}
	for _, secret := range v.restoredSecrets(s) {
		out = append(out, "the deleted keys of secret "+secret.Meta.Key()+" are restored")
	}
	for _, w := range v.restoredWebhooks(s) {
		out = append(out, "webhook "+w.Meta.Key()+" is recreated")
	}

	slices.Sort(out)
	return out
}
