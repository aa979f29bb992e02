package client

import (
	"context"

	"supd/supervisor/spec"
)

// Starts lists a member's starts, the newest first, as far back as the cluster's events go.
func (c *Client) Starts(ctx context.Context, ns, member string) ([]Start, error) {
	out, err := getJSON[spec.List[Start]](ctx, c, Members.ObjectPath(ns, member)+"/starts", nil)
	return out.Items, err
}
