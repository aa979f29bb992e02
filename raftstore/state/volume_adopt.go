package state

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"supd/supervisor/spec"
)

// StrayVolume is a directory with a member's data that was never in this log. It comes from an earlier cluster on the
// same hosts, or from a node that returned after it was forgotten.
type StrayVolume struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Template  string `json:"template"`
	Ordinal   int    `json:"ordinal"`
	UID       string `json:"uid"`
	Path      string `json:"path"`
	// StorageClass is as in Volume.
	StorageClass string `json:"storageClass,omitempty"`
	// Cluster is the cluster id in the directory's marker. Epoch is that cluster's epoch of the last start on it.
	Cluster string `json:"cluster"`
	Epoch   uint64 `json:"epoch,omitempty"`
	// UsedAt is when that was, by the node's clock.
	UsedAt time.Time `json:"usedAt,omitzero"`
}

// strayVolume handles a node's report of a directory with a member's data that this cluster has never recorded, such as one from an
// earlier cluster on the same host.
//
// supd cannot know whether that data is the right data, so it records the directory as Found, under the name NAME.UID8. The ordinal
// then waits for an operator to adopt or abandon it, instead of starting empty (see FoundFor).
func (t *tx) strayVolume(node string, f StrayVolume) {
	name := spec.VolumeName(f.Template, f.Set, f.Ordinal)
	namesMember := validLabels(f.Namespace, f.Set, f.Template, name) && f.Ordinal >= 0
	hasIDs := f.UID != "" && f.Cluster != ""
	if !namesMember || !hasIDs {
		return
	}
	// The log knows this directory on another node, so its disk has been moved or cloned.
	if known := t.volumeOf(f.UID); known != nil {
		t.followDisk(known, node, f)
		return
	}

	v := &Volume{
		Namespace: f.Namespace, Set: f.Set, Template: f.Template, Ordinal: f.Ordinal, UID: f.UID, Node: node, StorageClass: f.StorageClass,
		Made: true, Path: f.Path, From: f.Cluster, LastEpoch: f.Epoch, UsedAt: f.UsedAt, CreatedAt: t.now, Generation: t.Index,
	}
	if t.Volume(f.Namespace, v.AsideName()) != nil {
		return
	}
	t.moveVolume(v, spec.VolumeFound)
	t.warn(f.Namespace, "volume/"+v.Name(), spec.VolumeFound, "node %s has directory %s with data for member %s, but this cluster has no record of it. "+
		"Either adopt it (supctl volume adopt %s) or abandon it (supctl volume abandon %s)", node, f.Path, v.Member(), v.Name(), v.Name())
}

// LastUse describes when a member was last started on a found or abandoned directory. It prefers the time, because
// epochs of different clusters cannot be compared.
func (v *Volume) LastUse() string {
	switch {
	case !v.UsedAt.IsZero():
		return "last used by a member started at " + v.UsedAt.UTC().Format(timeForm)
	case v.LastEpoch > 0:
		return fmt.Sprintf("last used in epoch %d", v.LastEpoch)
	case v.From == spec.FromImport:
		return "imported with supd import"
	}
	return "last use unknown"
}

// foundOf yields the directories that were found for an ordinal's volume and are neither adopted nor abandoned yet.
func (v *View) foundOf(ns, set, template string, ordinal int) iter.Seq[*Volume] {
	return func(yield func(*Volume) bool) {
		for vol := range walk(v.volumes, key(ns, spec.VolumeName(template, set, ordinal))+".") {
			if vol.Phase == spec.VolumeFound && vol.isFor(set, ordinal, template) && !yield(vol) {
				return
			}
		}
	}
}

// FoundFor returns the found directories that keep an ordinal from starting. A node has reported them with data for a volume of which
// the ordinal has no directory yet. Starting the member with an empty one would ignore data that may be the real data, so an operator
// must first adopt or abandon each of them.
func (v *View) FoundFor(s *Set, ordinal int) (found []*Volume) {
	for _, vs := range v.SlotVolumes(s, ordinal) {
		own := v.Volume(s.Meta.Namespace, spec.VolumeName(vs.Name, s.Meta.Name, ordinal))
		if own != nil && (own.Made || own.Returned) {
			continue
		}
		for f := range v.foundOf(s.Meta.Namespace, s.Meta.Name, vs.Name, ordinal) {
			found = append(found, f)
		}
	}
	return found
}

