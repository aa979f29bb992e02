package main

import (
	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

func (a *app) nodeEvictCommand() *cobra.Command {
	var confirm string
	cmd := &cobra.Command{
		Use:   "evict NODE",
		Short: "Immediately cut off a node that you no longer trust",
		Long: `Make all other nodes reject a node from now on. The node loses its vote, its lease and its
open connections, and all join tokens are revoked. To empty a node gracefully, use supctl node
drain instead.

The node's members are treated like those of a lost node. Members with onNodeLoss: Fence start
on other nodes once the lease has expired. Other members wait until you run supctl node forget.
If supd on the evicted node still behaves normally, it stops all members and keeps their
directories.

The host still has its copy of the cluster's secrets, so run supctl cluster rotate-ca next.

The eviction is refused if the remaining voters do not form a majority. To confirm the
eviction, type the node's name at the prompt or pass --confirm NODE.

Exit status: 0 success, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl node evict node-3 --confirm node-3 --reason 'disk stolen'",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVar(&confirm, "confirm", "", "confirm with the node's name and skip the prompt")
	cmd.RunE = a.doOnNode(func(cmd *cobra.Command, c *client.Client, name string) error {
		if confirm == "" {
			a.notef("All members on node %s will be stopped immediately, regardless of maxUnavailable.", name)
			var err error
			if confirm, err = a.typeName("evict node "+name, "node", name); err != nil {
				return err
			}
		}
		res, err := c.EvictNode(cmd.Context(), name, client.ConfirmRequest{Confirm: confirm}, a.writeOptions())
		if err != nil {
			return err
		}
		a.printf("node/%s %s\n", name, byResult(res, "evicted", client.Unchanged))
		a.warnings(res)
		return nil
	})
	return cmd
}
