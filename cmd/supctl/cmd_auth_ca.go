package main

import (
	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) authCACommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Print the cluster's CA certificate",
		Long: `Print the certificate of the cluster's certificate authority (CA) in PEM format. Clients such as
curl need it to verify the nodes. Every account can run this command. supctl itself verifies the
node with the account's token, so you do not need a copy of the certificate first.

Exit status: 0 success, 3 the daemon is too old, 4 not authenticated, 5 daemon unreachable.`,
		Example: "  supctl auth ca --addr https://node-1:7950 --token-file ci.token > ca.pem",
		Args:    noArgs,
	}
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		certificate, err := c.CACertificate(cmd.Context())
		if spec.CodeOf(err) == spec.CodeNotFound {
			return spec.Errorf(spec.CodeNotFound, "the daemon is too old to return its CA certificate. "+
				"Upgrade supd, or copy pki/ca.pem from the data directory of a node")
		}
		if err != nil {
			return err
		}
		a.printData(certificate)
		return nil
	})
	return cmd
}
