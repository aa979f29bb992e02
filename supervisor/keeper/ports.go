package keeper

import (
	"context"

	"supd/supervisor/keeper/network"
)

// BlockedPorts runs network.BlockedPorts in the keeper. Reading iptables-legacy requires CAP_NET_RAW, which supd's unit
// lacks. A keeper of 0.3.0 or earlier returns ErrInvalid.
func (c *Client) BlockedPorts(ctx context.Context, endpoints map[string]network.Endpoint) (map[string]network.Fault, error) {
	r, err := c.call(ctx, &Request{Op: "blocked-ports", Endpoints: endpoints})
	if err != nil {
		return nil, err
	}
	return r.Blocked, nil
}
