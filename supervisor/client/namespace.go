package client

import (
	"context"
	"net/http"

	"supd/supervisor/spec"
)

// PutNamespace creates or updates the rules of a namespace.
func (c *Client) PutNamespace(ctx context.Context, n *spec.Namespace, o WriteOptions) (*spec.Namespace, Written, error) {
	return writeObject[spec.Namespace](ctx, c, call{method: http.MethodPut, path: Namespaces.ObjectPath("", n.Metadata.Name), body: n, idempotent: true}, o)
}

// Restrict applies the default rules to limited accounts in namespaces that have no rules.
func (c *Client) Restrict(ctx context.Context, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/restrict", idempotent: true}, o, nil)
}

// Unrestrict undoes Restrict.
func (c *Client) Unrestrict(ctx context.Context, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: "/v1/cluster/unrestrict", idempotent: true}, o, nil)
}
