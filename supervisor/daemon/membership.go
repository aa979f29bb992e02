package daemon

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"supd/configs"
	"supd/netid/gossip"
	"supd/supervisor/api"
	"supd/supervisor/client"
	"supd/supervisor/control"
	"supd/supervisor/node/identity"
	"supd/supervisor/node/trust"
	"supd/supervisor/server"
	"supd/supervisor/spec"
)

// membership adds and removes nodes for the API.
type membership struct {
	*trust.Credentials // NewToken, Admission and GossipKeys

	config  configs.Daemon
	id      *identity.Node
	store   store
	gossip  *gossip.Gossip
	cluster *cluster
	control *control.Control
	peers   func() []string // the other nodes' gossip addresses
	log     *slog.Logger
}

var _ server.Membership = (*membership)(nil)

// Init forms a cluster of this daemon alone.
func (m *membership) Init(ctx context.Context) error {
	if why := m.whyNotInit(); why != "" {
		return &spec.Error{Code: spec.CodeRefused, Reason: spec.ReasonClusterExists, Message: "cannot create a new cluster: " + why}
	}

	m.log.Info("creating a new cluster with this node as its first node")
	m.id.Alone = true
	if err := m.id.Save(); err != nil {
		return err
	}
	if err := m.NewCluster(); err != nil {
		return err
	}

	for {
		viewChanged, leaderChanged := m.store.Changed(), m.store.LeaderChanged()
		if v := m.store.View(); v.Cluster.ID != "" && m.cluster.Status().Leading {
			return nil
		}
		select {
		case <-viewChanged:
		case <-leaderChanged:
		case <-ctx.Done():
			return fmt.Errorf("cannot create a new cluster: %w. For details, see the daemon's log", ctx.Err())
		}
	}
}

func (m *membership) whyNotInit() string {
	switch c := m.config; {
	case m.store.HasState() && m.store.View().Cluster.ID != "":
		return fmt.Sprintf("node %s is already part of cluster %s", m.id.Name, m.store.View().Cluster.ID)
	case m.store.HasState():
		return fmt.Sprintf("node %s is already part of a cluster and is waiting for a leader", m.id.Name)
	case m.id.Store > 0:
		return fmt.Sprintf("node %s is waiting to rejoin its previous cluster (after supd recover --rejoin). "+
			"If no voter of that cluster has an intact Raft store, run: supd recover --from-snapshot FILE", m.id.Name)
	case c.BootstrapExpect > 0:
		return fmt.Sprintf("bootstrap_expect is %d, so the cluster forms automatically once that many nodes are running", c.BootstrapExpect)
	case needsToken(c, m.Credentials):
		return "this node is configured with a token to join an existing cluster"
	case m.Files().Certificate() != nil && !m.HasSeed():
		return "this node has already been admitted to a cluster and is waiting for a leader"
	}

	for _, p := range m.gossip.Nodes() {
		if p.ID != m.id.ID && p.ClusterID != "" && p.Alive {
			return fmt.Sprintf("found node %s, which belongs to cluster %s. "+
				"To join that cluster, create a token on one of its nodes: supctl cluster join-token", p.Name, p.ClusterID)
		}
	}
	return ""
}

// Welcome returns the credentials of an admitted node, and the addresses at which it finds the others.
func (m *membership) Welcome(in client.JoinRequest) (client.Welcome, error) {
	w, err := m.Credentials.Welcome(in)
	if err == nil {
		w.Peers = append([]string{m.gossip.Advertised()}, m.peers()...)
	}
	return w, err
}

// AdmissionBlocker returns the reason why the cluster does not add a node.
func (m *membership) AdmissionBlocker(nodeID string) string {
	return m.control.AdmissionBlocker(nodeID)
}

// MayLeave returns an error if the node cannot leave now.
func (m *membership) MayLeave(node string) error { return m.control.MayLeave(node) }

// MayEvict returns an error if the cluster cannot do without the node.
func (m *membership) MayEvict(nodeID string) error { return m.control.MayEvict(nodeID) }

// Yield hands leadership over, and waits until another node is known to lead.
func (m *membership) Yield(ctx context.Context) error {
	if err := m.control.Yield(ctx); err != nil {
		return err
	}
	for {
		changed := m.store.LeaderChanged()
		if rs := m.cluster.Status(); !rs.Leading && rs.LeaderAPI != "" {
			return nil
		}
		select {
		case <-changed:
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("no other node has become the leader yet: %w", ctx.Err())
		}
	}
}

// Seed gives the cluster's secret to a node that is not a worker.
func (m *membership) Seed(nodeID string) (string, error) {
	// A new voter could lead before it has the next seed.
	if err := m.store.View().Cluster.CheckNoRotation("share the cluster's secret"); err != nil {
		return "", err
	}
	seed := m.Files().Seed()
	switch {
	case !m.store.View().MayHoldSecret(nodeID):
		return "", &spec.Error{
			Code: spec.CodeRefused, Reason: spec.ReasonForbidden,
			Message: "node " + nodeID + " cannot receive the cluster's secret because it is a worker or is not registered",
		}
	case seed.IsZero():
		return "", &spec.Error{Code: spec.CodeNoLeader, Reason: api.ReasonNoLeader, Message: "the leader does not have the cluster's secret yet"}
	}
	m.log.Info("sent the cluster's secret to a node", "for", nodeID)
	return seed.Text(), nil
}
