package control

import (
	"time"

	"supd/supervisor/api"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
)

// doubt returns why the recorded state of a node's members is unconfirmed, and since when by the local clock. The
// reason is "" if the node has just confirmed it.
func (l *leases) doubt(name string, now time.Time) (reason string, since time.Time) {
	n := l.nodes[name]
	switch {
	case l.silent(name, now):
		reason = spec.ReasonNodeSilent
	case n.unsettled:
		reason = spec.ReasonNotReported
	case n.noKeeper > 0:
		reason = spec.ReasonKeeperDown
	default:
		return "", time.Time{}
	}

	since = l.Began
	if n != nil {
		since = spec.Later(since, spec.Later(n.confirmed, n.joined))
	}
	if n != nil && n.noKeeper > 0 && n.heard.Add(-n.noKeeper).Before(since) {
		since = n.heard.Add(-n.noKeeper) // an earlier leader's time counts too
	}
	return reason, since
}

// impaired reports whether a node has been unable to report its members for longer than known.Grace.
// A node that has only just started is not impaired, so that new members are still spread over it.
func (l *leases) impaired(name string) bool {
	n := l.nodes[name]
	return n != nil && (n.noKeeper > known.Grace || (n.unsettled && n.heard.Sub(n.unsettledSince) > known.Grace))
}

// impaired is plan.Facts.Impaired.
func (c *Control) impaired(node string) bool {
	t := c.current()
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leases.impaired(node)
}

// Doubts lists the nodes whose members are unconfirmed, by name. It is empty while this node does not lead.
func (c *Control) Doubts() (out []api.Doubt) {
	for n := range c.opts.Store.View().Nodes() {
		if d, ok := c.doubt(n.Name); ok {
			out = append(out, d)
		}
	}
	return out
}

// Unconfirmed returns, as a clause, why a node's members are unconfirmed, or "".
func (c *Control) Unconfirmed(node string) string {
	if c.current() == nil {
		return "this node is no longer the leader"
	}
	if d, ok := c.doubt(node); ok {
		return known.Clause(d)
	}
	return ""
}

// doubt returns the doubt about a node, if any. Its start is converted to the cluster's time once, so that all nodes
// show the same.
func (c *Control) doubt(node string) (api.Doubt, bool) {
	t := c.current()
	if t == nil {
		return api.Doubt{}, false
	}
	now, cluster := time.Now(), c.opts.Store.Now()
	t.mu.Lock()
	defer t.mu.Unlock()

	reason, since := t.leases.doubt(node, now)
	if reason == "" {
		delete(t.doubts, node)
		return api.Doubt{}, false
	}

	d, lasts := t.doubts[node]
	if !lasts {
		d = api.Doubt{Node: node, Since: cluster.Add(-now.Sub(since)).Round(0).UTC()}
		if c.opts.Confirmed != nil && t.leases.node(node).confirmed.IsZero() {
			d.Since = spec.Earlier(d.Since, c.opts.Confirmed(node))
		}
	}
	if n := c.opts.Store.View().Node(node); n != nil { // a new host does not inherit the silence of the one that it replaces
		d.Since = spec.Later(d.Since, n.Created)
	}

	d.Reason = reason
	d.DiskHung = t.leases.node(node).disk.explainsSilence(now)
	t.doubts[node] = d
	return d, true
}
