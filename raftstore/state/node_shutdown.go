package state

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

// A node announces the shutdown of its host in its registration. The next daemon registers without it, so a reboot leaves no trace.

// ShutsDown reports whether a node has announced a shutdown, and has not returned since.
func (v *View) ShutsDown(node string) bool {
	n := v.Node(node)
	return n != nil && !n.ShutdownAt.IsZero()
}

// followShutdown gives the announcement in a new registration the log's time.
func (t *tx) followShutdown(old, n *Node) {
	switch {
	case n.ShutdownAt.IsZero():
	case old.ShutdownAt.IsZero():
		n.ShutdownAt = t.now
		t.event("", "node/"+n.Name, string(WhyHostShutdown), "node %s is shutting down", n.Name)
	default:
		n.ShutdownAt = old.ShutdownAt
	}
}

// Handover says why the daemon of a host that is shutting down must keep running.
type Handover struct {
	// Awaited names the members that have not handed over yet.
	Awaited []string
	// StopLimit is how long the slowest stop may take that has begun for them or their primaries, or 0.
	StopLimit time.Duration
}

// HandoverOf returns what remains to be done before a node shuts down.
func (v *View) HandoverOf(node string) (h Handover) {
	for m := range v.NodeMembers(node) {
		s := v.Set(m.Namespace, m.Set)
		if ReplicationOf(s) == nil || !v.holdsShutdown(s, m) {
			continue
		}

		h.Awaited = append(h.Awaited, m.Name())
		for _, awaited := range []*Member{m, v.PrimaryOf(s)} { // the election after a primary's stop needs every replica
			if awaited != nil && awaited.Stopping() && !awaited.Down() {
				began := awaited.UnreadySince
				h.StopLimit = max(h.StopLimit, v.StopTimeline(s, awaited, began).DeposeAt.Sub(began))
			}
		}
	}
	return h
}

// holdsShutdown reports whether a set with failover still needs the node of m.
func (v *View) holdsShutdown(s *Set, m *Member) bool {
	setContinues := slices.ContainsFunc(v.SetMembers(m.Namespace, m.Set), func(other *Member) bool {
		n := v.Node(other.Node)
		return other.Node != m.Node && n != nil && n.State == spec.NodeReady && !v.ShutsDown(other.Node) && !other.ended()
	})
	if !m.ended() {
		return setContinues || m.Stopping()
	}

	// The election may need this node's vote, and a change of Raft's leader would delay it.
	successor := v.PrimaryOf(s)
	hasSuccessor := successor != nil && s.Replication.Primary.Serving
	acceptsWrites := hasSuccessor && (s.Replication.Primary.Followed || !successor.Report().Done.Sync)
	return setContinues && m.Promoted && m.Why == WhyHostShutdown && !acceptsWrites
}
