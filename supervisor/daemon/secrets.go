package daemon

import (
	"context"

	"supd/supervisor/api"
	"supd/supervisor/client"
)

// fetchSecret returns the values of a secret that this node's members use. A node that holds the seed decrypts its own
// copy of the log. Any other asks the leader.
func (d *Daemon) fetchSecret(ctx context.Context, namespace, name string) (api.SecretValues, error) {
	values, ownErr := d.server.SecretValues(d.id.Name, namespace, name)
	if ownErr == nil {
		return values, nil
	}
	err := d.leader.ask(ctx, func(ctx context.Context, c *client.Client) (err error) {
		if c == nil {
			return ownErr
		}
		values, err = c.NodeSecret(ctx, namespace, name)
		return err
	})
	return values, err
}
