package main

import (
	"context"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

func (a *app) nodeCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use:     "node",
		Aliases: []string{"no", "nodes"},
		Short:   "List, drain, label and remove nodes, and upgrade their keepers",
		Example: "  supctl node list\n  supctl node drain node-3 --wait\n  supctl node uncordon node-3",
	})

	var g getFlags
	list := &cobra.Command{
		Use: "list", Aliases: []string{"ls"},
		Short:       "List nodes",
		Long:        "List nodes, in the same format as supctl get nodes.\n\nExit status: 0 success, 2 usage error, 5 daemon unreachable.",
		Example:     "  supctl node list\n  supctl node list -l zone=a -o wide",
		Args:        noArgs,
		Annotations: map[string]string{outputs: getForms},
	}
	list.Flags().BoolVarP(&g.watch, "watch", "w", false, "keep running and print changes")
	list.Flags().StringVarP(&g.selector, "selector", "l", "", "filter by labels, such as zone=a,disk!=slow")
	list.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		return a.get(cmd.Context(), []target{{kind: nodeKind}}, g)
	})

	cmd.AddCommand(a.cordonCommands()...)
	cmd.AddCommand(list,
		a.drainCommand(&waitFlags{}),
		a.nodeLabelCommand(),
		a.nodeConfirmMoveCommand(),
		a.nodeEvictCommand(),
		a.nodeForgetCommand(),
		a.nodeUnforgetCommand(),
		a.upgradeKeeperCommand(),
	)
	return cmd
}

func (a *app) cordonCommands() []*cobra.Command {
	return []*cobra.Command{
		a.cordonCommand("cordon", "Stop assigning new members to a node",
			"Members that are already on the node stay there.", "cordoned", (*client.Client).Cordon),
		a.cordonCommand("uncordon", "Allow new members on a node again",
			"This also cancels a drain. Members that the drain stopped\n"+
				"start again immediately, and members that it had not stopped yet keep running.",
			"uncordoned", (*client.Client).Uncordon),
	}
}

type nodeWrite func(c *client.Client, ctx context.Context, node string, o client.WriteOptions) (client.Written, error)

func (a *app) cordonCommand(verb, short, more, done string, write nodeWrite) *cobra.Command {
	s := selection{bare: []client.Resource{client.Nodes}}
	cmd := &cobra.Command{
		Use:   verb + " NODE...",
		Short: short,
		Long: short + ". " + more + `

Exit status: 0 success, 3 not found, 5 no leader.`,
		Example:     "  supctl " + verb + " node-3\n  supctl node " + verb + " -l zone=a",
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVarP(&s.selector, "selector", "l", "", "select nodes by labels, such as zone=a,disk!=slow")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		return a.onTargets(cmd.Context(), args, s, func(c *client.Client, targets []target) error {
			for _, t := range targets {
				res, err := write(c, cmd.Context(), t.name, a.writeOptions())
				if err != nil {
					return err
				}
				a.printf("%s %s\n", t, byResult(res, done, client.Unchanged))
			}
			return nil
		})
	})
	return cmd
}
