package control

import (
	"cmp"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/lease"
	"supd/supervisor/spec"
)

// leases tracks each node's last heartbeat during one term, and the deadlines that follow from it. It never reads the
// clock: callers pass in the time.
type leases struct {
	lease.Term
	nodes  map[string]*nodeLease
	judged bool // judge has seen the nodes that the term began with
}

type nodeLease struct {
	heard time.Time // time of the latest heartbeat, or zero if there was none in this term
	// id is the node ID that judge last saw under this name. joined is when it first did, or zero if the node predates
	// the term.
	id     string
	joined time.Time
	// granted is the lease that the node got last in this term.
	granted time.Duration
	// index is the log index that the node had applied at its newest heartbeat.
	index uint64
	seed  bool // the node holds the cluster secret
	// unsettled is set until the node's agent has reported which members it found running.
	unsettled bool
	// unsettledSince is the time of the first unsettled heartbeat in the current run.
	unsettledSince time.Time
	run            string
	// noKeeper is how long the node's keeper had been silent at the newest heartbeat. confirmed is the time of the last
	// heartbeat from a settled agent with a keeper, when the log was known to match its members.
	noKeeper  time.Duration
	confirmed time.Time
	// leaving means that the node has announced a restart of supd.
	leaving bool
	// losing means that Lost was proposed and the outcome is unknown. Heartbeats are rejected meanwhile.
	losing bool
	disk   diskReport
}

// newLeases begins a term whose barrier was passed now, by a leader that is configured to
// grant leases of this length.
func newLeases(length, staleness time.Duration, now time.Time) leases {
	return leases{Term: lease.Term{Own: length, Began: now, Settled: now.Add(staleness)}, nodes: map[string]*nodeLease{}}
}

func (l *leases) node(name string) *nodeLease {
	n := l.nodes[name]
	if n == nil {
		n = &nodeLease{}
		l.nodes[name] = n
	}
	return n
}

// hear records a heartbeat on arrival, even if it is rejected later, which only makes the leader wait longer. It returns
// why the heartbeat must be rejected, or "".
func (l *leases) hear(h api.Heartbeat, now time.Time) (refusal string) {
	n := l.node(h.Node)
	if n.losing {
		return "the node is being marked Lost"
	}

	if now.After(n.heard) {
		n.heard = now
	}
	if h.Unsettled && (!n.unsettled || n.run != h.Run) {
		n.unsettledSince = now
	}
	n.run = h.Run
	n.leaving = h.Leaving
	n.index = h.Index
	n.seed = h.Seed
	n.unsettled = h.Unsettled
	n.noKeeper = h.NoKeeper
	if !h.Unsettled && h.NoKeeper == 0 {
		n.confirmed = n.heard
	}
	l.Reported = max(l.Reported, h.Granted)
	return ""
}

// grant records and returns the length of the node's new lease.
func (l *leases) grant(name string, v *state.View, now time.Time) time.Duration {
	n := l.node(name)
	n.granted = l.Grant(v.Cluster.Lease.D(), now)
	return n.granted
}

// voterLag is how many entries a server may be behind and still be promoted. That many are sent within one heartbeat.
const voterLag = 500

// caughtUp reports whether a node's last heartbeat showed that it is close enough to index to vote.
func (l *leases) caughtUp(name string, index uint64) bool {
	n := l.nodes[name]
	return n != nil && n.index+voterLag >= index
}

// quiet returns the time since a node's last heartbeat, or since the term began or the node joined if that is shorter.
func (l *leases) quiet(name string, now time.Time) time.Duration {
	return now.Sub(l.since(name))
}

func (l *leases) since(name string) time.Time {
	if n := l.nodes[name]; n != nil {
		return spec.Later(l.Began, spec.Later(n.heard, n.joined))
	}
	return l.Began
}

// silent reports whether a node sent no heartbeat within the last second, or has announced that supd is stopping. Its
// members may be stopping too.
func (l *leases) silent(name string, now time.Time) bool {
	n := l.nodes[name]
	return n == nil || n.heard.IsZero() || n.leaving || now.Sub(n.heard) > time.Second
}

