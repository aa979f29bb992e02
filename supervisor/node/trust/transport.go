package trust

import (
	"fmt"
	"net/http"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

// TransportTo returns a transport that accepts only the named node. Addresses come from gossip, where any node can claim
// another's.
func (c *Credentials) TransportTo(name string) http.RoundTripper {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transports[name] == nil {
		c.transports[name] = client.NewTransport(c.pki.Client(func(id string) error {
			if n := c.store.View().Node(name); spec.NodeName(id) != name || (n != nil && n.ID != id) {
				return fmt.Errorf("expected node %s, but connected to %s", name, id)
			}
			return c.Check(id)
		}))
	}
	return c.transports[name]
}

// CloseIdleConnections closes the idle connections of all transports.
func (c *Credentials) CloseIdleConnections() {
	c.transport.CloseIdleConnections()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.transports {
		t.CloseIdleConnections()
	}
}

// renewed closes the idle connections, which use the old certificate. Peers reject busy ones once it is no longer valid.
func (c *Credentials) renewed() {
	c.CloseIdleConnections()
	if c.cluster != nil {
		c.cluster.Renewed()
	}
}
