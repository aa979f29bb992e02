package main

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

func (a *app) secretCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use: "secret", Aliases: []string{"secrets"},
		Short: "Manage the secrets that the cluster stores",
		Long: `A secret is a group of named values, such as passwords and certificates, in a namespace. The
cluster stores the values encrypted, and gives them only to the nodes whose members use them.
No command shows a stored value. A definition refers to a value with from_secret = "NAME/KEY".`,
		Example: "  supctl secret create db --generate password\n  supctl secret list",
	})
	cmd.AddCommand(a.secretCreateCommand("create"), a.secretListCommand(), a.secretUpdateCommand(), a.secretDeleteCommand())
	return cmd
}

// createCommand provides kubectl's form of secret create.
func (a *app) createCommand() *cobra.Command {
	generic := a.secretCreateCommand("generic")
	generic.Example = "  supctl create secret generic db --from-literal user=app --from-file password=./password.txt"
	secret := group(&cobra.Command{Use: "secret", Short: "Create a secret", Example: generic.Example})
	secret.AddCommand(generic, a.registrySecretCommand())
	cmd := &cobra.Command{
		Use:     "create",
		Short:   "Create a secret, with the syntax of kubectl",
		Long:    "Create a secret, as supctl secret create does. To create any other object, use supctl apply.",
		Example: generic.Example,
		Args:    cobra.ArbitraryArgs,
		RunE: func(*cobra.Command, []string) error {
			return usagef("create supports only \"secret generic\" and \"secret docker-registry\". " +
				"To create or update objects from a definition, run: supctl apply -f FILE")
		},
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // such as the -f of kubectl create
	}
	cmd.AddCommand(secret)
	return cmd
}

func (a *app) secretCreateCommand(verb string) *cobra.Command {
	var from secretFlags
	cmd := &cobra.Command{
		Use:   verb + " NAME",
		Short: "Create a secret from literals, files or random values",
		Long: `Create a secret in the namespace. You can repeat and combine the flags that provide values.
Your shell's history and process listings can show a value that you pass with --from-literal,
so prefer --from-file or --generate.

Exit status: 0 success, 2 usage error, 4 the secret exists or the request was refused, 5 no leader.`,
		Example: `  supctl secret create db --from-literal user=app --generate password
  supctl secret create tls --from-file cert.pem --from-file key.pem=./private/key.pem`,
		Args:        oneSecretName,
		Annotations: map[string]string{writes: "yes"},
	}
	from.add(cmd)
	a.confirmFlag(cmd)
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		data, err := a.secretData(from)
		if err != nil {
			return err
		}
		if len(data) == 0 {
			return usagef("at least one key is required: specify --from-literal, --from-file, --from-env-file or --generate")
		}
		return a.createSecret(cmd.Context(), args[0], data)
	})
	return cmd
}

func (a *app) createSecret(ctx context.Context, arg string, data map[string][]byte) error {
	return a.changeSecret(ctx, arg, func(c *client.Client, name string) (client.Written, error) {
		_, res, err := c.CreateSecret(ctx, &spec.Secret{Metadata: spec.Meta{Namespace: a.namespace, Name: name}, Data: data}, a.writeOptions())
		if e, ok := errors.AsType[*spec.Error](err); ok && e.Code == spec.CodeConflict {
			e.Message += ". To change its values, use supctl secret update"
		}
		return res, err
	})
}

func (a *app) secretUpdateCommand() *cobra.Command {
	var from secretFlags
	var change client.SecretChange
	cmd := &cobra.Command{
		Use:   "update NAME",
		Short: "Set or remove keys of a secret",
		Long: `Set or remove keys of a secret. Its other keys are not changed. The previous values are not kept.

No members are restarted. supctl status lists the members that are running with an old value,
and supctl restart gives them the new one. A key that a set requires cannot be removed, and
the passphrase of an archive that has backups cannot be changed.

A database keeps its passwords in its data. To change one, change it in the database first, and
then store the same value in the secret.

Exit status: 0 success, 2 usage error, 3 not found, 4 refused or conflict, 5 no leader.`,
		Example:     "  supctl secret update db --from-file password\n  supctl secret update tls --from-file cert.pem --remove old.pem",
		Args:        oneSecretName,
		Annotations: map[string]string{writes: "yes", versioned: "yes"},
	}
	from.add(cmd)
	a.confirmFlag(cmd)
	cmd.Flags().StringArrayVar(&change.Remove, "remove", nil, "key to remove")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) (err error) {
		if change.Set, err = a.secretData(from); err != nil {
			return err
		}
		if len(change.Set)+len(change.Remove) == 0 {
			return usagef("at least one change is required: specify --from-literal, --from-file, --from-env-file, --generate or --remove")
		}
		for _, key := range change.Remove {
			if _, set := change.Set[key]; set {
				return usagef("key %s cannot be both set and removed", key)
			}
		}
		return a.changeSecret(cmd.Context(), args[0], func(c *client.Client, name string) (client.Written, error) {
			_, res, err := c.UpdateSecret(cmd.Context(), a.namespace, name, change, a.writeOptions())
			return res, err
		})
	})
	return cmd
}

