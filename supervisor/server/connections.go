package server

import (
	"context"
	"io"
	"net/http"

	"supd/supervisor/api"
	"supd/supervisor/spec"
)

// ConnectionSource is the part of this node's agent that watches the connections to its services' addresses.
type ConnectionSource interface {
	// Connections opens a stream for the node peer, or refuses that node. The stream ends with ctx.
	Connections(ctx context.Context, peer string, addresses []string) (io.ReadCloser, error)
}

// connectionsPath is the route over which a node follows the connections of an address that it may have to take over.
const connectionsPath = internalPath + "connections"

// OpenConnections opens another node's stream of the connections to some addresses.
func (s *Server) OpenConnections(ctx context.Context, node string, addresses []string) (io.ReadCloser, error) {
	c, err := s.nodeClient(node)
	if err != nil {
		return nil, err
	}
	return c.NodeConnections(ctx, addresses)
}

// nodeConnections serves that stream. Workers may call it, so the source decides by the node in the caller's certificate.
func (s *Server) nodeConnections(w http.ResponseWriter, r *http.Request) error {
	if s.opts.Connections == nil {
		return spec.Errorf(spec.CodeNotFound, "node %s does not forward services", s.opts.Node)
	}
	updates, err := s.opts.Connections.Connections(r.Context(), callerOf(r).Node, r.URL.Query()["address"])
	if err != nil {
		return err
	}
	defer updates.Close()

	startStream(w, api.LogOptions{})
	if err := copyStream(r.Context(), w, updates); err != nil {
		setError(w, asError(err))
	}
	return nil
}
