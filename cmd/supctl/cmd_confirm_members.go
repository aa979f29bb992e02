package main

import (
	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

func (a *app) confirmMembersCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "confirm-members NAME",
		Short: "Confirm that a program's own list of members matches its set",
		Long: `Confirm that a clustered program lists the same members as its set. Rollouts and drains wait
for a removed member until its afterLeave hook has succeeded. If no hook removes the member from
the program's list, supctl status shows a warning instead.

Use this command if --accept-unhealthy has skipped an onLeave hook, if an afterLeave hook cannot
succeed, or if a scale-up has cancelled a removal whose onLeave hook had failed. First correct
the list with the program's own tools. supd then runs no further hook for the members that it
has already removed. If the program still lists one of them, the next drain or rollout can end
its quorum.

Exit status: 0 success, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl confirm-members etcd",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			return a.onNamed(setKind, args[0], func(c *client.Client, name string) error {
				res, err := c.ConfirmMembers(cmd.Context(), a.namespace, name, a.writeOptions())
				if err != nil {
					return err
				}
				a.warnings(res)
				a.printf("statefulset/%s %s\n", name, byResult(res, "has its members confirmed", "needs no confirmation"))
				return nil
			})
		}),
	}
}