// AdoptVolume gives a directory that was found, abandoned or set aside to the member whose name it has. It also lets a
// volume follow its disk to another node.
type AdoptVolume struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	IfVersion uint64 `json:"ifVersion,omitempty"`
	// Together also adopts the directories that belong with this one (see View.Companions), and refuses an adoption
	// that would leave a member with directories on two nodes.
	Together bool `json:"together,omitempty"`
}

func (c *AdoptVolume) traits() Traits {
	return Traits{Kind: "AdoptVolume", WhenFrozen: Accepted, Scope: ClusterWide, Object: "volume " + c.Name}
}

// apply gives a directory that was found, abandoned or set aside to the ordinal whose name it has, on an operator's request. It also
// lets a volume follow its disk to another node.
//
// An adoption deletes no data: the directory that the ordinal had is kept under another name. A running member is stopped first, and
// switches when its node has reported the stop. The directory's node must be reachable, because the member has to start there.
func (c *AdoptVolume) apply(t *tx) *spec.Error {
	old := t.Volume(c.Namespace, c.Name)
	// An adoption renames the directory, so a repeated request names one that no longer exists. It succeeds.
	if current := t.AdoptedAs(c.Namespace, c.Name); old == nil && c.Together && current != nil {
		if t.DiskMovedTo(current) == "" {
			return nil
		}
		old = current
	}
	if old == nil {
		return notFound("volume", c.Namespace, c.Name)
	}
	if err := checkVersion("volume", c.Name, c.IfVersion, old.Index); err != nil {
		return err
	}

	if t.DiskMovedTo(old) != "" {
		if err := t.adoptMovedDisk(old); err != nil || old.Current() {
			return err
		}
		old = t.Volume(c.Namespace, c.Name)
	}

	if returning := t.AdoptionAwaits(old); returning != nil && t.StrictRecords() {
		return refuse(spec.ReasonVolumeReturning,
			"cannot adopt volume %s yet: node %s has not restored %s from the trash. Try again when it has",
			c.Name, returning.Node, returning.Name())
	}
	switch n := t.Node(old.Node); {
	case !t.Adoptable(old):
		return refuse(spec.ReasonNotFound, "cannot adopt volume %s: it is %s. %s", c.Name, old.Phase, insteadOfAdoption(old))
	case n == nil || n.State == spec.NodeLost:
		return refuse(spec.ReasonNodeLost,
			"cannot adopt volume %s: node %s is Lost or no longer in the cluster. Try again when the node is reachable", c.Name, old.Node)
	}

	// A move or a rebuild that finished later would replace the adopted directory.
	if m := t.Member(old.Namespace, old.Set, old.Ordinal); m != nil {
		t.cancelOperationOn(m, "volume "+c.Name+" was adopted")
	}
	switch {
	case c.Together:
		return t.adoptTogether(old)
	case old.Taken:
		return nil
	}
	return t.adoptAlone(old)
}

// insteadOfAdoption returns the advice for a volume that cannot be adopted.
func insteadOfAdoption(vol *Volume) string {
	switch {
	case vol.Snapshot != nil || vol.Copy != nil:
		return "A snapshot or an unfinished copy cannot be given to a single member"
	case vol.Emptying:
		return "Its directory is being deleted"
	case vol.Phase == spec.VolumeReleasing:
		return "Restore it from the trash first: supctl volume undo-release " + spec.WithNamespace(vol.Name(), vol.Namespace)
	case vol.Current():
		return "It already belongs to member " + vol.Member() + ", which uses it whenever the set includes that member"
	}
	return "Upgrade supd on all nodes first"
}

