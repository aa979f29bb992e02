package daemon

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"supd/netid/gossip"
	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/control"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/core/plan"
	"supd/supervisor/node/hostcheck"
	"supd/supervisor/node/trust"
	"supd/supervisor/server"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// cluster gives the API this node's status and the other nodes' addresses, which come from gossip and the View.
type cluster struct {
	store  store
	gossip *gossip.Gossip
	dns    string // this node's DNS address
	// snapshots writes this node's scheduled snapshots.
	snapshots *snapshots
	// digests compares this node's state with that on other nodes.
	digests *digests
	// host reports host settings that harm members.
	host *hostWatch
	// waits is what this node is waiting for before it is part of a cluster.
	waits atomic.Pointer[string]
	// lastReport holds information that only the leader has, from its last heartbeat response.
	lastReport atomic.Pointer[leaderReport]
	// confirmations are the leader's heartbeat responses. self is this node's name, and observations returns
	// what its agent observes.
	confirmations *confirmations
	self          string
	observations  func() map[string]state.Observation
	// refusal is why the leader does not register this node, or nil.
	refusal atomic.Pointer[string]
	// abstention keeps this node out of Raft while it may be a clone.
	abstention abstention
	// cloneRefused receives the reason when the leader reports that another host has this node's identity.
	cloneRefused chan string
	// clones lists, on the leader, the hosts that were rejected as clones of a node.
	clones func() []string
	// moves lists, on the leader, the nodes whose new address is not confirmed.
	moves func() []api.Move
	// forgotten is why the cluster has removed this node, or "".
	forgotten func() string
	// stale reports whether the View has not caught up with the leader's since this daemon started.
	stale func() bool
	// volumes is why the members' directories cannot be reached, or "".
	volumes func() string
	// names is why some DNS listeners do not work, or "".
	names func() string
	// keeper is what the keeper cannot repair in the host's network or in itself, or "".
	keeper func() string
	// holdsSeed reports whether this node has the cluster's secret.
	holdsSeed func() bool
	// certificate returns the node's certificate, or nil.
	certificate func() *x509.Certificate
}

// leaderReport holds the lists from the last answer to a heartbeat, and the time of that answer.
type leaderReport struct {
	at          time.Time
	unreachable []api.Unreachable
	moves       []api.Move
}

// leaderReportTTL is how long the lists are shown. A node that is cut off gets no newer ones.
const leaderReportTTL = 5 * time.Second

var _ server.Cluster = (*cluster)(nil)

// transferTimeout bounds the wait for the next leader.
const transferTimeout = 5 * time.Second

// Status returns this node's Raft status and problems.
func (c *cluster) Status() explain.NodeReport {
	rs := c.Lead()
	rs.Term, rs.DNS = c.store.Term(), c.dns
	if w := c.waits.Load(); w != nil {
		rs.Waits = *w
	}
	rs.GossipDropped = c.gossip.Dropped()
	rs.Applied, rs.Commit, rs.Last = c.store.Indexes()
	rs.Position = c.store.Position()
	rs.Voters = c.voters()

	rs.Trouble, rs.Rejoin = c.trouble()
	rs.NoVote = c.forgotten() != "" || c.store.DiskTrouble() != ""

	unsaved := c.snapshots.trouble()
	rs.Warning = joinClauses(slices.Concat(
		c.clones(),
		c.store.OlderCopies(),
		[]string{c.digests.warning(), unsaved, c.volumes(), c.names(), c.keeper()},
	)...)
	rs.NoSnapshot = unsaved != ""
	rs.Snapshot = c.snapshots.newest()
	rs.SnapshotEvery = c.snapshots.every
	if cert := c.certificate(); cert != nil {
		rs.CertificateUntil = cert.NotAfter
	}

	rs.State = c.digests.compared()
	if h := c.lastReport.Load(); h != nil && time.Since(h.at) < leaderReportTTL {
		rs.Unreachable, rs.Moves = h.unreachable, h.moves
	}
	if rs.Leading { // a leader that has moved gets no heartbeat responses
		rs.Moves = c.moves()
		if !c.holdsSeed() {
			rs.Warning = joinClauses(rs.Warning, trust.NoSecret)
		}
	}

	onHost := c.host.trouble()
	rs.Warning = joinClauses(rs.Warning, onHost) // last, because it ends with a command
	rs.HasHostTrouble = onHost != ""
	return rs
}

