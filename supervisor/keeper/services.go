package keeper

import (
	"context"
	"errors"

	"supd/supervisor/keeper/network"
)

// Forward replaces what the host does for the cluster's services. The keeper maintains that until the next call or the next
// boot, and reports failures in Table.NetworkFaults. A keeper of c4f07b1 or earlier returns ErrInvalid.
func (c *Client) Forward(ctx context.Context, request network.ForwardRequest) error {
	_, err := c.call(ctx, &Request{Op: "forward", Forward: &request})
	return err
}

// CloseServices removes the rules and addresses of all services from the host, and resets their connections.
func (c *Client) CloseServices(ctx context.Context) error {
	if err := c.Forward(ctx, network.ForwardRequest{}); !errors.Is(err, ErrInvalid) { // an older keeper has no services
		return err
	}
	return nil
}
