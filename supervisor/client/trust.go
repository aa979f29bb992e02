package client

import (
	"context"
	"net/http"
)

// EvictNode bans a node from the cluster immediately.
func (c *Client) EvictNode(ctx context.Context, node string, req ConfirmRequest, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/evict", body: req, idempotent: true}, o, nil)
}

// CAStatus describes the cluster's CA. During a rotation it describes the old CA.
type CAStatus struct {
	Pin         string `json:"pin"`
	Certificate string `json:"certificate"` // PEM
	// Phase is the phase of the rotation in progress, or "". Waits names each node that blocks it, and why.
	Phase string   `json:"phase,omitempty"`
	Waits []string `json:"waits,omitempty"`
}

// CA asks the leader for the cluster's CA.
func (c *Client) CA(ctx context.Context) (CAStatus, error) {
	return getJSON[CAStatus](ctx, c, "/v1/cluster/ca", nil)
}

// RotateCARequest is the body of POST /v1/cluster/rotate-ca.
type RotateCARequest struct {
	// From is the pin of the CA to replace. It makes the request safe to repeat.
	From string `json:"from"`
	// Secret is the new bootstrap secret, from which the CA derives. Without it the CA is random.
	Secret string `json:"secret,omitempty"`
}

// RotateCA starts or resumes a CA rotation without waiting for it. Repeat the call until the response has no Phase.
func (c *Client) RotateCA(ctx context.Context, in RotateCARequest, o WriteOptions) (CAStatus, error) {
	var out CAStatus
	_, err := c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/rotate-ca", body: in, idempotent: true}, o, &out)
	return out, err
}

// RotationStep asks a node to complete a phase of the rotation to CA. GossipKeys and Seed are secret.
type RotationStep struct {
	CA          string `json:"ca"`
	Phase       string `json:"phase"`
	GossipKeys  string `json:"gossipKeys"`
	Seed        string `json:"seed,omitempty"`
	Certificate string `json:"certificate,omitempty"`
}

// RotationNeeds is what a node lacks for a RotationStep. The zero value means that it has completed the phase.
type RotationNeeds struct {
	Request string `json:"request,omitempty"` // for a certificate, PEM
	Seed    bool   `json:"seed,omitempty"`
}

// NodeRotationStep sends the leader's step to a node.
func (c *Client) NodeRotationStep(ctx context.Context, in RotationStep) (RotationNeeds, error) {
	var out RotationNeeds
	_, err := c.do(ctx, call{method: http.MethodPost, path: "/v1/internal/rotation", body: in, idempotent: true}, &out)
	return out, err
}
