package explain

import (
	"cmp"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Stats returns a row for every node, and for every member and volume in the namespaces that show accepts. measured is
// keyed by node. A node's figures are trusted only for the objects that the View assigns to it.
func Stats(v *state.View, measured map[string]api.Measured, show func(ns string) bool) api.Stats {
	out := api.Stats{Nodes: []api.NodeStats{}, Members: []api.MemberStats{}, Volumes: []api.VolumeStats{}}
	for n := range v.Nodes() {
		row := measured[n.Name].Node
		row.Name, row.Disks = n.Name, append([]api.DiskStats{}, row.Disks...)
		out.Nodes = append(out.Nodes, row)
	}
	for m := range v.Members("") {
		if show(m.Namespace) {
			out.Members = append(out.Members, MemberStats(v, m, measured[m.Node]))
		}
	}
	for vol := range v.Volumes("") {
		if show(vol.Namespace) {
			out.Volumes = append(out.Volumes, VolumeStats(vol, measured[vol.Node]))
		}
	}
	return out
}

// MemberStats picks a member's row from what its node has measured.
func MemberStats(v *state.View, m *state.Member, node api.Measured) api.MemberStats {
	row, ok := node.Members[m.Namespace+"/"+m.Name()]
	if !ok {
		row.Reason = cmp.Or(node.MembersReason, "the member is not running")
	}
	row.Namespace = m.Namespace
	row.Name = m.Name()
	row.Set = m.Set
	row.Node = m.Node
	row.DiskBytes = diskBytes(v.MemberVolumes(m.Namespace, m.Set, m.Ordinal), node)
	return row
}

// diskBytes adds up volumes. It returns nil if there are none, or one was not measured.
func diskBytes(volumes []*state.Volume, node api.Measured) *int64 {
	if len(volumes) == 0 {
		return nil
	}
	var sum int64
	for _, vol := range volumes {
		row := VolumeStats(vol, node)
		if row.Reason != "" {
			return nil
		}
		sum += row.UsedBytes
	}
	return &sum
}

// VolumeStats picks a volume's row from what its node has measured.
func VolumeStats(vol *state.Volume, node api.Measured) api.VolumeStats {
	row, ok := node.Volumes[vol.Namespace+"/"+vol.Name()]
	if !ok {
		row.Reason = cmp.Or(node.Node.Reason, "the volume has not been measured yet")
	}
	row.Namespace = vol.Namespace
	row.Name = vol.Name()
	row.Set = vol.Set
	row.Node = vol.Node
	row.Member = spec.MemberName(vol.Set, vol.Ordinal)
	row.SizeBytes, _ = vol.Size.Bytes() // validated on apply, and 0 if no size is set
	return row
}
