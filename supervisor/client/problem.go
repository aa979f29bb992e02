package client

import (
	"context"
	"net/http"
)

// Problems returns the failures and pending work in a namespace, or in all namespaces visible to the caller if ns is
// empty. It works without a leader.
func (c *Client) Problems(ctx context.Context, ns string) (*Problems, error) {
	var out Problems
	_, err := c.do(ctx, call{method: http.MethodGet, path: Resource("problems").Path(ns)}, &out)
	return &out, err
}
