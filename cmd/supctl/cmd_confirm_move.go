package main

import (
	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

func (a *app) nodeConfirmMoveCommand() *cobra.Command {
	var req client.ConfirmMoveRequest
	cmd := &cobra.Command{
		Use:   "confirm-move NODE --to ADDRESS",
		Short: "Confirm that a host has moved to a new address",
		Long: `Allow a node to run its members after it has rebooted with a different address. The cluster
cannot distinguish such a host from a clone whose original is still running the members.
The node starts nothing until you confirm the move. supctl status shows the exact command.

Warning: confirm only if this is the same host, or if the host at the old address is powered
off. Otherwise, members with onNodeLoss: Keep run twice, each on its own copy of the data.

A node does not need confirmation if it reboots with the same address, if its address changes
without a reboot, or if it has no volumes and all of its members use onNodeLoss: Fence.

Exit status: 0 success, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl node confirm-move node-3 --to 10.0.0.9",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVar(&req.To, "to", "", "the node's new address")
	cmd.RunE = a.doOnNode(func(cmd *cobra.Command, c *client.Client, name string) error {
		res, err := c.ConfirmMove(cmd.Context(), name, req, a.writeOptions())
		if err != nil {
			return err
		}
		a.printf("node/%s %s\n", name, byResult(res, "moved to "+req.To, client.Unchanged))
		return nil
	})
	return cmd
}