// oneSecretName validates the arguments without quoting them, because an extra one may be a value.
func oneSecretName(_ *cobra.Command, args []string) error {
	if len(args) != 1 || strings.Contains(args[0], "=") {
		return usagef("expected only the name of the secret. To specify a value, use --from-literal KEY=VALUE, --from-file or --generate")
	}
	return nil
}

// changeSecret runs a write on the secret that arg names, and prints the result.
func (a *app) changeSecret(ctx context.Context, arg string, write func(c *client.Client, name string) (client.Written, error)) error {
	return a.onNamed(secretKind, arg, func(c *client.Client, name string) error {
		if err := a.needSecretStore(ctx, c, a.namespace); err != nil {
			return err
		}
		res, err := write(c, name)
		if err != nil {
			return err
		}
		a.warnings(res)
		a.printf("secret/%s %s\n", name, res.Result)
		return nil
	})
}

// needSecretStore fails if the cluster has a node that is too old for secrets.
func (a *app) needSecretStore(ctx context.Context, c *client.Client, ns string) error {
	stores, err := c.StoresSecrets(ctx, ns)
	if err != nil || stores {
		return err
	}
	return noSecretStore()
}

func noSecretStore() error {
	e := spec.Errorf(spec.CodeRefused, "cannot store secrets or use fromSecret or inArgs, "+
		"because a node runs a version of supd that does not support them. Upgrade all nodes first. "+
		"To see their versions, run: supctl get nodes")
	e.Reason = spec.ReasonNodeTooOld
	return e
}

func (a *app) secretListCommand() *cobra.Command {
	var g getFlags
	cmd := &cobra.Command{
		Use: "list", Aliases: []string{"ls"},
		Short: "List secrets, without their values",
		Long: "List secrets with their keys and the sets that use them, in the same format as supctl get secrets.\n\n" +
			"Exit status: 0 success, 2 usage error, 5 daemon unreachable.",
		Example:     "  supctl secret list\n  supctl secret list -A",
		Args:        noArgs,
		Annotations: map[string]string{outputs: getForms},
	}
	g.add(cmd)
	cmd.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		return a.get(cmd.Context(), []target{{kind: secretKind}}, g)
	})
	return cmd
}

func (a *app) secretDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a secret that no set uses",
		Long: `Delete a secret. This is refused while a set uses the secret, and if it has the passphrase of an
archive that has backups. supctl undelete cannot restore a secret, but restoring a snapshot of
the cluster can.

Exit status: 0 success, 3 not found, 4 in use, 5 no leader.`,
		Example:     "  supctl secret delete db",
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes", versioned: "yes"},
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			return a.onNamed(secretKind, args[0], func(c *client.Client, name string) error {
				_, err := a.delete(cmd.Context(), c, secretKind, name, waitFlags{})
				return err
			})
		}),
	}
	a.confirmFlag(cmd)
	return cmd
}

func (d *describer) secret(ctx context.Context, name string) error {
	s, _, err := client.Get[spec.Secret](ctx, d.client, client.Secrets, d.app.namespace, name, client.ReadOptions{})
	if err != nil {
		return err
	}
	d.meta(s.Metadata)
	d.field("Used by", "%s", secretUsers(s))
	d.section("Keys", grid{head: []string{"KEY", "VERSION"}, rows: xslices.Map(s.Spec.Keys, func(k spec.SecretKey) []string {
		return []string{k.Name, strconv.FormatUint(k.Version, 10)}
	})})
	return d.events(ctx, "secret/"+name)
}

func secretUsers(s *spec.Secret) string {
	if s.Status == nil {
		return dash("")
	}
	return dash(strings.Join(s.Status.UsedBy, ","))
}
