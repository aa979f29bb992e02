package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// Checkup holds the nodes' responses to a health query, by node name. A silent node is absent, or has only a ClockOffset.
type Checkup map[string]NodeCheckup

// NodeCheckup is one node's response.
type NodeCheckup struct {
	Trouble  string
	Rejoin   bool // see NodeReport.Rejoin
	Measured api.Measured
	// Unreachable is why the node did not respond, or "". If it is set, the other fields are from the last response.
	Unreachable string
	// ClockOffset is how far the host's clock is ahead of the cluster's time, or nil if that is unknown.
	ClockOffset *time.Duration
}

// diskFull is the free space below which a disk is full.
const diskFull = 4 << 20

func isNearlyFull(d api.DiskStats) bool {
	return d.Reason == "" && d.FreeBytes < spec.DiskReserve(d.SizeBytes)
}

func isFull(d api.DiskStats) bool { return isNearlyFull(d) && d.FreeBytes < diskFull }

// Many small files, as in a mail spool, can use up a disk's inodes while most of its space is free. A member that only creates
// files on request keeps passing its probes then, so nothing else would report that its writes fail.

// inodeReserve is the most inodes that a disk must have left. A small disk needs 5% of its inodes.
const inodeReserve = 100_000

func isLowOnInodes(d api.DiskStats) bool { return d.FreeInodes < min(d.Inodes/20, inodeReserve) }

// isExhausted reports whether a disk has run out of space or inodes.
func isExhausted(d api.DiskStats) bool { return isFull(d) || (d.Inodes > 0 && d.FreeInodes == 0) }

// addCheckup lists full disks, wrong clocks and the errors that nodes report.
func (l *problemList) addCheckup() {
	for vol := range l.View.Volumes("") {
		if l.scope.has(vol.Namespace) && vol.Phase == spec.VolumeBound {
			l.volumeDisk(vol)
			l.volumeQuota(vol, isNearlyFull)
		}
	}

	if len(l.scope.Namespaces) > 0 {
		return
	}
	l.addClocks()
	for n := range l.View.Nodes() {
		response := l.checkup[n.Name]
		response.Trouble = l.addUnavailableClasses(n, response.Trouble)

		var full *problem
		for _, d := range response.Measured.Node.Disks {
			if p := l.disk(nodeRef(n.Name), n.Name, d); isExhausted(d) {
				full = p
			}
		}

		switch {
		case response.Trouble == "", l.moved(n.Name) != nil, l.quotes(response.Trouble, n.Name):
		case full != nil:
			full.Message += ". The node reports: " + response.Trouble
			full.Next += ". If a release does not finish, delete or move a few megabytes on that disk"
		default:
			l.entry(nodeRef(n.Name), reasonNodeTrouble, func(p *problem) {
				p.Severity = api.SeverityError
				p.Title = n.Name + " is reporting an error"
				p.Message = response.Trouble
				p.Next = "fix the problem on the node. For details, check the node's log (journalctl -u supd)"
				p.offer("supctl describe node " + n.Name)
			})
		}
	}
}

// quotes reports whether an existing entry already includes the node's error as its cause.
func (l *problemList) quotes(trouble, node string) bool {
	return slices.ContainsFunc(l.all, func(p *problem) bool {
		return (p.Object == nodeRef(node) || (p.Object == clusterRef && node == l.Known.Self)) && strings.Contains(p.Message, trouble)
	})
}

// NoteFullDisk adds to the explanation of an unhealthy member that a disk under its volumes is full, or that a volume has
// reached its size. checkup is called only for such a member.
func NoteFullDisk(x *api.Explanation, rd Reading, m *state.Member, checkup func() Checkup) {
	ms := stateOf(rd.View, m, rd.Known)
	if ms.healthy || ms.unconfirmed != nil || m.Down() {
		return
	}
	l := &problemList{Reading: rd, scope: Scope{Limited: !rd.AllNamespaces}, checkup: checkup(), byKey: map[problemKey]*problem{}}
	if p := l.fullDiskOf(ms); p != nil {
		x.Details = append(x.Details, p.Title+": "+p.Message)
		if p.Reason == reasonVolumeFull {
			x.Next = p.Next
		}
	}
}

// disk returns the entry for a node's or a volume's disk, or nil if the disk has enough free space.
func (l *problemList) disk(owner api.Ref, node string, d api.DiskStats) *problem {
	if !isNearlyFull(d) && !isLowOnInodes(d) {
		return nil
	}
	name := "the disk used by " + owner.Name
	if d.StorageClass != "" {
		name += " for storage class " + d.StorageClass
	}
	return l.entry(owner, spec.ReasonDiskFull+d.StorageClass, func(p *problem) { // each class has its own entry
		p.Reason, p.StorageClass = spec.ReasonDiskFull, d.StorageClass
		p.Severity, p.Title = api.SeverityError, name+" is nearly full"
		if isExhausted(d) {
			p.Title = name + " is full"
		}
		p.Message = fmt.Sprintf("%d MiB of %d MiB free at %s on node %s", d.FreeBytes>>20, d.SizeBytes>>20, d.Path, node)
		if isLowOnInodes(d) {
			p.Message += fmt.Sprintf(", with inodes for only %d more files", d.FreeInodes)
		}
		if l.scope.Limited && owner.Kind == api.RefNode {
			p.Message = "the disk that holds the volumes on node " + node + " has little or no free space"
		}
		p.Next = "writes fail when the disk is full. Delete files, release unused volumes or enlarge the disk. " +
			"Before you release a volume, check in its explanation whether it is the only copy"
		p.offer("supctl top members "+node+" --sort-by disk", "supctl get volumes -A -o wide")
		if !isNearlyFull(d) { // the largest volume need not have the most files
			return
		}
		if owner.Kind == api.RefVolume {
			l.nameLargestPart(p, l.View.Volume(owner.Namespace, owner.Name))
		} else if d.Name == api.VolumesDisk(d.StorageClass) {
			l.nameLargestVolume(p, node, d.StorageClass)
			l.offerSpace(p, node, d.StorageClass)
		}
	})
}

// volumeDisk returns the entry for the disk that holds a volume, or nil, and whether that disk is completely full.
func (l *problemList) volumeDisk(vol *state.Volume) (*problem, bool) {
	measured := l.checkup[vol.Node].Measured
	stats := VolumeStats(vol, measured)
	if stats.Disk != nil && stats.Quota != nil {
		return nil, false // the figures are those of the quota
	}
	if d := stats.Disk; d != nil {
		return l.disk(api.Ref{Kind: api.RefVolume, Namespace: vol.Namespace, Name: vol.Name()}, vol.Node, *d), isExhausted(*d)
	}
	for _, d := range measured.Node.Disks {
		if d.Name == api.VolumesDisk(vol.StorageClass) {
			return l.disk(nodeRef(vol.Node), vol.Node, d), isExhausted(d)
		}
	}
	return nil, false
}

// fullDiskOf returns the entry of a full disk under one of an unhealthy member's volumes, or of a volume at its limit, or
// nil.
func (l *problemList) fullDiskOf(ms memberState) *problem {
	for _, vol := range l.View.MemberVolumes(ms.member.Namespace, ms.member.Set, ms.member.Ordinal) {
		if p, full := l.volumeDisk(vol); full {
			return p
		}
		low := mayRefuseWrites
		if reasonNamed(ms.reason).outlook == passing { // the member may only be starting
			low = isFull
		}
		if p := l.volumeQuota(vol, low); p != nil {
			return p
		}
	}
	return nil
}
