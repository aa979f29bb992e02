package client

import (
	"context"
	"net/http"
	"net/url"
)

// Stats returns the resource usage of every node, and of every member and volume in a namespace. An empty ns means all
// namespaces visible to the caller. Nodes that do not respond within two seconds have only a Reason. An older daemon
// returns CodeNotFound.
func (c *Client) Stats(ctx context.Context, ns string) (Stats, error) {
	path := "/v1/stats"
	if ns != "" {
		path = "/v1/namespaces/" + url.PathEscape(ns) + "/stats"
	}
	return getJSON[Stats](ctx, c, path, nil)
}

// NodeMeasure returns the resource usage of the called node. It does not retry.
func (c *Client) NodeMeasure(ctx context.Context) (Measured, error) {
	return doOnce[Measured](ctx, c, call{method: http.MethodGet, path: "/v1/internal/stats"})
}
