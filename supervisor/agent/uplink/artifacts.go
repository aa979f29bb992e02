package uplink

import (
	"maps"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/sys/wake"
)

// downloadsEntry holds the outcomes of this node's downloads. Its differences from the node's record are reported, so a
// lost report or a restart needs no special handling.
type downloadsEntry struct {
	outcomes map[string]state.Download // nil until the node has checked its disk
	// sent counts the changes of outcomes at the time of the last report, and changes counts them now.
	sent, changes uint64
	run           string
	acceptedAt    time.Time
}

// Artifacts sets the outcomes of all downloads that this node needs. The caller must not change the map afterwards.
func (r *Reporter) Artifacts(outcomes map[string]state.Download) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := &r.downloads; d.outcomes == nil || !maps.Equal(d.outcomes, outcomes) {
		d.outcomes = outcomes
		d.changes++
		wake.Up(r.wake)
	}
}

// due returns the changes to report now. n is the node's record, or nil.
func (d *downloadsEntry) due(n *state.Node, run string, now time.Time) []state.ArtifactReport {
	recentlyAccepted := d.sent == d.changes && d.run == run && now.Sub(d.acceptedAt) <= reportAgain
	if n == nil || d.outcomes == nil || recentlyAccepted {
		return nil
	}
	changes := n.ArtifactChanges(d.outcomes)
	if len(changes) > 0 {
		d.sent, d.run = d.changes, ""
	}
	return changes
}
