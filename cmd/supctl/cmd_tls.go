package main

import (
	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

func (a *app) tlsCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use:   "tls",
		Short: "Get the certificate that clients need to verify members",
		Long: `A set with a tls block gets its members' certificates from the certificate authority (CA) of its
namespace. supd renews them automatically. To see when they expire, run supctl describe sts SET.`,
		Example: "  supctl tls ca > ca.crt",
	})
	cmd.AddCommand(a.tlsCACommand())
	return cmd
}

func (a *app) tlsCACommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Print the CA certificate of a namespace",
		Long: `Print the certificate of the namespace's certificate authority (CA) in PEM format. Database
clients need it to verify the members of a set with a tls block. For the CA that verifies supd's
own API, use supctl auth ca.

Exit status: 0 success, 3 the namespace has no CA yet, 4 not allowed, 5 no leader.`,
		Example: "  supctl tls ca -n shop > ca.crt",
		Args:    noArgs,
	}
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		certificate, err := c.NamespaceCA(cmd.Context(), a.namespace)
		if err != nil {
			return tooOldTo("issue certificates for members", err)
		}
		a.printData(certificate)
		return nil
	})
	return cmd
}
