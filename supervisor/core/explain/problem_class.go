package explain

import (
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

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
		p.Next = `the members on this disk continue when it is mounted and responds. If the disk has failed, follow the runbook "Replace a dead disk"`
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

// addLostVolumes lists the members whose class is gone. They may keep running, and seem healthy.
func (l *problemList) addLostVolumes() {
	for vol := range l.View.Volumes("") {
		if vol.StorageClass == "" || vol.Phase != spec.VolumeBound || !l.scope.has(vol.Namespace) {
			continue
		}

		if p := l.unusableClass(vol.Node, vol.StorageClass); p != nil {
			p.Members = xslices.AppendNew(p.Members, memberRef(vol.Namespace, vol.Member()))
		}
	}
}

// addMovedDisk lists a volume whose disk is now on another node.
func (l *problemList) addMovedDisk(vol *state.Volume) {
	l.entry(api.Ref{Kind: api.RefVolume, Namespace: vol.Namespace, Name: vol.Name()}, spec.ReasonFound, func(p *problem) {
		x := explainVolume(l.View, vol)
		p.Severity = api.SeverityWarning
		p.Title = vol.Name() + " was found on node " + l.View.DiskMovedTo(vol)
		p.Message, p.Next = x.Rule, x.Next
		p.offer(x.Command)
	})
}
