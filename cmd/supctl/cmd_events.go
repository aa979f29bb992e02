package main

import (
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) eventsCommand() *cobra.Command {
	var g getFlags
	cmd := &cobra.Command{
		Use:   "events",
		Short: "List events, oldest first",
		Long: `List the events that the cluster has recorded, oldest first. Node and cluster events do not
belong to a namespace and are always included.

Exit status: 0 success, 2 usage error, 4 refused or access revoked while watching, 5 daemon
unreachable.`,
		Example:     "  supctl events\n  supctl events -w --for member/web-0",
		Args:        noArgs,
		Annotations: map[string]string{outputs: getForms},
	}
	cmd.Flags().BoolVarP(&g.watch, "watch", "w", false, "keep running and print new events")
	cmd.Flags().BoolVarP(&g.all, "all-namespaces", "A", false, "list events in all namespaces")
	cmd.Flags().StringVar(&g.about, "for", "", "list only the events of this object, given as KIND/NAME")
	cmd.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		if g.about != "" {
			if !strings.Contains(g.about, "/") {
				return usagef("invalid value %q for --for: expected KIND/NAME", g.about)
			}
			k, name, err := parseTarget([]string{g.about})
			if err != nil {
				return err
			}
			g.about = k.word + "/" + name
		}
		return a.get(cmd.Context(), []target{{kind: eventKind}}, g)
	})
	return cmd
}