// voters returns the names of the nodes that vote.
func (c *cluster) voters() (names []string) {
	for _, s := range c.store.Servers() {
		if s.Voter {
			names = append(names, spec.NodeName(s.ID))
		}
	}
	return names
}

// Known returns which parts of v have been confirmed recently.
func (c *cluster) Known(v *state.View, now time.Time) known.Facts {
	f := c.confirmations.facts(c.self, now, v.Index)
	f.Voters = c.voters()
	if f.View() != nil {
		f.Own, f.Refused = c.observations(), c.forgotten()
	}
	return f
}

// Lead returns the part of Status that identifies the leader.
func (c *cluster) Lead() explain.NodeReport {
	id, _ := c.store.Leader()
	if id == "" {
		id, _ = c.abstention.active(time.Now())
	}
	_, leading := c.store.Leading()
	rs := explain.NodeReport{Leader: spec.NodeName(id), Leading: leading, Behind: c.stale()}
	if id != "" {
		rs.LeaderAPI = c.apiOf(id)
	}
	return rs
}

// trouble describes what prevents this node from replicating the cluster's state, or is "". rejoin is true if the node must
// discard its log and fetch the cluster's.
func (c *cluster) trouble() (text string, rejoin bool) {
	if why := c.forgotten(); why != "" {
		return "this node was removed from the cluster, and its view of the cluster is out of date: " + why, false
	}
	if why := c.store.Trouble(); why != "" {
		return c.tooOld(why), false
	}
	if c.store.Diverged() {
		return diverged, true
	}
	if why := c.refusal.Load(); why != nil {
		return "this node cannot get a lease and will not start members: " + *why, false
	}
	if n := c.store.Overwritten(); n > 0 {
		return joinClauses(c.store.DiskTrouble(), overwritten(n)), true
	}
	differs := c.digests.trouble()
	return joinClauses(c.store.DiskTrouble(), differs), differs != ""
}

// diverged is the message of a node that was not part of a recovery.
const diverged = "this node's Raft log has diverged from another node's log because the cluster was recovered manually. " +
	"On each node that was not part of the recovery, stop supd, run supd recover --rejoin, and start supd again"

// overwritten is the message of a node that has applied entries which the others have lost.
func overwritten(index uint64) string {
	return fmt.Sprintf("the other nodes have lost acknowledged changes, starting at Raft log index %d, "+
		"possibly because a node voted with an old copy of its data directory. "+
		"This node may have the only copy of those changes. First, save them by running supctl cluster snapshot save FILE against this node. "+
		"Compare this node's state with the other nodes and reapply the missing changes. "+
		"Then stop supd on this node (members with onNodeLoss: Keep continue to run), run supd recover --rejoin, and start supd again", index)
}

// joinClauses lists the non-empty messages on one line.
func joinClauses(words ...string) string {
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), "; ")
}

// tooOld returns the advice for a node whose version cannot apply the log.
func (c *cluster) tooOld(why string) string {
	v := c.store.View()
	others := xslices.MapSeq(v.Nodes(), func(n *state.Node) string { return n.Name + " " + n.Version })
	return api.TroubleTooOld + " (" + why + "). " +
		"Install the newest version that any node runs (last reported: " +
		strings.Join(others, ", ") + ") and restart supd. The node will resume with its existing data"
}

// toSnapshot returns the View for a scheduled snapshot. It is nil while this node does not vote or is in trouble,
// because other nodes have a newer one then.
func (d *Daemon) toSnapshot() (*state.View, state.SnapshotMeta) {
	v, rs := d.store.View(), d.cluster.Status()
	if v.Cluster.ID == "" || rs.Trouble != "" || !slices.Contains(rs.Voters, d.id.Name) {
		return nil, state.SnapshotMeta{}
	}
	return v, state.SnapshotMeta{Term: rs.Term, Version: d.opts.Version, Node: d.id.Name}
}

// keepBefore saves v on this node's disk before a restore replaces it.
func (d *Daemon) keepBefore(v *state.View) (file string, err error) {
	now := d.store.Now().UTC().Truncate(time.Millisecond)
	return d.snapshots.before(v, state.SnapshotMeta{Term: d.store.Term(), Time: now, Version: d.opts.Version, Node: d.id.Name})
}

