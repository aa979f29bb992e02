package client

import (
	"context"
)

// Problems returns the failures and pending work in a namespace, or in all namespaces visible to the caller if ns is
// empty. It works without a leader.
func (c *Client) Problems(ctx context.Context, ns string) (*Problems, error) {
	out, err := getJSON[Problems](ctx, c, Resource("problems").Path(ns), nil)
	return &out, err
}
