package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"supd/configs/monitoring"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
)

// prometheusUser is the user as which the distributions' packages run Prometheus.
const prometheusUser = "prometheus"

// prometheusSetup holds the argument and the flags of cluster prometheus.
type prometheusSetup struct {
	dir     string
	account string
	config  string
}

func (a *app) prometheusCommand() *cobra.Command {
	var setup prometheusSetup
	cmd := &cobra.Command{
		Use:   "prometheus DIR",
		Short: "Write the files with which Prometheus monitors the cluster",
		Long: `Write the files with which Prometheus scrapes the nodes and raises alerts into a directory:

  supd-nodes.json  the addresses of the nodes
  supd-ca.pem      the cluster's CA certificate
  supd-alerts.yml  the alerting rules
  supd.token       the token of a new account with the role metrics

With --write-config, supctl also writes a complete configuration that uses these files and an
Alertmanager on the same host. It replaces any file of that name.

Repeat the command after you add or remove a node, rotate the CA, or upgrade supd. It replaces the
first three files, and keeps the token. Prometheus notices a new list of nodes automatically, but
must be reloaded for the other changes.

If you run the command as root, the user prometheus becomes the owner of a new token.

Exit status: 0 success, 2 usage error, 4 refused, 5 no leader.`,
		Example: `  supctl cluster prometheus /etc/prometheus --write-config prometheus.yml
  supctl cluster prometheus /etc/prometheus`,
		Args:        cobra.ExactArgs(1),
		Annotations: map[string]string{writes: "yes"},
	}
	cmd.Flags().StringVar(&setup.account, "account", "prometheus", "name of the account that Prometheus uses")
	cmd.Flags().StringVar(&setup.config, "write-config", "", "name of a file in DIR to create or replace with a complete configuration")

	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, args []string) error {
		setup.dir = args[0]
		if err := setup.check(); err != nil {
			return err
		}

		files, err := setup.render(cmd.Context(), c)
		if err != nil {
			return err
		}
		if err := a.ensurePrometheusToken(cmd.Context(), setup); err != nil {
			return err
		}

		for _, f := range files {
			path := filepath.Join(setup.dir, f.name)
			if err := durable.WriteFile(path, []byte(f.content), 0o644); err != nil {
				return spec.Errorf(spec.CodeInternal, "%v", err)
			}
			a.notef("wrote %s", path)
		}
		return nil
	})
	return cmd
}

func (s prometheusSetup) check() error {
	if info, err := os.Stat(s.dir); err != nil || !info.IsDir() {
		return usagef("%s is not a directory. Install Prometheus first, and specify the directory of its configuration", s.dir)
	}
	if s.config != "" && s.config != filepath.Base(s.config) {
		return usagef("invalid value %q for --write-config: expected a file name without a directory, such as prometheus.yml", s.config)
	}
	if err := spec.CheckAccount(s.account, spec.RoleMetrics, nil, spec.AccountToken); err != nil {
		return usagef("invalid value for --account: %v", err)
	}
	return nil
}

type prometheusFile struct{ name, content string }

// render returns all files but the token. The configuration comes last, because it refers to the others.
func (s prometheusSetup) render(ctx context.Context, c *client.Client) ([]prometheusFile, error) {
	apis, err := nodeAPIs(ctx, c)
	if err != nil {
		return nil, err
	}
	nodes, err := monitoring.Nodes(apis)
	if err != nil {
		return nil, err
	}
	ca, err := c.CACertificate(ctx)
	if err != nil {
		return nil, err
	}

	files := []prometheusFile{{monitoring.NodesFile, nodes}, {monitoring.CAFile, string(ca)}, {monitoring.AlertsFile, monitoring.Alerts}}
	if s.config != "" {
		files = append(files, prometheusFile{s.config, monitoring.Config(apis[0])})
	}
	return files, nil
}

// nodeAPIs returns the API addresses of the nodes. The first is that of the node that answers, which usually shares its
// host with Prometheus. Evicted nodes are left out, because they must not receive the token.
func nodeAPIs(ctx context.Context, c *client.Client) ([]string, error) {
	who, err := c.Whoami(ctx)
	if err != nil {
		return nil, err
	}
	nodes, _, err := client.List[spec.Node](ctx, c, client.Nodes, client.ReadOptions{})
	if err != nil {
		return nil, err
	}

	var apis []string
	for _, n := range nodes {
		switch {
		case n.Status.API == "" || n.Status.EvictedAt != nil:
		case n.Metadata.Name == who.Node:
			apis = append([]string{n.Status.API}, apis...)
		default:
			apis = append(apis, n.Status.API)
		}
	}
	if len(apis) == 0 {
		return nil, spec.Errorf(spec.CodeRefused, "node %s does not report the API addresses of the nodes. Upgrade supd there", who.Node)
	}
	return apis, nil
}

// ensurePrometheusToken creates the account and its token file, unless both exist.
func (a *app) ensurePrometheusToken(ctx context.Context, s prometheusSetup) error {
	path := filepath.Join(s.dir, monitoring.TokenFile)
	request := client.AccountRequest{Role: spec.RoleMetrics}

	if _, err := os.Lstat(path); err == nil {
		err := a.ensureAccount(ctx, s.account, request, authCreate{out: path})
		if e, ok := errors.AsType[*spec.Error](err); ok && e.Reason == reasonFileExists {
			return spec.Errorf(spec.CodeConflict, "%s exists, but the cluster has no account %s. "+
				"If the token belongs to another account, specify that with --account. Otherwise remove the file and repeat the command", path, s.account)
		}
		return err
	}

	if err := a.createAccount(ctx, s.account, request, authCreate{out: path}); err != nil {
		return err
	}
	if err := giveToPrometheus(path); err != nil {
		a.notef("warning: Prometheus may be unable to read the token: %v. Make its user the owner of %s", err, path)
	}
	return nil
}

func giveToPrometheus(path string) error {
	account, err := user.Lookup(prometheusUser)
	if err != nil {
		return fmt.Errorf("cannot find the user %s", prometheusUser)
	}
	uid, err := strconv.Atoi(account.Uid)
	if err != nil {
		return err
	}
	return os.Lchown(path, uid, -1)
}
