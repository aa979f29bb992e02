package main

import (
	"context"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/pki"
	"supd/supervisor/spec"
	"supd/supervisor/sys/filetext"
)

// rotationHelp is appended to the help of both commands that rotate the CA.
const rotationHelp = `

Every node gets a new private key, certificate and gossip key. Members keep running, and accounts
keep working. All join tokens are revoked. Clients other than supctl need the new pki/ca.pem.

Every node must take part, so bring any unreachable node back online, or evict or forget it. If
you interrupt this command, the rotation continues. Run the command again to wait for the
rotation to complete.

Exit status: 0 success, 2 usage error, 4 refused, 5 no leader, 6 timed out.`

// rotationPoll is how often supctl polls the leader for the progress of a rotation.
const rotationPoll = 250 * time.Millisecond

func (a *app) rotateCACommand() *cobra.Command {
	return a.rotationCommand(&cobra.Command{
		Use:   "rotate-ca",
		Short: "Rotate the cluster's CA without downtime",
		Long: `Replace the cluster's certificate authority (CA) with a new, randomly generated one. After the
rotation, the cluster rejects all bootstrap secrets and all earlier copies of node credentials.
New nodes must join with a token.`,
		Example: "  supctl cluster rotate-ca",
		Args:    noArgs,
	})
}

func (a *app) rotateSecretCommand() *cobra.Command {
	return a.rotationCommand(&cobra.Command{
		Use:   "rotate-secret FILE",
		Short: "Rotate the bootstrap secret and the CA derived from it",
		Long: `Replace the cluster's bootstrap secret with the one in FILE, which you can generate with
supd secret. The CA is derived from the secret, so this also rotates the CA, as rotate-ca does.
Only hosts that will join with the secret need a copy of the file.`,
		Example: "  supctl cluster rotate-secret /etc/supd/secret.new",
		Args:    cobra.ExactArgs(1),
	})
}

// rotationCommand completes a command that rotates the CA. Its argument, if any, is the file with the new secret.
func (a *app) rotationCommand(cmd *cobra.Command) *cobra.Command {
	cmd.Long += rotationHelp
	cmd.Annotations = map[string]string{writes: "yes", outputs: "json yaml jsonpath"}
	var timeout time.Duration
	cmd.Flags().Var(durationValue(&timeout, 5*time.Minute), "timeout", "maximum time to wait for all nodes")

	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return a.rotate(cmd.Context(), "", timeout)
		}
		secret, err := filetext.Read(args[0])
		if err != nil {
			return usagef("cannot read the new secret: %v", err)
		}
		if _, err := pki.SeedFrom(string(secret)); err != nil {
			return usagef("%s: %v", args[0], err)
		}
		if !utf8.Valid(secret) { // JSON encoding would corrupt it
			return usagef("the secret in %s is not valid UTF-8 text. To generate a secret, run: supd secret", args[0])
		}
		return a.rotate(cmd.Context(), string(secret), timeout)
	})
	return cmd
}

func (a *app) rotate(ctx context.Context, secret string, timeout time.Duration) error {
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()

	old, err := c.CA(ctx)
	if err != nil {
		return err
	}
	now, err := a.awaitRotation(ctx, c, client.RotateCARequest{From: old.Pin, Secret: secret}, timeout)

	switch {
	case err != nil:
		return err
	case a.isData():
		return a.writeValue(now)
	case now.Pin == old.Pin:
		a.printf("ca/%s unchanged\n", now.Pin)
	default:
		a.printf("ca/%s replaces ca/%s\n", now.Pin, old.Pin)
		a.notef("Clients other than supctl, such as Prometheus, need the new CA certificate. Copy pki/ca.pem from a node's data directory.")
	}
	return nil
}

// awaitRotation repeats the request until the rotation is complete, and reports its progress.
func (a *app) awaitRotation(ctx context.Context, c *client.Client, in client.RotateCARequest, timeout time.Duration) (client.CAStatus, error) {
	deadline := time.After(timeout)
	for last := ""; ; {
		st, err := c.RotateCA(ctx, in, a.writeOptions())
		if err != nil || st.Phase == "" {
			return st, err
		}

		if progress := strings.Join(append([]string{st.Phase}, st.Waits...), "\n"); progress != last {
			last = progress
			a.notef("phase %s", st.Phase)
			for _, wait := range st.Waits {
				a.notef("  waiting for %s", wait)
			}
		}

		select {
		case <-time.After(rotationPoll):
		case <-ctx.Done():
			return st, ctx.Err()
		case <-deadline:
			return st, spec.Errorf(spec.CodeTimeout, "the CA rotation did not complete within %s, and the old CA is still valid. The cluster keeps retrying. "+
				"Bring the pending nodes back online, or evict or forget them. Then run this command again", timeout)
		}
	}
}
