package explain

import (
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

const deadDiskAdvice = `If the disk has failed, follow the runbook "Replace a dead disk"`

// unusableClass returns the entry for a storage class that a node has lost or cannot reach, or nil.
func (l *problemList) unusableClass(node, class string) *problem {
	n := l.View.Node(node)
	if class == "" || n == nil || n.State != spec.NodeReady {
		return nil
	}
	if n.HasClass(class) && !slices.Contains(n.UnavailableClasses, class) {
		return nil
	}

	return l.entry(nodeRef(node), reasonNodeTrouble+class, func(p *problem) { // each class has its own entry
		p.Reason, p.StorageClass = reasonNodeTrouble, class
		p.Severity = api.SeverityError
		p.offer("supctl describe node " + node)
		if !n.HasClass(class) {
			p.Title = node + " no longer has storage class " + class
			p.Message = "the class is not in the node's configuration, but still holds volumes"
			p.Next = "their members cannot start again. " + spec.HowToAddClass(class)
			return
		}

		p.Title = "storage class " + class + " is unavailable on " + node
		p.Message = "the node cannot use the disk of this class"
		if why := l.classTrouble(node, class); why != "" && !l.scope.Limited {
			p.Message = why
		}
		p.Next = "the members on this disk continue when it is mounted and responds. " + deadDiskAdvice
	})
}

// classTrouble returns why a node could not measure the disk of a class, or "".
func (l *problemList) classTrouble(node, class string) string {
	disk, _ := xslices.Find(l.checkup[node].Measured.Node.Disks, func(d api.DiskStats) bool { return d.StorageClass == class })
	return disk.Reason
}

// addUnavailableClasses lists a node's unavailable classes, and returns the part of its error that is about something else.
func (l *problemList) addUnavailableClasses(n *state.Node, trouble string) string {
	for _, class := range n.UnavailableClasses {
		if p := l.unusableClass(n.Name, class); p != nil {
			trouble = strings.Trim(strings.Replace(trouble, p.Message, "", 1), "; ")
		}
	}
	return trouble
}

// addLostVolumes lists the members whose class or directory is gone. They may keep running, and seem healthy.
func (l *problemList) addLostVolumes() {
	for vol := range l.View.Volumes("") {
		if vol.StorageClass == "" || vol.Phase != spec.VolumeBound || !l.scope.has(vol.Namespace) {
			continue
		}

		p := l.unusableClass(vol.Node, vol.StorageClass)
		if p == nil {
			p = l.vanishedVolume(vol)
		}
		if p != nil {
			p.Members = xslices.AppendNew(p.Members, memberRef(vol.Namespace, vol.Member()))
		}
	}
}

// vanishedVolume returns the entry for a directory whose absence no start has reported yet, or nil.
func (l *problemList) vanishedVolume(vol *state.Volume) *problem {
	if vol.Reason == spec.ReasonVolumeMissing || !VolumeStats(vol, l.checkup[vol.Node].Measured).Missing {
		return nil
	}
	return l.entry(api.Ref{Kind: api.RefVolume, Namespace: vol.Namespace, Name: vol.Name()}, spec.ReasonVolumeMissing, func(p *problem) {
		p.Severity = api.SeverityError
		p.Title = "volume " + Qualified(vol.Namespace, vol.Name()) + " is missing"
		p.Message = "its directory is no longer in storage class " + vol.StorageClass + " on node " + vol.Node
		p.Next = "its member may still write to the former disk, and cannot start again without it. " + deadDiskAdvice
		p.offer(spec.WithNamespace("supctl describe volume "+vol.Name(), vol.Namespace))
	})
}
