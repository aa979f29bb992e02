package trust

import (
	"errors"
	"fmt"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// NewToken creates a join token.
func (c *Credentials) NewToken(uses int, expires time.Time) (string, *state.AddJoinToken, error) {
	pin := c.pki.Pin()
	if pin == "" {
		return "", nil, errors.New("cannot create a join token: this node does not have the cluster's CA certificate yet")
	}
	if !c.HasSeed() {
		return "", nil, errNoSecret()
	}
	text, t, err := pki.NewToken(pki.JoinToken, pin)
	if err != nil {
		return "", nil, err
	}
	return text, &state.AddJoinToken{ID: t.ID, Hash: t.Hash, Uses: uses, Expires: expires}, nil
}

// Admission checks a request to join, and returns the command that admits the node.
func (c *Credentials) Admission(in client.JoinRequest) (*state.AdmitNode, error) {
	t, err := pki.ParseToken(in.Token)
	bad := func(reason, format string, args ...any) error {
		return &spec.Error{Code: spec.CodeRefused, Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
	switch {
	case err != nil:
		return nil, bad(spec.ReasonTokenWrong, "%v", err)
	case t.Kind != pki.JoinToken:
		return nil, bad(spec.ReasonTokenWrong, "this is an account token, not a join token. To create a join token, run: supctl cluster join-token")
	case !c.pki.HasHad(t.Pin):
		return nil, bad("TokenForeign", "this token belongs to a different cluster")
	}
	key, err := requestKey(in.Request)
	if err != nil {
		return nil, bad("Invalid", "%v", err)
	}
	return &state.AdmitNode{Token: t.ID, Hash: t.Hash, ID: in.ID, Key: key}, nil
}

func requestKey(request string) (string, error) {
	pub, err := pki.ParseRequest([]byte(request))
	if err != nil {
		return "", err
	}
	return pki.KeyHash(pub)
}

// Welcome returns the CA, a certificate and the gossip keys for an admitted node. The caller adds the peers.
func (c *Credentials) Welcome(in client.JoinRequest) (client.Welcome, error) {
	v := c.store.View()
	seed := c.pki.Seed()
	if seed.IsZero() {
		return client.Welcome{}, errNoSecret()
	}

	shown, err := pki.ParseToken(in.Token)
	if err != nil {
		return client.Welcome{}, err
	}
	token := v.Cluster.JoinToken(shown.ID)
	if token == nil {
		return client.Welcome{}, spec.Errorf(spec.CodeRefused,
			"join token %s has just been revoked. To create a new token, run: supctl cluster join-token", shown.ID)
	}

	cert, err := c.signRequest(seed, &state.Node{ID: in.ID, Worker: token.Worker}, in.Request)
	if err != nil {
		return client.Welcome{}, err
	}
	ca := string(c.pki.CA())
	keys, err := c.GossipKeys()
	if err != nil {
		return client.Welcome{}, err
	}
	return client.Welcome{ClusterID: v.Cluster.ID, CA: ca, Certificate: cert, GossipKeys: keys}, nil
}

// GossipKeys returns the gossip keys as text, for another node.
func (c *Credentials) GossipKeys() (string, error) {
	keys := c.pki.GossipKeys()
	if keys.IsZero() {
		return "", &spec.Error{
			Code: spec.CodeNoLeader, Reason: client.ReasonNoLeader,
			Message: "node " + c.opts.Config.Name + " does not have the gossip keys yet. Retry in a moment",
		}
	}
	return keys.Text(), nil
}
