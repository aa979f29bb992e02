package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"supd/supervisor/spec"
)

// JoinRequest is the body of POST /v1/join, in which a new node presents a join token and its public key.
type JoinRequest struct {
	Token string `json:"token"`
	ID    string `json:"id"` // NAME.8HEX
	// Request is a certificate request (PEM), which proves that the node has its key.
	Request string `json:"request"`
	// HostIP is the address of the node's members. It is sent in the query, because releases before 0.3.0 refuse unknown fields.
	HostIP string `json:"-"`
}

// Welcome is the response to a JoinRequest. It contains everything that the new node needs.
type Welcome struct {
	ClusterID   string   `json:"clusterID"`
	CA          string   `json:"ca"`          // PEM
	Certificate string   `json:"certificate"` // PEM, for the node's key
	Peers       []string `json:"peers"`       // gossip addresses of other nodes
	GossipKeys  string   `json:"gossipKeys"`  // secret
}

// Join requests admission to a cluster. Retrying is up to the caller.
func (c *Client) Join(ctx context.Context, in JoinRequest) (Welcome, error) {
	ctx, cancel := context.WithTimeout(ctx, c.opts.RequestTimeout)
	defer cancel()
	return doOnce[Welcome](ctx, c, call{method: http.MethodPost, path: "/v1/join", query: url.Values{"hostIP": {in.HostIP}}, body: in})
}

// NewJoinToken is the body of POST /v1/cluster/join-tokens.
type NewJoinToken struct {
	Uses    int           `json:"uses"`
	Expires spec.Duration `json:"expires"`
	Worker  bool          `json:"worker,omitempty"` // nodes that join with it only run members
}

// JoinToken describes a join token. The secret is included only in the response that creates it.
type JoinToken struct {
	ID       string    `json:"id"`
	Token    string    `json:"token,omitempty"` // shown only once
	Uses     int       `json:"uses"`
	Left     int       `json:"left"`
	Expires  time.Time `json:"expires"`
	Created  time.Time `json:"created"`
	Who      string    `json:"who"`
	Admitted []string  `json:"admitted"` // node IDs
	Worker   bool      `json:"worker,omitempty"`
	// Join lists API addresses that the new node can contact.
	Join []string `json:"join,omitempty"`
}

// CreateJoinToken creates a token with which new nodes can join the cluster.
func (c *Client) CreateJoinToken(ctx context.Context, in NewJoinToken, o WriteOptions) (JoinToken, error) {
	var out JoinToken
	_, err := c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/join-tokens", body: in}, o, &out)
	return out, err
}

// JoinTokens lists the join tokens.
func (c *Client) JoinTokens(ctx context.Context) ([]JoinToken, error) {
	var out struct {
		Items []JoinToken `json:"items"`
	}
	_, err := c.do(ctx, call{method: http.MethodGet, path: "/v1/cluster/join-tokens"}, &out)
	return out.Items, err
}

// RevokeJoinToken revokes a join token.
func (c *Client) RevokeJoinToken(ctx context.Context, id string, o WriteOptions) error {
	_, err := c.write(ctx, call{method: http.MethodDelete, path: "/v1/cluster/join-tokens/" + url.PathEscape(id)}, o, nil)
	return err
}

// InitTimeout is the time limit for forming a single-node cluster.
const InitTimeout = 30 * time.Second

// ClusterInit forms a single-node cluster on the daemon.
func (c *Client) ClusterInit(ctx context.Context) (*spec.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, max(InitTimeout, c.opts.RequestTimeout))
	defer cancel()
	var out spec.ClusterStatus
	a, err := c.once(ctx, call{method: http.MethodPost, path: "/v1/cluster/init"})
	if err != nil {
		return nil, err
	}
	return &out, decodeInto(a, &out)
}

// Leave permanently removes a node from the cluster.
func (c *Client) Leave(ctx context.Context, node string, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/leave"}, o, nil)
}

// Seed fetches the cluster secret from the leader. A node does this before it becomes a voter.
func (c *Client) Seed(ctx context.Context) (string, error) {
	out, err := getJSON[Seed](ctx, c, "/v1/internal/seed", nil)
	return out.Seed, err
}

// Admission is the response to GET /v1/internal/admission.
type Admission struct {
	Refused string `json:"refused,omitempty"` // why the node is not admitted
}

// Admission asks a cluster node why this node has not been admitted. It returns "" if nothing prevents admission.
func (c *Client) Admission(ctx context.Context) (refused string, err error) {
	var out Admission
	_, err = c.do(ctx, call{method: http.MethodGet, path: "/v1/internal/admission"}, &out)
	return out.Refused, err
}

// GossipKeys fetches the gossip keys from another node.
func (c *Client) GossipKeys(ctx context.Context) (string, error) {
	out, err := getJSON[GossipKeys](ctx, c, "/v1/internal/gossip-keys", nil)
	return out.Keys, err
}

// GossipKeys is the response to GET /v1/internal/gossip-keys. It is secret.
type GossipKeys struct {
	Keys string `json:"keys"`
}

// RotateGossipKey switches all nodes to a new gossip key.
func (c *Client) RotateGossipKey(ctx context.Context, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/rotate-gossip-key"}, o, nil)
}
