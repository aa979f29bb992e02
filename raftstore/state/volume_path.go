package state

import (
	"cmp"
	"slices"

	"supd/supervisor/sys/xslices"
)

// Programs save absolute paths, so a member sees a volume at one path for its whole life, although every copy is a new
// directory on the host. The log passes that path on from each directory to its replacement.

// PathInMember returns the path at which the member sees the volume, or "" if that is not known yet.
func (v *Volume) PathInMember() string { return cmp.Or(v.MemberPath, v.Path) }

// inheritPath gives next the path at which its member has seen previous.
func (t *tx) inheritPath(next, previous *Volume, cause switchCause) {
	// With the other causes, next is not a replacement but resumes its own history.
	replaces := cause == adopted || cause == replaced || cause == switched
	// Restored data keeps the path that it had in the snapshot, which differs if the set has been recreated since.
	// Programs such as MariaDB compare saved paths as text.
	hasSnapshotPath := cause == switched && next.MemberPath != ""

	if replaces && !hasSnapshotPath && t.Supports(MemberPaths) {
		next.MemberPath = cmp.Or(previous.PathInMember(), next.MemberPath)
	}
}

// pathOfCopy returns the MemberPath with which a copy of source begins. A move has none until it replaces its source.
func (v *View) pathOfCopy(source *Volume, purpose CopyPurpose) string {
	switch {
	case purpose == ForSnapshot && v.Supports(MemberPaths):
		return source.PathInMember()
	case purpose == ForRestore: // no member has seen the snapshot's own directory
		return source.MemberPath
	}
	return ""
}

// Predecessors returns the abandoned directories that a current volume has replaced, the most recent first. It includes
// those that have been released since.
func (v *View) Predecessors(current *Volume) []*Volume {
	found := xslices.Filter(v.ordinalVolumes(current.Namespace, current.Set, current.Ordinal), func(vol *Volume) bool {
		neverUsed := vol.Copy != nil || vol.Snapshot != nil || (vol.From != "" && !vol.Marked)
		return vol.Template == current.Template && vol.GivenUp() && !neverUsed
	})
	slices.SortStableFunc(found, func(a, b *Volume) int { return b.AbandonedAt.Compare(a.AbandonedAt) })
	return found
}

// SharingDirectory returns the other records that name the same directory as vol. A correct log has none.
func (v *View) SharingDirectory(vol *Volume) []*Volume {
	return xslices.Filter([]*Volume{v.Volume(vol.Namespace, vol.ClaimName()), v.Volume(vol.Namespace, vol.AsideName())}, func(other *Volume) bool {
		return other != nil && other.Name() != vol.Name() && other.Node == vol.Node && other.UID == vol.UID
	})
}

// WhyPathsChange returns a clause that says why the node cannot show a member a volume at its former path, or "".
func (n *Node) WhyPathsChange() string {
	switch {
	case !n.Root:
		return "supd does not run as root on node " + n.Name
	case n.NoMounts:
		return "the keeper on node " + n.Name + " may not create mounts (it lacks CAP_SYS_ADMIN)"
	case !n.Level.Supports(MemberPaths):
		return "node " + n.Name + " runs an older version of supd"
	}
	return ""
}
