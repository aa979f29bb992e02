package trust

import (
	"crypto"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
)

// CA is the cluster's CA certificate.
func (c *Credentials) CA() []byte { return c.pki.CA() }

// SignAccount signs an account's certificate request. It needs the seed.
func (c *Credentials) SignAccount(request []byte, name string, from, until time.Time) (cert []byte, hash string, err error) {
	pub, err := pki.ParseRequest(request)
	if err != nil {
		return nil, "", spec.Errorf(spec.CodeInvalid, "%v", err)
	}
	if hash, err = pki.KeyHash(pub); err != nil {
		return nil, "", spec.Errorf(spec.CodeInvalid, "%v", err)
	}
	ca, err := c.authority()
	if err != nil {
		return nil, "", err
	}
	cert, err = ca.SignAccount(pub, name, pki.Validity{From: from, Until: until})
	return cert, hash, err
}

// authority returns the CA, or an error on a node without the seed.
func (c *Credentials) authority() (*pki.CA, error) {
	seed := c.pki.Seed()
	if seed.IsZero() {
		e := spec.Errorf(spec.CodeNoLeader, "node %s does not have the cluster's secret. Send the request to a voter instead", c.opts.Config.Name)
		e.Reason = reasonNoSeed
		return nil, e
	}
	return seed.CA()
}

// Issue signs a certificate for a node in the View.
func (c *Credentials) Issue(id string, pub crypto.PublicKey, hosts []string) ([]byte, error) {
	n := c.store.View().NodeByID(id)
	if n == nil {
		return nil, spec.Errorf(spec.CodeRefused, "node ID %s does not belong to this cluster", id)
	}
	ca, err := c.authority()
	if err != nil {
		return nil, err
	}
	return c.signNode(ca, n, pub, hosts)
}

// signRequest signs a node's certificate request with the CA of seed.
func (c *Credentials) signRequest(seed pki.Seed, n *state.Node, request string) (string, error) {
	ca, err := seed.CA()
	if err != nil {
		return "", err
	}
	pub, err := pki.ParseRequest([]byte(request))
	if err != nil {
		return "", err
	}
	hosts, err := pki.RequestHosts([]byte(request))
	if err != nil {
		return "", err
	}
	cert, err := c.signNode(ca, n, pub, hosts)
	return string(cert), err
}

func (c *Credentials) signNode(ca *pki.CA, n *state.Node, pub crypto.PublicKey, hosts []string) ([]byte, error) {
	sign := ca.SignNode
	if n.Worker {
		sign = ca.SignWorker
	}
	return sign(pub, n.ID, spec.NodeName(n.ID), c.validity(time.Now()), c.allowedHosts(n.ID, hosts)...)
}

// allowedHosts returns hosts without the names of nodes other than id.
func (c *Credentials) allowedHosts(id string, hosts []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(h string) bool {
		n := c.store.View().Node(strings.ToLower(h))
		return n != nil && n.ID != id
	})
}
