package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) authCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use:   "auth",
		Short: "Manage API accounts and show your identity",
		Long: `Manage the accounts that can use the API over TCP. An account authenticates with a token or
a certificate, and has one of these roles, in all namespaces or only in some:

  metrics   can read only metrics and scrape targets
  viewer    has read-only access
  operator  can also make changes and run commands in members
  admin     has full access

You do not need an account on a node's Unix socket. There, root and the daemon's user are
admins, and users in the socket's group are operators.`,
		Example: `  supctl auth create ci --role operator --out ci.token
  supctl auth whoami`,
	})
	cmd.AddCommand(a.authCreateCommand(), a.authListCommand(), a.authRevokeCommand(), a.authWhoamiCommand(), a.authCACommand())
	return cmd
}

// authCreate holds the flags of auth create.
type authCreate struct {
	role, expires, out string
	namespaces         []string
	certificate        bool
	ifNotExists        bool
}

func (f authCreate) kind() string {
	if f.certificate {
		return spec.AccountCertificate
	}
	return spec.AccountToken
}

// files returns the files that receive the credentials. There are none if the token goes to standard output.
func (f authCreate) files(account string) []string {
	switch prefix := cmp.Or(f.out, account); {
	case f.certificate:
		return []string{prefix + ".key", prefix + ".pem", prefix + ".ca.pem"}
	case f.out != "":
		return []string{f.out}
	}
	return nil
}

func (a *app) authCreateCommand() *cobra.Command {
	var f authCreate
	cmd := &cobra.Command{
		Use:   "create NAME --role metrics|viewer|operator|admin",
		Short: "Create an account and print its token",
		Long: `Create an account and print its token to standard output. The cluster stores only a hash,
so the token cannot be shown again. Pass it to supctl with SUPCTL_TOKEN or --token-file. The
token also identifies the cluster, so supctl does not need a CA file. Other clients, such as
curl, do need one. To print the CA certificate, run: supctl auth ca

With --certificate, supctl generates a private key locally and the cluster signs a certificate
for it. The key never leaves this host. supctl writes NAME.key, NAME.pem and NAME.ca.pem, for
use with --key, --cert and --ca. To give the files a prefix other than NAME, use --out.

With --if-not-exists, the command also succeeds if the account already exists with the same role,
namespaces and kind of credentials, and has not expired. It then prints no token and changes
neither the account nor the files. With -o json, the "result" field is created or unchanged.

Exit status: 0 success, 2 usage error, 4 refused or the account already exists, 5 no leader.`,
		Example: `  supctl auth create ci --role operator --namespace web --expires 90d --out ci.token
  supctl auth create deploy --role operator --out deploy.token --if-not-exists
  supctl auth create ann --role admin --certificate --out ~/.config/supctl/ann`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes", outputs: "json yaml jsonpath"},
	}
	cmd.Flags().StringVar(&f.role, "role", "", "role of the account: metrics, viewer, operator or admin")
	cmd.Flags().StringArrayVarP(&f.namespaces, "namespace", "n", nil, "limit the account to this namespace (can be repeated, default: all namespaces)")
	cmd.Flags().StringVar(&f.expires, "expires", "", "lifetime of the account, such as 12h or 90d (default: valid until revoked)")
	cmd.Flags().BoolVar(&f.certificate, "certificate", false, "issue a certificate and key instead of a token")
	cmd.Flags().BoolVar(&f.ifNotExists, "if-not-exists", false, "succeed without changing anything if the same account already exists")
	cmd.Flags().StringVar(&f.out, "out", "", "file to write the token to (mode 0600) or, with --certificate, prefix for the file names")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		in := client.AccountRequest{Role: spec.Role(f.role), Namespaces: f.namespaces}
		if f.role == "" {
			return usagef("--role is required: specify metrics, viewer, operator or admin")
		}
		if err := spec.CheckAccount(args[0], in.Role, in.Namespaces, f.kind()); err != nil {
			return usagef("cannot create the account: %v", err)
		}
		d, err := lifetime(f.expires)
		if err != nil {
			return err
		}
		in.ExpiresIn = spec.Duration(d)
		if f.ifNotExists {
			return a.ensureAccount(cmd.Context(), args[0], in, f)
		}
		return a.createAccount(cmd.Context(), args[0], in, f)
	})
	return cmd
}

// lifetime parses a duration such as 12h or 90d. It returns 0 for "".
func lifetime(s string) (time.Duration, error) {
	if s == "" {
		return 0, nil
	}
	d, err := spec.ParseDuration(s)
	if err != nil || d <= 0 {
		return 0, usagef("invalid value %q for --expires: expected a positive duration such as 12h or 90d", s)
	}
	return d.D(), nil
}

