package state

import (
	"slices"

	"supd/supervisor/spec"
)

// A volume gets its storage class when its record is assigned to a node. Later changes to the definition or to the node
// affect only new directories, so a node never looks for existing data in another place.

// HasClass reports whether a storage class is in the node's configuration. n may be nil.
func (n *Node) HasClass(class string) bool {
	return n != nil && slices.Contains(n.StorageClasses, class)
}

// ClassFor returns the class of a new directory on the node, given the class that its definition names.
func (n *Node) ClassFor(named string) string {
	if named == "" && n.HasClass(spec.DefaultStorageClass) {
		return spec.DefaultStorageClass
	}
	return named
}

// classObstacle returns a clause that says why the node cannot create a directory in a class, or "".
func (n *Node) classObstacle(class string) string {
	switch {
	case class != "" && !n.HasClass(class):
		return "storage class " + class + " is not configured"
	case slices.Contains(n.UnavailableClasses, class):
		return "the disk of storage class " + class + " is unavailable"
	}
	return ""
}

// StorageFault returns a clause that says why a member cannot rely on its volumes in storage classes, or "".
func (v *View) StorageFault(m *Member) string {
	n := v.Node(m.Node)
	if n == nil || len(n.StorageClasses) == 0 {
		return ""
	}

	for _, vol := range v.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		switch {
		case vol.StorageClass == "" || vol.Phase != spec.VolumeBound:
		case slices.Contains(n.UnavailableClasses, vol.StorageClass):
			return n.classObstacle(vol.StorageClass)
		case vol.Reason == spec.ReasonVolumeMissing:
			return "volume " + vol.Name() + " is missing: " + vol.Message
		}
	}
	return ""
}

// OffersClass reports whether any node has a storage class.
func (v *View) OffersClass(class string) bool {
	return slices.ContainsFunc(slices.Collect(v.Nodes()), func(n *Node) bool { return n.HasClass(class) })
}

func (v *View) hasStorageClasses() bool {
	return slices.ContainsFunc(slices.Collect(v.Nodes()), func(n *Node) bool { return len(n.StorageClasses) > 0 })
}

// NamedClass returns the class that the definition names for a volume. A volume without a definition keeps its class.
func (v *View) NamedClass(vol *Volume) string {
	set, _ := v.LastDefinition(vol.Namespace, vol.Set)
	for _, vs := range set.Spec.Volumes {
		if vs.Name == vol.Template {
			return vs.StorageClass
		}
	}
	if vol.StorageClass == spec.DefaultStorageClass {
		return ""
	}
	return vol.StorageClass
}

// ClassOn returns the class that a move or a rebuild gives a volume on a node.
func (v *View) ClassOn(node string, vol *Volume) string {
	return v.Node(node).ClassFor(v.NamedClass(vol))
}

// InOtherClass reports whether a move on the volume's own node would change its class.
func (v *View) InOtherClass(vol *Volume) bool { return vol.StorageClass != v.ClassOn(vol.Node, vol) }

// MissingClass returns a class that a node lacks for the directories that an ordinal has yet to get, and a clause about it.
// Both are "" if there is none.
func (v *View) MissingClass(s *Set, ordinal int, n *Node) (class, why string) {
	for _, vs := range v.SlotVolumes(s, ordinal) {
		class := n.ClassFor(vs.StorageClass)
		why := n.classObstacle(class)
		if why == "" {
			continue
		}
		vol := v.Volume(s.Meta.Namespace, spec.VolumeName(vs.Name, s.Meta.Name, ordinal))
		if vol == nil || vol.OnlyReserved() || vol.InTrash() {
			return class, why
		}
	}
	return "", ""
}

// StorageObstacle returns a clause that says why a node cannot hold the replacements of volumes, or "". to may be nil.
func (v *View) StorageObstacle(volumes []*Volume, to *Node) string {
	if to == nil {
		return ""
	}
	for _, vol := range volumes {
		if why := to.classObstacle(v.ClassOn(to.Name, vol)); why != "" {
			return why + " on node " + to.Name
		}
	}
	return ""
}

// reclassReserved applies a definition's class to a member's volume that has no directory yet.
func (t *tx) reclassReserved(m *Member, vs spec.VolumeSpec) {
	old := t.Volume(m.Namespace, spec.VolumeName(vs.Name, m.Set, m.Ordinal))
	if old == nil || !old.isFor(m.Set, m.Ordinal, vs.Name) || !old.OnlyReserved() {
		return
	}

	// Any other start may have created the directory without having reported it yet.
	uncreated := m.neverStarted() || old.Follows() || old.Reason == spec.ReasonVolumeMissing
	if class := t.Node(old.Node).ClassFor(vs.StorageClass); uncreated && class != old.StorageClass {
		v := t.revise(old)
		v.StorageClass = class
		t.saveVolume(v)
	}
}

// RestoreTestVolume returns the one of a member's volumes whose disk holds its restore tests: the first of the largest that are in
// a storage class. It returns nil if the tests use the node's data directory.
func RestoreTestVolume(volumes []*Volume) (chosen *Volume) {
	for _, vol := range volumes {
		if vol.StorageClass != "" && (chosen == nil || larger(vol.Size, chosen.Size)) {
			chosen = vol
		}
	}
	return chosen
}
