package main

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"supd/configs/contexts"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) configCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use:   "config",
		Short: "Manage contexts, which name the clusters that you work with",
		Long: `A context stores the address of a cluster, the paths of your credentials and a default
namespace under a name. These commands change only a local file, and do not contact a cluster.

supctl uses the first of these that is set:

  1. --context
  2. --addr
  3. SUPCTL_CONTEXT or SUPCTL_ADDR (setting both is an error)
  4. the current context, which you select with supctl config use-context
  5. the local socket

Flags such as -n and --token-file override the values of a context. Credentials in environment
variables override them too, unless you select the context with --context.

The contexts are stored in $SUPCTL_CONFIG or, by default, in supctl/config.yaml under
$XDG_CONFIG_HOME or ~/.config.`,
		Example: `  supctl config set-context prod --addr https://10.0.0.5 --token-file prod.token -n shop
  supctl config use-context prod
  supctl --context staging get sts`,
	})
	cmd.AddCommand(a.setContextCommand(), a.useContextCommand(), a.currentContextCommand(), a.getContextsCommand(),
		a.renameContextCommand(), a.deleteContextCommand(), a.configUnsetCommand(), a.configViewCommand())
	return cmd
}

func (a *app) updateConfig(ctx context.Context, change func(*contexts.Config) error) error {
	return contexts.Update(ctx, a.configPath(), change)
}

// updateContext is updateConfig for a change of a context that must exist.
func (a *app) updateContext(ctx context.Context, name string, change func(*contexts.Config) error) error {
	return a.updateConfig(ctx, func(config *contexts.Config) error {
		if _, ok := config.Contexts[name]; !ok {
			return noContext(spec.CodeNotFound, name, config)
		}
		return change(config)
	})
}

func (a *app) setContextCommand() *cobra.Command {
	var current bool
	cmd := &cobra.Command{
		Use:   "set-context NAME | --current",
		Short: "Create or change a context",
		Long: `Save the values of --addr, --namespace, --token-file, --ca, --cert and --key in a context.
Values that you do not specify stay as they are, and an empty value removes the setting. A token
replaces a certificate, and a certificate replaces a token.

The context stores the paths of the credential files, so keep those files in place. A context
without an address uses the local socket.

Exit status: 0 success, 2 usage error.`,
		Example: `  supctl config set-context prod --addr https://10.0.0.5,https://10.0.0.6 --token-file prod.token
  supctl config set-context lab --addr https://lab-1 --ca ann.ca.pem --cert ann.pem --key ann.key
  supctl config set-context --current --namespace shop`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: a.completeContextArgument,
	}
	cmd.Flags().BoolVar(&current, "current", false, "change the context that is in use")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if current == (len(args) > 0) {
			return usagef("specify either the name of a context or --current")
		}
		name, result := strings.Join(args, ""), ""
		err := a.updateConfig(cmd.Context(), func(config *contexts.Config) (err error) {
			if current {
				if name, err = a.currentContext(); err != nil {
					return err
				}
			}

			old, exists := config.Contexts[name]
			if err := contexts.CheckName(name); err != nil && !exists {
				return usagef("%v", err)
			}
			config.Contexts[name], err = a.changedContext(old, cmd.Flags().Changed)
			switch {
			case !exists:
				result = client.Created
			case old == config.Contexts[name]:
				result = client.Unchanged
			default:
				result = client.Configured
			}
			return err
		})
		if err == nil {
			a.printf("context/%s %s\n", name, result)
		}
		return err
	})
	return cmd
}

// changedContext returns c with the values of the global flags that were given.
func (a *app) changedContext(c contexts.Context, given func(flag string) bool) (contexts.Context, error) {
	if given("addr") {
		c.Addr = a.flags.Addr
	}
	if given("namespace") {
		c.Namespace = a.namespace
	}

	// A context has one identity, so a token replaces a certificate, and the reverse.
	if a.flags.TokenFile != "" {
		c.Cert, c.Key = "", ""
	} else if a.flags.Cert != "" {
		c.TokenFile = ""
	}

	for _, f := range []struct {
		flag, path string
		field      *string
	}{
		{"token-file", a.flags.TokenFile, &c.TokenFile}, {"ca", a.flags.CA, &c.CA}, {"cert", a.flags.Cert, &c.Cert}, {"key", a.flags.Key, &c.Key},
	} {
		var err error
		if given(f.flag) {
			if *f.field, err = credentialPath(f.flag, f.path); err != nil {
				return c, err
			}
		}
	}
	return c, checkContext(c)
}

