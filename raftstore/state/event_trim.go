package state

import (
	"supd/supervisor/spec"
)

// How many of the oldest and newest events from a node's reports about one member survive a trim.
const (
	keptOldest = 20
	keptNewest = 60
)

// trimEvents drops the middle of the reported events of a member that has failed again, so that its crash loop does not
// push out those of other objects. It waits until all nodes are past the first release, which keeps them all.
func (t *tx) trimEvents(old, m *Member) {
	failed := m.Seen.Restarts > old.Seen.Restarts || (old.Ready() && !m.Ready()) || m.Seen.Phase == spec.MemberFailed
	if !failed || t.eventCount < MaxEvents/2 || !t.Supports(EventTrimming) {
		return
	}

	object := "member/" + m.Name()
	var reported []uint64
	for e := range t.EventsOf(m.Namespace) {
		if e.Object == object && e.Who == t.entry.Who && e.Reason != spec.MemberStopped {
			reported = append(reported, e.Seq)
		}
	}
	if len(reported) > keptOldest+keptNewest {
		t.setEventLog(m.Namespace, t.eventLogOf(m.Namespace).without(reported[keptOldest:len(reported)-keptNewest]))
		t.changed = true
	}
}
