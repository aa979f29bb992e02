package control

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A machine that was cloned, or brought back from a backup while the original runs, comes with the node's name, id and
// keys. Only one of the two may act: the one that the cluster knows.

// claimantWait is how long a node must have been silent before it is let in from another boot or address.
const claimantWait = 2 * time.Second

// copyShown is how long a refused copy is shown to operators.
const copyShown = time.Hour

// claimant is a machine that registers as a node which the log knows on another boot or address.
type claimant struct {
	run   string
	came  time.Time
	proof time.Time // when both were heard; zero: not yet
	text  string
}

// claimants holds the newest claimant of each node. The term's mutex guards it.
type claimants map[string]*claimant

// judge decides on the registration of n, while the log has old, last heard at heard:
//   - copied: old was heard after n first came, so n is a copy;
//   - wait: old has been silent for less than claimantWait;
//   - neither: n may register.
func (r claimants) judge(old, n *state.Node, heard, now time.Time) (wait, copied bool) {
	if old == nil || old.ID != n.ID || old.Run == n.Run || old.Boot == n.Boot && old.API == n.API {
		return false, false
	}
	c := r[n.Name]
	if c == nil || c.run != n.Run {
		c = &claimant{run: n.Run, came: now}
		r[n.Name] = c
	}
	if heard.After(c.came) {
		c.proof, c.text = now, fmt.Sprintf("a copy of node %s, at %s, is refused: node %s itself runs at %s", n.Name, n.API, n.Name, old.API)
		return false, true
	}
	return now.Sub(heard) < claimantWait, false
}

// Admit returns an error if a machine may not register as node n now. On other nodes than the leader it returns nil.
func (c *Control) Admit(n state.Node) error {
	t := c.current()
	if t == nil {
		return nil
	}
	v := c.o.Store.View()
	if err := v.RoomForNode(n.Name); err != nil {
		return err
	}
	old := v.Node(n.Name)
	t.mu.Lock()
	wait, copied := t.claimants.judge(old, &n, t.leases.since(n.Name), time.Now())
	t.mu.Unlock()
	switch {
	case copied:
		c.log.Error("a copy of a node is refused", "node", n.Name, "id", n.ID, "at", n.API, "original", old.API)
		return &spec.Error{Code: spec.CodeRefused, Reason: state.NodeCopied, Message: fmt.Sprintf("node %s (id %s) runs on another machine, at %s: this data directory is a copy of its", n.Name, n.ID, old.API)}
	case wait:
		return &spec.Error{Code: spec.CodeNoLeader, Reason: "StillHeard", Message: fmt.Sprintf("node %s was heard at %s a moment ago, and now comes from another boot or address: it is let in when that one stays silent", n.Name, old.API)}
	}
	return nil
}

// Copies describes the machines that were refused as copies of a node within the last hour.
func (c *Control) Copies() (out []string) {
	t := c.current()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.claimants)) {
		if r := t.claimants[name]; !r.proof.IsZero() && time.Since(r.proof) < copyShown {
			out = append(out, r.text)
		}
	}
	return out
}
