package explain

import (
	"path"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// KeyOf identifies a problem over time. The entries that succeed each other during one incident have the same key,
// although their objects and reasons may differ.
func KeyOf(p api.Problem) string {
	object, topic := p.Object, p.Reason
	switch {
	case isSilentNode(p):
		topic = "NotResponding"
	case concernsWrites(p):
		topic = "NoWrites"
	case object.Kind == api.RefMember && len(p.Subjects) > 0: // the object is only the first of the members that share the entry
		object = SetOf(object)
		if len(p.Members) > 0 {
			topic = "Unhealthy"
		}
	}
	return path.Join(object.Kind, object.Namespace, object.Name, topic, p.StorageClass)
}

func concernsWrites(p api.Problem) bool {
	return p.Object.Kind == api.RefSet && slices.Contains([]string{spec.ReasonNoPrimary, reasonWritesBlocked, spec.ReasonNotStreaming}, p.Reason)
}

// ConcernsEachMember reports whether another member in an entry is news, although the entry keeps its key.
func ConcernsEachMember(p api.Problem) bool {
	return p.Object.Kind == api.RefMember || p.Reason == reasonWritesBlocked
}

// isSilentNode reports whether an entry is about a node whose members' status is unknown.
func isSilentNode(p api.Problem) bool {
	reasons := []string{spec.ReasonNodeSilent, spec.ReasonNodeSuspect, spec.ReasonNodeLost, spec.ReasonNotReported, spec.ReasonKeeperDown}
	return p.Object.Kind == api.RefNode && slices.Contains(reasons, p.Reason)
}

// HungDiskTitle distinguishes the entry of a node with a hung disk from that of any other silent node.
func HungDiskTitle(node string) string { return "the disk of " + node + " is not responding" }

// SetOf returns the set of a member, and any other object as it is.
func SetOf(object api.Ref) api.Ref {
	if set, _, ok := spec.SplitMember(object.Name); ok && object.Kind == api.RefMember {
		return setRef(object.Namespace, set)
	}
	return object
}

// IsObserved reports whether Problems would list an entry now if its problem persisted. That needs the reports of its node.
func IsObserved(rd Reading, checkup Checkup, p api.Problem) bool {
	node, needsCheckup := "", false
	switch ns, name := p.Object.Namespace, p.Object.Name; p.Object.Kind {
	case api.RefNode:
		node, needsCheckup = name, !isSilentNode(p)
	case api.RefSet:
		s := rd.View.Set(ns, name)
		return s == nil || diagnose(rd.View, s, rd.Known, nil).observes(p)
	case api.RefMember:
		if m := rd.View.MemberNamed(ns, name); m != nil {
			node = m.Node
		}
	case api.RefVolume:
		if vol := rd.View.Volume(ns, name); vol != nil {
			node, needsCheckup = vol.Node, true
		}
	}

	n := rd.View.Node(node)
	if n == nil {
		return true
	}
	isMeasured := len(checkup[node].Measured.Node.Disks) > 0
	return rd.Known.Node(n) == nil && (isMeasured || !needsCheckup)
}

// observes is IsObserved for the entry of a set. A set with failover is judged by the reports of its primary.
func (d *diagnosis) observes(p api.Problem) bool {
	if !d.shouldServe() {
		return true
	}

	a := d.assess()
	if concernsWrites(p) {
		return a.Writes.Accepted == state.WritesYes
	}
	return a.Primary == nil || d.stateOf(a.Primary).unconfirmed == nil
}
