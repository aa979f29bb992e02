package servertest

import (
	"context"

	"supd/supervisor/api"
)

// Measure returns fixed numbers for the host and for all members and volumes. It includes those of other nodes, so that one
// server can stand in for every node (see SetAPI).
func (n *Node) Measure(context.Context) api.Measured {
	out := api.Measured{
		Node: api.NodeStats{CPUs: 8, CPUMilli: 1200, MemoryBytes: 4 << 30, MemoryTotalBytes: 16 << 30, Disks: []api.DiskStats{
			{Name: api.DiskVolumes, Path: "/var/lib/supd/volumes", SizeBytes: 100 << 30, FreeBytes: 60 << 30},
			{Name: api.DiskState, Path: "/var/lib/supd", SizeBytes: 20 << 30, FreeBytes: 15 << 30},
		}},
		Members: map[string]api.MemberStats{}, Volumes: map[string]api.VolumeStats{},
	}
	v := n.View()
	for m := range v.Members("") {
		if m.Seen.Started {
			out.Members[m.Namespace+"/"+m.Name()] = api.MemberStats{CPUMilli: 250, CPUSeconds: 30, MemoryBytes: 64 << 20}
		}
	}
	for vol := range v.Volumes("") {
		out.Volumes[vol.Namespace+"/"+vol.Name()] = api.VolumeStats{UsedBytes: 4096}
	}
	return out
}

// Disks returns the disks of Measure.
func (n *Node) Disks(ctx context.Context) []api.DiskStats { return n.Measure(ctx).Node.Disks }
