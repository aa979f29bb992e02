package keeper

import (
	"context"
	"errors"
	"fmt"

	"supd/supervisor/keeper/network"
)

// Forward replaces what the host does for the cluster's services. The keeper maintains that until the next call or the next
// boot, and reports failures in Table.NetworkFaults. A keeper of 0.3.0 or earlier returns ErrInvalid. After
// ErrUnrestricted, only the request's services are in force.
func (c *Client) Forward(ctx context.Context, request network.ForwardRequest) error {
	r, err := c.call(ctx, &Request{Op: "forward", Forward: &request})
	switch {
	case err != nil || len(request.Restrictions.Sets) == 0:
		return err
	case r.Restricted == nil:
		return fmt.Errorf("%w (%w)", ErrUnrestricted, ErrProtocol)
	case r.Restricted.Failure != "":
		return fmt.Errorf("%w: %s", ErrUnrestricted, r.Restricted.Failure)
	}
	return nil
}

// ErrUnrestricted means that the keeper does not enforce the Restrictions of a request. If the keeper is too old for
// them, the error is also ErrProtocol.
var ErrUnrestricted = errors.New("the keeper does not restrict the members' clients")

// RestrictResult says whether the keeper has installed the Restrictions of a request.
type RestrictResult struct {
	// Failure is why it has not, or "".
	Failure string `json:"failure,omitempty"`
}

// CloseServices removes the rules and addresses of all services from the host, and resets their connections.
// It also removes the restrictions of members, so no member may be running.
func (c *Client) CloseServices(ctx context.Context) error {
	if err := c.Forward(ctx, network.ForwardRequest{}); !errors.Is(err, ErrInvalid) { // an older keeper has no services
		return err
	}
	return nil
}
