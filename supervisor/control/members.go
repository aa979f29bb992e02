package control

import (
	"context"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
	"supd/supervisor/sys/xslices"
)

// membersEvery is how often membership is checked when gossip reports no change.
const membersEvery = time.Second

// change is one change to the Raft membership.
type change struct {
	Do       string
	ID, Addr string
	Store    int // of the server that is added or moved
	Voter    bool
}

// Kinds of change.
const (
	doAdd      = "add"
	doMove     = "move" // to another address
	doPromote  = "promote"
	doDemote   = "demote"
	doRemove   = "remove"
	doTransfer = "transfer" // transfer leadership, because the leader must be removed
	doSeed     = "seed"     // wait until the server has fetched the cluster secret
)

// members keeps the Raft membership in sync until ctx ends.
func (c *Control) members(ctx context.Context, t *term) error {
	tick := time.NewTicker(membersEvery)
	defer tick.Stop()

	warned := map[string]bool{}
	for {
		gossipChanged := c.opts.Peers.Changed()
		servers := c.opts.Store.Servers()
		peers := c.opts.Peers.Peers()
		v := c.opts.Store.View()
		for _, p := range peers {
			if why := mayNotJoin(v, c.opts.Machine, p); why != "" && !isServer(servers, p.ID) && !warned[p.ID+why] {
				warned[p.ID+why] = true
				c.log.Warn("node not admitted to the cluster", "peer", p.Name, "id", p.ID, "reason", why)
			}
		}

		standings := c.standings(t, v, servers, time.Now())
		next, ok := membership(v, c.opts.Machine, servers, peers, standings)
		if c.mustYield(standings) {
			next, ok = change{Do: doTransfer}, true
		}
		if ok && next.Do != doSeed {
			if err := c.change(ctx, next); err != nil {
				c.log.Warn("failed to change Raft membership", "id", next.ID, "do", next.Do, "err", err)
			} else {
				c.log.Info("Raft membership changed", "id", next.ID, "do", next.Do, "addr", next.Addr)
				continue
			}
		}

		select {
		case <-gossipChanged:
			if !retry.Pause(ctx, 20*time.Millisecond) { // coalesce bursts of gossip changes
				return ctx.Err()
			}
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// standings returns the Standing of each server.
func (c *Control) standings(t *term, v *state.View, servers []Server, now time.Time) []Standing {
	t.mu.Lock()
	defer t.mu.Unlock()

	out := make([]Standing, len(servers))
	for i, s := range servers {
		st := Standing{Server: s, Self: s.ID == c.opts.ID}
		n := v.NodeByID(s.ID)
		if n != nil {
			st.Rack, st.Worker = n.Labels[c.opts.VoterSpread], n.Worker
			st.Alive = st.Self || !t.leases.silent(n.Name, now)
			st.Fit = st.Alive && n.State == spec.NodeReady && (st.Self || t.leases.caughtUp(n.Name, v.Index))
			st.NoSeed = !st.Self && !t.leases.node(n.Name).seed
			st.Dead = !st.Alive && n.State == spec.NodeLost && now.Sub(spec.Later(n.Since, t.leases.Began)) > c.opts.VoterReplaceAfter
		} else {
			st.Alive = st.Self
			st.Dead = !st.Alive && now.Sub(t.leases.Began) > c.opts.VoterReplaceAfter
		}
		st.Gone = gone(v, s.ID, c.reachable(s.ID), now)
		out[i] = st
	}
	return out
}

func (c *Control) change(ctx context.Context, ch change) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	id := ServerID(ch.ID, ch.Store)
	if ch.Do != doAdd {
		for _, s := range c.opts.Store.Servers() {
			if s.ID == ch.ID {
				id = ServerID(s.ID, s.Store)
			}
		}
	}

	switch {
	case ch.Do == doDemote:
		return c.opts.Store.Demote(ctx, id)
	case ch.Do == doRemove:
		return c.opts.Store.Remove(ctx, id)
	case ch.Do == doTransfer:
		return c.opts.Store.Transfer(ctx)
	case ch.Voter:
		return c.opts.Store.AddVoter(ctx, id, ch.Addr)
	}
	return c.opts.Store.AddNonvoter(ctx, id, ch.Addr)
}

// membership returns the next change to the Raft membership, if there is one.
func membership(v *state.View, machine string, servers []Server, peers []Peer, standings []Standing) (change, bool) {
	if s, ok := replacedStore(servers, peers); ok {
		return change{Do: doRemove, ID: s.ID}, true
	}

	// Add a node that gossip has discovered.
	for _, p := range peers {
		reachable := p.Alive && p.ID != "" && p.Raft != ""
		if reachable && mayNotJoin(v, machine, p) == "" && !isServer(servers, p.ID) && !claimed(servers, peers, p) {
			return freeAddressFirst(servers, change{Do: doAdd, ID: p.ID, Store: p.Store, Addr: p.Raft}), true
		}
	}

	// Follow a server to its new address.
	for _, p := range peers {
		if !p.Alive || p.Raft == "" || claimed(servers, peers, p) {
			continue
		}
		for _, s := range servers {
			if s.ID == p.ID && s.Addr != p.Raft {
				return freeAddressFirst(servers, change{Do: doMove, ID: s.ID, Addr: p.Raft, Voter: s.Voter}), true
			}
		}
	}

	for _, s := range standings {
		if neverRegisters(v, machine, s, peers) {
			return change{Do: doRemove, ID: s.ID}, true
		}
	}
	return Voters(standings)
}

// neverRegisters reports whether a non-voter is not a registered node, and is rejected or has long been absent. No
// command could remove it, because only nodes have names. It is added again when gossip reports it and it may join.
func neverRegisters(v *state.View, machine string, s Standing, peers []Peer) bool {
	if s.Voter || s.Gone || v.NodeByID(s.ID) != nil || v.Cluster.Forgot(s.ID) != nil {
		return false
	}
	for _, p := range peers {
		switch {
		case p.ID != s.ID:
		case strings.HasPrefix(p.ClusterID, Forming): // a founder that has not received the log yet, and would never be added again
			return false
		case p.Alive:
			return mayNotJoin(v, machine, p) != ""
		}
	}
	return s.Dead
}

// claimed reports whether another live server has p's address and still advertises it. That happens when two nodes are
// given the same address by mistake.
func claimed(servers []Server, peers []Peer, p Peer) bool {
	return slices.ContainsFunc(servers, func(s Server) bool {
		return s.ID != p.ID && s.Addr == p.Raft &&
			slices.ContainsFunc(peers, func(o Peer) bool { return o.ID == s.ID && o.Alive && o.Raft == p.Raft })
	})
}

// movedAddr is the placeholder Raft address of a server whose address another server has taken. The server is then reached
// at the address in gossip or the View.
const movedAddr = ".moved:0"

// freeAddressFirst returns ch, or the change that must precede it. Raft allows each address once, so a server whose
// address another has taken is moved to nowhere first.
func freeAddressFirst(servers []Server, ch change) change {
	for _, s := range servers {
		if s.ID != ch.ID && s.Addr == ch.Addr {
			return change{Do: doMove, ID: s.ID, Addr: s.ID + movedAddr, Voter: s.Voter}
		}
	}
	return ch
}

// reachable reports whether gossip considers the node alive.
func (c *Control) reachable(id string) bool {
	p, _ := xslices.Find(c.opts.Peers.Peers(), func(p Peer) bool { return p.ID == id })
	return p.Alive
}

// mayNotJoin returns why a node discovered by gossip cannot join this cluster, or "".
func mayNotJoin(v *state.View, machine string, p Peer) string {
	switch n := v.Node(p.Name); {
	case v.Cluster.Forgot(p.ID) != nil:
		return "the node was forgotten or has left the cluster. It can join again with an empty data directory"
	case v.CheckEvicted(p.ID) != nil:
		return "the node was evicted"
	case strings.HasPrefix(p.ClusterID, Forming):
		return "the node is forming a separate cluster. To join this cluster, empty its data directory"
	case p.ClusterID != "" && p.ClusterID != v.Cluster.ID:
		return "the node belongs to cluster " + p.ClusterID
	case n != nil && n.ID != p.ID:
		return "the node's name is already used by node ID " + n.ID + ". Choose another name, or restore the original node's data directory"
	case v.Cluster.Plan == spec.PlanLoopback && p.Machine != machine:
		return "the node is on another host, but this cluster assigns loopback addresses to its members"
	}

	if err := v.Cluster.CheckHostIP(p.Name, p.HostIP); err != nil {
		return err.Message
	}
	for n := range v.Nodes() {
		if n.Machine != p.Machine && n.HidesMembers() {
			return "the node is on another host, and " + n.HostIPAdvice()
		}
	}
	return ""
}

// AdmissionBlocker returns why the cluster does not admit a node that gossip has discovered, or "".
func (c *Control) AdmissionBlocker(id string) string {
	for _, p := range c.opts.Peers.Peers() {
		if p.ID == id {
			return mayNotJoin(c.opts.Store.View(), c.opts.Machine, p)
		}
	}
	return ""
}

func isServer(servers []Server, id string) bool {
	return slices.ContainsFunc(servers, func(s Server) bool { return s.ID == id })
}
