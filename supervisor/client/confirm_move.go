package client

import (
	"context"
	"net/http"
)

// ConfirmMove lets a node run its members at a new address. The caller vouches that nothing runs at the old one.
func (c *Client) ConfirmMove(ctx context.Context, node string, req ConfirmMoveRequest, o WriteOptions) (Written, error) {
	return c.write(ctx, call{method: http.MethodPost, path: Nodes.ObjectPath("", node) + "/confirm-move", body: req, idempotent: true}, o, nil)
}
