package main

import (
	"github.com/spf13/cobra"

	"supd/supervisor/sys/build"
)

func (a *app) versionCommand() *cobra.Command {
	var clientOnly bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Show the versions of supctl and the daemon",
		Long: `Show the version and commit of supctl, and of the daemon if it is reachable.

Exit status: 0 success.`,
		Example: "  supctl version\n  supctl version --client",
		Args:    noArgs,
	}
	cmd.Flags().BoolVar(&clientOnly, "client", false, "show only the version of supctl")
	cmd.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		a.printf("supctl %s\n", build.Words())
		if clientOnly {
			return nil
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		v, err := c.ServerVersion(cmd.Context())
		if err != nil {
			a.notef("supd: %s", err.Error())
			return nil
		}
		text := v.Version
		if v.Commit != "" { // older daemons do not report it
			text += " (commit " + v.Commit + ")"
		}
		a.printf("supd   %s on node %s\n", text, v.Node)
		return nil
	})
	return cmd
}