// Transfer hands leadership to a voter and waits until another node leads.
func (c *cluster) Transfer(ctx context.Context, node string) (string, error) {
	before, _ := c.store.Leader()
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := c.transfer(ctx, node); err != nil {
		return "", &spec.Error{
			Code: spec.CodeRefused, Reason: "NotTransferred",
			Message: err.Error() + ". For details, run: supctl cluster status",
		}
	}

	for {
		changed := c.store.LeaderChanged()
		if id, _ := c.store.Leader(); id != "" && id != before {
			return spec.NodeName(id), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", spec.Errorf(spec.CodeNoLeader,
				"leadership was transferred, but no new leader has been elected yet. To check, run: supctl cluster status")
		}
	}
}

func (c *cluster) transfer(ctx context.Context, node string) error {
	if node == "" {
		return c.store.Transfer(ctx)
	}
	for _, s := range c.store.Servers() {
		if spec.NodeName(s.ID) == node {
			return c.store.TransferTo(ctx, s.ID)
		}
	}
	return fmt.Errorf("cannot transfer leadership to node %s: it is not a Raft server in this cluster", node)
}

// answers reports whether a Raft server's node is responsive enough to become the leader.
func (d *Daemon) answers(id string) bool {
	return d.control == nil || d.control.Answers(spec.NodeName(id))
}

// apiOf returns the API address of the node with this id. It prefers gossip, which is newer than the View.
func (c *cluster) apiOf(id string) string {
	id, _ = control.SplitServer(id)
	if n, ok := c.gossip.Node(id); ok && n.Alive {
		return n.API
	}
	if n := c.store.View().NodeByID(id); n != nil {
		return n.API
	}
	return ""
}

// raftOf returns a server's Raft address from gossip or the View, or "". Raft's own membership may be older than both.
func (d *Daemon) raftOf(id string) string {
	id, _ = control.SplitServer(id)
	var addr string
	if n := d.store.View().NodeByID(id); n != nil {
		addr = n.Raft
	}
	if n, ok := d.gossip.Node(id); ok && n.Raft != "" && (n.Alive || addr == "") {
		addr = n.Raft
	}
	return addr
}

// NodeAPI returns the address of a node's API.
func (c *cluster) NodeAPI(name string) (string, bool) {
	n := c.store.View().Node(name)
	if n == nil {
		return "", false
	}
	addr := c.apiOf(n.ID)
	return addr, addr != ""
}

// probeClock reads the clock of a node's host. It tries only a host that gossip hears, so that a dead one delays nothing.
func (c *cluster) probeClock(ctx context.Context, n *state.Node) (time.Time, error) {
	peer, ok := c.gossip.Node(n.ID)
	if !ok || !peer.Alive {
		return time.Time{}, fmt.Errorf("node %s is not reachable", n.Name)
	}
	skew, err := hostcheck.ReadSkew(ctx, peer.API)
	return time.Now().UTC().Add(skew), err
}

// peers gives gossip's nodes to control.
type peers struct{ *gossip.Gossip }

var _ control.Peers = peers{}

// Peers returns the nodes discovered by gossip.
func (p peers) Peers() []control.Peer {
	return xslices.Map(p.Nodes(), func(n gossip.Node) control.Peer {
		return control.Peer{
			ID: n.ID, Store: n.Store, Name: n.Name, Raft: n.Raft, Machine: n.Machine, HostIP: n.HostIP,
			ClusterID: n.ClusterID, Pin: n.Pin, Expect: n.Expect, Alive: n.Alive,
		}
	})
}

// mayStop asks a member on its node, this one or another, whether it may be stopped now.
func (d *Daemon) mayStop(ctx context.Context, q plan.Ask) (control.Answer, error) {
	ask := d.agent.MayStop
	if q.Node != d.id.Name {
		n, addr := d.store.View().Node(q.Node), ""
		if n != nil {
			addr = d.cluster.apiOf(n.ID)
		}
		if addr == "" {
			return control.Answer{}, spec.Errorf(spec.CodeNoLeader, "the address of node %s is unknown", q.Node)
		}
		c, err := d.leader.client(n.ID, addr)
		if err != nil {
			return control.Answer{}, err
		}
		ask = c.NodeMayStop
	}
	answer, err := ask(ctx, api.MayStopRequest{Namespace: q.Namespace, Member: spec.MemberName(q.Set, q.Ordinal), Epoch: q.Epoch})
	return control.Answer{Yes: answer.MayStop, Took: answer.Took.D()}, err
}