func (a *app) createAccount(ctx context.Context, name string, in client.AccountRequest, f authCreate) error {
	files, err := newCredentialFiles(name, f)
	if err != nil {
		return err
	}
	defer files.drop() // unless the credentials were saved
	in.Request = files.request

	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	out, err := c.CreateAccount(ctx, name, in, a.writeOptions())
	if err != nil {
		return err
	}

	err = files.keep(out)
	stdoutOnly := len(files.names) == 0
	if err == nil && stdoutOnly {
		a.warnOfOpenOutput()
		if a.isData() {
			err = a.writeCredentials(out, client.Created)
		} else {
			a.printf("%s\n", out.Token)
			err = a.written()
		}
	}

	switch {
	case err != nil:
		return spec.Errorf(spec.CodeInternal, "account %s was created, but its credentials could not be saved: %v. "+
			"To revoke the account, run: supctl auth revoke %s", name, err, name)
	case stdoutOnly && !a.isData():
		a.notef("account/%s created. Save the token now, because it cannot be shown again", name)
	case stdoutOnly:
	case a.isData():
		return a.writeCredentials(out, client.Created)
	default:
		a.printf("account/%s created\n", name)
		a.notef("wrote %s", strings.Join(files.names, ", "))
	}
	return nil
}

func (a *app) authListCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"},
		Short:       "List accounts",
		Long:        "List all accounts. Tokens are not stored, so they cannot be shown.\n\nExit status: 0 success, 4 refused, 5 daemon unreachable.",
		Example:     "  supctl auth list",
		Args:        noArgs,
		Annotations: map[string]string{outputs: objectForms},
	}

	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		list, err := c.Accounts(cmd.Context())
		if err != nil {
			return err
		}

		if a.output == "name" {
			for _, x := range list.Items {
				a.printf("account/%s\n", x.Metadata.Name)
			}
			return nil
		}
		if a.isData() {
			return a.writeValue(list)
		}
		a.printf("%s", accountGrid(list.Items, a.now()))
		return nil
	})
	return cmd
}

func accountGrid(items []spec.Account, now time.Time) grid {
	g := grid{head: []string{"NAME", "ROLE", "NAMESPACES", "KIND", "EXPIRES", "CREATED BY", "AGE"}}
	for _, x := range items {
		expires := "never"
		switch {
		case x.Status.Expired:
			expires = "expired"
		case x.Spec.Expires != nil:
			expires = x.Spec.Expires.UTC().Format(time.RFC3339)
		}
		g.rows = append(g.rows, []string{
			x.Metadata.Name, string(x.Spec.Role), namespacesWord(x.Spec.Namespaces), x.Spec.Kind,
			expires, dash(x.Status.CreatedBy), age(x.Metadata.CreatedAt, now),
		})
	}
	return g
}

func namespacesWord(list []string) string {
	if len(list) == 0 {
		return "all"
	}
	return strings.Join(slices.Sorted(slices.Values(list)), ",")
}

func (a *app) authRevokeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "revoke NAME",
		Short: "Revoke an account's token or certificate",
		Long: `Delete an account. Every node immediately rejects its token or certificate, and closes its open
log streams, watches and exec sessions.

Exit status: 0 success, 3 not found, 4 refused, 5 no leader.`,
		Example:     "  supctl auth revoke ci --reason 'token leaked'",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		if err := c.RevokeAccount(cmd.Context(), args[0], a.writeOptions()); err != nil {
			return err
		}
		a.printf("account/%s revoked\n", args[0])
		return nil
	})
	return cmd
}

func (a *app) authWhoamiCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "whoami",
		Short: "Show your identity and permissions",
		Long: "Show the identity, role and namespaces that the daemon associates with you.\n\n" +
			"Exit status: 0 success, 4 not authenticated, 5 daemon unreachable.",
		Example:     "  supctl auth whoami\n  supctl auth whoami --addr https://node-1:7950 --token-file ci.token",
		Args:        noArgs,
		Annotations: map[string]string{outputs: "json yaml jsonpath"},
	}

	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		who, err := c.Whoami(cmd.Context())
		if err != nil {
			return err
		}
		if a.isData() {
			return a.writeValue(who)
		}

		d := &describer{app: a}
		d.field("Who", "%s", who.Who)
		d.field("Role", "%s", who.Role)
		d.field("Namespaces", "%s", namespacesWord(who.Namespaces))
		if who.Expires != nil {
			d.field("Expires", "%s", who.Expires.UTC().Format(time.RFC3339))
		}
		d.field("Node", "%s", who.Node)
		return nil
	})
	return cmd
}