// adoptAlone makes v the current directory of its volume, without regard to the ordinal's other volumes. What happens depends on the
// directory that has the name now:
//   - If a member uses it, that member is stopped first, and then switches to v.
//   - If it is retained or in the trash, it is kept under another name.
//   - If it is only a reservation without data, it is dropped.
//
// In any other state, a member may be about to use that directory, so the adoption is refused.
func (t *tx) adoptAlone(v *Volume) *spec.Error {
	own := t.Volume(v.Namespace, v.ClaimName())
	m := t.Member(v.Namespace, v.Set, v.Ordinal)
	isNotElsewhere := m == nil || m.Node == v.Node
	phase := spec.VolumeRetained

	// A case that does not return lets v take the claim name from own.
	switch {
	case own == nil:
	case !own.isFor(v.Set, v.Ordinal, v.Template):
		return refuse(spec.ReasonNameTaken, "cannot adopt volume %s: the name %s is in use by a volume of member %s", v.UID, own.Name(), own.Member())
	case own.Phase == spec.VolumeBound && m != nil && !m.BeingRemoved():
		return t.replaceVolume(v, own, m)
	case own.Phase == spec.VolumeReleasing && t.StrictRecords(): // it is set aside, and stays in the trash
	case own.Phase == spec.VolumeReleasing && !slices.Contains(t.MemberVolumes(v.Namespace, v.Set, v.Ordinal), own) &&
		t.Supports(TrashSurvivesAdoption):
		return refuse(spec.ReasonVolumeReleasing,
			"cannot adopt volume %s: the released volume %s still has its name. "+
				"Try again when that volume has been deleted, or restore it first: supctl volume undo-release %s",
			v.Name(), own.Name(), spec.WithNamespace(own.Name(), own.Namespace))
	case own.Phase == spec.VolumeRetained || t.unreserve(own):
	case own.OnlyReserved() && own.Node == v.Node && isNotElsewhere:
		phase = spec.VolumeBound // its member is assigned to that node, and is waiting
	default:
		return refuse(spec.ReasonVolumeInUse,
			"cannot adopt directory %s on node %s: member %s already has volume %s on node %s, "+
				"and that volume is in the %s state. Scale down or delete the set first. The existing volume will be kept",
			v.Path, v.Node, own.Member(), own.Name(), own.Node, own.Phase)
	}

	t.makeCurrent(t.revise(v), phase, adopted)
	return nil
}

// replaceVolume gives m the adopted directory v in place of its present one, own. A member that is down switches immediately. A
// running member may still be writing to own, so it is asked to stop, and v stays marked as Taken until the node has reported the
// stop.
func (t *tx) replaceVolume(v, own *Volume, m *Member) *spec.Error {
	if err := t.checkReplaceable(v, own, m); err != nil {
		return err
	}
	t.markTaken(v, true)
	if m.ended() {
		t.useTakenVolumes(m)
		return nil
	}
	t.stopForAdoption(m, v)
	return nil
}

// checkReplaceable refuses to replace m's directory own with the adopted directory v while m's node is Lost or forgotten. That node
// cannot confirm that m has stopped, so starting m on v could run it twice. The operator must first abandon own, which is the
// confirmation that m is not running.
func (t *tx) checkReplaceable(v, own *Volume, m *Member) *spec.Error {
	if n := t.Node(m.Node); n == nil || n.State == spec.NodeLost {
		return refuse(spec.ReasonNodeLost,
			"cannot adopt volume %s: member %s may still be running on node %s, which is Lost or no longer in the cluster. "+
				"First abandon its volume on that node: supctl volume abandon %s",
			v.Name(), m.Name(), m.Node, spec.WithNamespace(own.Name(), own.Namespace))
	}
	return nil
}

// markTaken records whether an operator has adopted a directory for a member that must stop before it can switch to it.
func (t *tx) markTaken(old *Volume, taken bool) {
	v := t.revise(old)
	v.Taken = taken
	t.saveVolume(v)
}

// stopForAdoption asks a running member to stop, because it cannot change directories while it runs. It gets the adopted ones when
// its node reports the stop. A member that is already stopping keeps its reason for that.
func (t *tx) stopForAdoption(m *Member, volumes ...*Volume) {
	for _, v := range volumes {
		t.event(v.Namespace, "volume/"+v.Name(), "Adopted", "member %s will switch to directory %s on node %s once it has stopped", m.Name(), v.Path, v.Node)
	}
	if m.Desired == DesiredRun {
		t.requestStop(m, DesiredStop, WhyVolumeAdopted)
	}
}

// useTakenVolumes completes an adoption for a member that has stopped. Each directory that an operator has chosen for it
// (Volume.Taken) replaces the present one, which is kept as Abandoned. The member is assigned to the node of the adopted directory,
// because it can run only where its data is.
func (t *tx) useTakenVolumes(m *Member) {
	for _, own := range t.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		for old := range walk(t.volumes, key(own.Namespace, own.Name())+".") {
			if !old.Taken || !old.isFor(own.Set, own.Ordinal, own.Template) {
				continue
			}
			v := t.revise(old)
			v.Size = own.Size
			v.Mode = own.Mode
			v.Owner = own.Owner
			t.makeCurrent(v, spec.VolumeBound, replaced)
			t.moveTo(t.Member(m.Namespace, m.Set, m.Ordinal), v.Node)
			t.holdBackupsAfterAdoption(m, own)
			break
		}
	}
}