// unsettled reports whether a node is silent, or its agent has just started.
func (l *leases) unsettled(name string, now time.Time) bool {
	return l.silent(name, now) || l.nodes[name].unsettled
}

// until returns the latest possible end of the lease that the node's newest heartbeat got.
func (l *leases) until(name string) (time.Time, bool) {
	n := l.nodes[name]
	if n == nil || n.heard.IsZero() {
		return time.Time{}, false
	}
	return n.heard.Add(cmp.Or(n.granted, l.Own)), true
}

// lostAt returns when no fenced member can run any more on a node that stays silent, whichever leader granted its last
// lease.
func (l *leases) lostAt(name string, v *state.View) time.Time {
	from := l.since(name)
	if from.Before(l.Settled) {
		from = l.Settled
	}
	return from.Add(lease.Over(l.Longest(v.Cluster.Lease.D())))
}

// suspectAt returns when a node that stays silent becomes Suspect. responded is its last response to Raft.
func (l *leases) suspectAt(name string, v *state.View, responded time.Time) time.Time {
	if n := l.nodes[name]; n != nil && n.leaving && !v.ShutsDown(name) {
		return n.heard.Add(cmp.Or(n.granted, l.Own))
	}
	since := l.since(name)
	return spec.Earlier(since.Add(lease.SuspectAfter), spec.Later(since.Add(lease.HintAfter), responded.Add(lease.UnresponsiveAfter)))
}

// verdict is a change of a node's state to propose.
type verdict struct {
	Node, State, Reason string
	Generation          uint64
}

// judge returns the node state changes that are due at now, and when to check again. responded returns when the node
// with an ID last responded to Raft. Nodes that are being marked Lost are skipped.
func (l *leases) judge(v *state.View, now time.Time, responded func(id string) time.Time) (out []verdict, next time.Time) {
	soon := func(t time.Time) {
		if t.After(now) && (next.IsZero() || t.Before(next)) {
			next = t
		}
	}

	for n := range v.Nodes() {
		nl := l.node(n.Name)
		if l.judged && nl.id != n.ID { // a new node's silence counts from when it joined
			nl.joined = now
		}
		nl.id = n.ID
		if nl.losing {
			continue
		}

		setState := func(to, reason string) {
			out = append(out, verdict{Node: n.Name, State: to, Reason: reason, Generation: n.Generation})
		}
		quiet := l.quiet(n.Name, now).Round(100 * time.Millisecond)
		heard := !nl.heard.IsZero() && !nl.leaving && now.Sub(nl.heard) < lease.HintAfter
		suspect := l.suspectAt(n.Name, v, responded(n.ID))
		switch {
		case n.State != spec.NodeReady && heard && !n.Evicted():
			setState(spec.NodeReady, "heartbeats have resumed")
		case n.State == spec.NodeReady && !now.Before(suspect):
			setState(spec.NodeSuspect, suspicion(nl.leaving && !v.ShutsDown(n.Name), now.Sub(responded(n.ID)) >= lease.UnresponsiveAfter, quiet))
		case n.State == spec.NodeSuspect && !now.Before(l.lostAt(n.Name, v)):
			setState(spec.NodeLost, fmt.Sprintf("no heartbeat for %s, which exceeds the longest lease (%s) plus a safety margin",
				quiet, l.Longest(v.Cluster.Lease.D())))
		case n.State == spec.NodeReady:
			soon(suspect)
		case n.State == spec.NodeSuspect:
			soon(l.lostAt(n.Name, v))
		}
	}

	l.judged = true
	return out, next
}

func suspicion(leaving, unresponsive bool, quiet time.Duration) string {
	switch {
	case leaving:
		return fmt.Sprintf("supd announced a restart but has not reconnected after %s", quiet)
	case unresponsive:
		return fmt.Sprintf("no heartbeat for %s, and the node does not respond to Raft", quiet)
	}
	return fmt.Sprintf("no heartbeat for %s", quiet)
}