// credentialPath returns the path to store for a flag. Its errors omit the value, which may be a token given by mistake.
func credentialPath(flag, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return "", usagef("invalid value for --%s: expected the path of an existing regular file", flag)
	}
	return filepath.Abs(path)
}

// checkContext rejects a context that could not connect.
func checkContext(c contexts.Context) error {
	if err := spec.CheckLabel(cmp.Or(c.Namespace, spec.DefaultNS)); err != nil {
		return usagef("invalid namespace: %v", err)
	}
	for _, addr := range splitAddresses(cmp.Or(c.Addr, defaultAddr)) {
		if err := requireTLS(addr); err != nil {
			return err
		}
		if _, err := client.New(addr, client.Options{}); err != nil { // it connects on first use
			return err
		}
	}

	switch {
	case c.TokenFile != "" && c.Cert != "":
		return errTwoIdentities()
	case (c.Cert == "") != (c.Key == ""):
		return errHalfCertificate()
	case c.Addr == "" && cmp.Or(c.TokenFile, c.Cert, c.CA) != "":
		return usagef("a context with credentials requires an address: specify --addr https://HOST")
	}
	return nil
}

func (a *app) useContextCommand() *cobra.Command {
	return &cobra.Command{
		Use: "use-context NAME", Aliases: []string{"use"},
		Short: "Select the context that commands use by default",
		Long: `Make a context the current one. This affects all your terminals. To select a context for one
terminal only, set SUPCTL_CONTEXT instead.

Exit status: 0 success, 3 not found.`,
		Example:           "  supctl config use-context prod",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.completeContextArgument,
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			err := a.updateContext(cmd.Context(), args[0], func(config *contexts.Config) error {
				config.Current = args[0]
				return nil
			})
			if err != nil {
				return err
			}
			a.printf("switched to context %s\n", args[0])
			for _, name := range []string{"SUPCTL_ADDR", "SUPCTL_CONTEXT", "SUPCTL_TOKEN", "SUPCTL_TOKEN_FILE", "SUPCTL_CERT"} {
				if a.env(name) != "" {
					a.warnOnce(name + " is set and takes precedence over the current context. To remove it, run: unset " + name)
				}
			}
			return nil
		}),
	}
}

// currentContext returns the context that a command would use if it had no --addr.
func (a *app) currentContext() (string, error) {
	name, err := (&app{getenv: a.getenv, context: a.context}).contextInUse()
	switch {
	case name != "" || err != nil:
		return name, err
	case a.env("SUPCTL_ADDR") != "":
		return "", spec.Errorf(spec.CodeNotFound, "no context is in use, because SUPCTL_ADDR is set")
	}
	return "", spec.Errorf(spec.CodeNotFound, "no context is in use. To select one, run: supctl config use-context NAME")
}

func (a *app) currentContextCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "current-context",
		Short:   "Print the name of the context that is in use",
		Long:    "Print the name of the context that commands use in this environment.\n\nExit status: 0 success, 3 no context is in use.",
		Example: "  supctl config current-context",
		Args:    noArgs,
		RunE: a.do(func(*cobra.Command, []string) error {
			name, err := a.currentContext()
			if err == nil {
				a.printf("%s\n", name)
			}
			return err
		}),
	}
}

func (a *app) getContextsCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "get-contexts [NAME...]",
		Short:             "List contexts",
		Long:              "List all contexts, or the named ones. An asterisk marks the context that is in use.\n\nExit status: 0 success, 3 not found.",
		Example:           "  supctl config get-contexts\n  supctl config get-contexts -o name",
		Annotations:       map[string]string{outputs: "name"},
		ValidArgsFunction: a.completeContext,
		RunE: a.do(func(_ *cobra.Command, names []string) error {
			config, err := a.loadConfig()
			if err != nil {
				return err
			}
			if len(names) == 0 {
				names = config.Names()
			}
			inUse, err := a.contextInUse()
			if err != nil {
				a.warnOnce(err.Error())
			}

			g := grid{head: []string{"CURRENT", "NAME", "ADDRESS", "NAMESPACE", "CREDENTIALS"}}
			for _, name := range names {
				c, ok := config.Contexts[name]
				if !ok {
					return noContext(spec.CodeNotFound, name, config)
				}
				mark := ""
				if name == inUse {
					mark = "*"
				}
				g.rows = append(g.rows, []string{mark, name, cmp.Or(c.Addr, defaultAddr), dash(c.Namespace), dash(cmp.Or(c.TokenFile, c.Cert))})
			}

			switch {
			case len(names) == 0:
				a.notef("no contexts are defined. To create one, run: supctl config set-context NAME --addr https://HOST --token-file FILE")
			case a.output == "name":
				a.printf("%s\n", printableLines(strings.Join(names, "\n")))
			default:
				a.printf("%s", g)
			}
			return nil
		}),
	}
}

