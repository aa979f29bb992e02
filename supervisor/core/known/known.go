// Package known decides whether the log's state of nodes and members is still current. The log holds the last reports.
// An unreachable node, an unresponsive keeper and a cluster without a leader report nothing, so a dead member can appear
// healthy in the log. Every table, explanation, metric and safety check uses this package. It is pure.
package known

import (
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Grace is how long readers still see the last confirmed state, at most half a lease. So a daemon's restart or a new
// leader changes no member's status. Gates get no grace.
const Grace = 5 * time.Second

// Facts are the information that a node has besides its View. The zero value means that the View is current.
type Facts struct {
	Self string    // this node's name
	Now  time.Time // cluster time, like all times here
	// Confirmed is when a leader last confirmed that this node's View is the newest or, if none has yet, when this
	// daemon started. Zero means just now.
	Confirmed time.Time
	// Behind means that a leader has responded since then.
	Behind bool
	// Refused is why the cluster refuses this node, which was evicted or forgotten, or "".
	Refused string
	// Lease is the duration that the leader grants, or 0 if unknown.
	Lease time.Duration
	// Voters are node names.
	Voters []string
	// Doubts are the nodes that the leader last reported as unconfirmed.
	Doubts []api.Doubt
	// Own are this node's members as its agent sees them, by "NAMESPACE/NAME". It is nil until the agent has checked,
	// and while the keeper does not respond.
	Own map[string]state.Observation
}

func (f Facts) grace() time.Duration {
	if f.Lease > 0 {
		return min(Grace, f.Lease/2)
	}
	return Grace
}

func (f Facts) pastGrace(since time.Time) bool { return f.Now.Sub(since) > f.grace() }

// View returns why the whole View may be out of date, or nil.
func (f Facts) View() *spec.Unconfirmed {
	switch {
	case f.Confirmed.IsZero() || !f.pastGrace(f.Confirmed):
		return nil
	case f.Behind:
		message := "the Raft log on node " + f.Self + " has been behind the leader's since " + clock(f.Confirmed)
		return &spec.Unconfirmed{Since: f.Confirmed, Reason: spec.ReasonBehind, Message: message}
	}
	message := "node " + f.Self + " has had no contact with a leader since " + clock(f.Confirmed)
	return &spec.Unconfirmed{Since: f.Confirmed, Reason: spec.ReasonNoLeader, Message: message}
}

// Node returns why the log's state of a node or its members may be out of date, or nil.
func (f Facts) Node(n *state.Node) *spec.Unconfirmed {
	if old := f.View(); old != nil {
		if n.State != spec.NodeReady { // it was silent before the leader was lost
			old.Since = spec.Earlier(old.Since, n.Since)
		}
		return old
	}

	d, doubted := f.doubt(n.Name)
	if n.State != spec.NodeReady {
		d.Node, d.Reason = n.Name, spec.ReasonNodeSilent
		if !doubted || n.Since.Before(d.Since) {
			d.Since = n.Since
		}
		if n.State != spec.NodeLost && !f.pastGrace(d.Since) {
			return nil
		}
		return &spec.Unconfirmed{Since: d.Since, Reason: "Node" + n.State, Message: Clause(d)}
	}

	if !doubted || !f.pastGrace(d.Since) {
		return nil
	}
	return &spec.Unconfirmed{Since: d.Since, Reason: d.Reason, Message: Clause(d)}
}

// Gate returns a clause that explains why the log's state of a node's members is too uncertain to base a stop on, or
// "". It allows no grace period.
func (f Facts) Gate(node string) string {
	if old := f.View(); old != nil {
		return old.Message
	}
	if d, doubted := f.doubt(node); doubted {
		return Clause(d)
	}
	return ""
}

// Impaired reports whether a node answers the leader but has not reported its members for longer than the grace period.
func (f Facts) Impaired(node string) bool {
	d, doubted := f.doubt(node)
	return doubted && d.Reason != spec.ReasonNodeSilent && f.pastGrace(d.Since)
}

// DiskHung reports whether a node counts as silent because it reports a hung disk.
func (f Facts) DiskHung(node string) bool {
	d, _ := f.doubt(node)
	return d.DiskHung && f.View() == nil
}

func (f Facts) doubt(node string) (api.Doubt, bool) {
	return xslices.Find(f.Doubts, func(d api.Doubt) bool { return d.Node == node })
}

// Member returns m as last reported, and why that may be out of date, or nil. While the whole View is out of date, this
// node's own members are returned as its agent sees them.
func (f Facts) Member(v *state.View, m *state.Member) (*state.Member, *spec.Unconfirmed) {
	old, n := f.View(), v.Node(m.Node)
	switch {
	case old != nil:
		if seen, own := f.Own[m.Namespace+"/"+m.Name()]; own && m.Node == f.Self && seen.Epoch == m.Epoch && m.Epoch != 0 {
			now := *m
			now.Seen = seen
			return &now, nil
		}
		if n == nil {
			return m, old
		}
	case n == nil, m.Epoch == 0, m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberStopped:
		return m, nil // the member is not running, and only a log entry can change that
	case m.Seen.Epoch == m.Epoch && m.Seen.Reason == spec.ReasonHostRebooted:
		return m, &spec.Unconfirmed{Since: m.UnreadySince, Reason: spec.ReasonHostRebooted, Message: m.Seen.Message}
	}
	return m, f.Node(n)
}

// Clause describes what is unknown about a node, and since when.
func Clause(d api.Doubt) string {
	if d.DiskHung {
		return fmt.Sprintf("node %s has been unable to write to its data directory since %s", d.Node, clock(d.Since))
	}
	switch d.Reason {
	case spec.ReasonKeeperDown:
		return fmt.Sprintf("the keeper on node %s has not responded since %s", d.Node, clock(d.Since))
	case spec.ReasonNotReported:
		return fmt.Sprintf("supd on node %s restarted and has not reported the status of its members since %s", d.Node, clock(d.Since))
	}
	return fmt.Sprintf("node %s has not responded since %s", d.Node, clock(d.Since))
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05") }