func (a *app) renameContextCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "rename-context NAME NEW_NAME",
		Short: "Rename a context",
		Long: "Rename a context. If it is the current context, it stays selected.\n\n" +
			"Exit status: 0 success, 2 usage error, 3 not found, 4 the new name is in use.",
		Example:           "  supctl config rename-context prod prod-eu",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: a.completeContextArgument,
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			from, to := args[0], args[1]
			if err := contexts.CheckName(to); err != nil {
				return usagef("%v", err)
			}

			err := a.updateContext(cmd.Context(), from, func(config *contexts.Config) error {
				if _, exists := config.Contexts[to]; exists {
					return spec.Errorf(spec.CodeConflict, "cannot rename context %s: context %s already exists", from, to)
				}
				config.Contexts[to] = config.Contexts[from]
				delete(config.Contexts, from)
				if config.Current == from {
					config.Current = to
				}
				return nil
			})
			if err == nil {
				a.printf("context/%s renamed to %s\n", from, to)
			}
			return err
		}),
	}
}

func (a *app) deleteContextCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "delete-context NAME",
		Short:             "Delete a context",
		Long:              "Delete a context. Its account and its credential files are kept.\n\nExit status: 0 success, 3 not found.",
		Example:           "  supctl config delete-context staging",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: a.completeContextArgument,
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			wasCurrent := false
			err := a.updateContext(cmd.Context(), args[0], func(config *contexts.Config) error {
				delete(config.Contexts, args[0])
				wasCurrent = config.Current == args[0]
				if wasCurrent {
					config.Current = ""
				}
				return nil
			})
			if err != nil {
				return err
			}
			a.printf("context/%s deleted\n", args[0])
			if wasCurrent {
				a.warnOnce("the current context was deleted, so commands now use the local socket. " +
					"To select another context, run: supctl config use-context NAME")
			}
			return nil
		}),
	}
}

func (a *app) configUnsetCommand() *cobra.Command {
	const property = "current-context"
	return &cobra.Command{
		Use:   "unset " + property,
		Short: "Stop using a context by default",
		Long: "Clear the current context, so that commands use the local socket by default. No context is deleted.\n\n" +
			"Exit status: 0 success, 2 usage error.",
		Example:   "  supctl config unset " + property,
		Args:      cobra.ExactArgs(1),
		ValidArgs: []string{property},
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			if args[0] != property {
				return usagef("cannot unset %q: only %s can be unset. "+
					`To remove a setting from a context, specify an empty value, as in: supctl config set-context NAME --namespace ""`,
					args[0], property)
			}
			err := a.updateConfig(cmd.Context(), func(config *contexts.Config) error {
				config.Current = ""
				return nil
			})
			if err == nil {
				a.printf("%s unset\n", property)
			}
			return err
		}),
	}
}

func (a *app) configViewCommand() *cobra.Command {
	return &cobra.Command{
		Use:         "view",
		Short:       "Print the configuration file",
		Long:        "Print all contexts as YAML. The output contains no tokens or keys, only their paths.\n\nExit status: 0 success, 2 invalid file.",
		Example:     "  supctl config view\n  supctl config view -o 'jsonpath={.contexts.prod.addr}'",
		Args:        noArgs,
		Annotations: map[string]string{outputs: "json yaml jsonpath"},
		RunE: a.do(func(*cobra.Command, []string) error {
			config, err := a.loadConfig()
			if err != nil {
				return err
			}
			a.output = cmp.Or(a.output, "yaml")
			return a.writeValue(config)
		}),
	}
}

// completeContext offers the names of the contexts.
func (a *app) completeContext(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
	config, err := a.loadConfig()
	if err != nil {
		return offer(nil, typed)
	}
	return offer(config.Names(), typed)
}

// completeContextArgument is completeContext for the first argument only.
func (a *app) completeContextArgument(cmd *cobra.Command, before []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(before) > 0 {
		return offer(nil, typed)
	}
	return a.completeContext(cmd, before, typed)
}
