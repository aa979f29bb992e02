package main

import (
	"context"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) reloadCommand() *cobra.Command {
	w := waitFlags{timeout: rolloutTimeout}
	s := selection{bare: []client.Resource{client.StatefulSets}}
	cmd := &cobra.Command{
		Use:   "reload NAME...",
		Short: "Reload the members of a set without restarting them",
		Long: `Run the onReload hooks of a set, one member at a time and with the safety rules of a rollout.
Each member first gets the current values of the secrets in its files. A database also loads
the set's settings, access rules, logins and databases.

supd reloads automatically after a change to those files, secrets or settings. Use this command
when something else has changed, or to try again after a reload has failed.

Exit status: 0 accepted, 1 a reload failed or the set stalled (with --wait), 3 not found,
4 refused, 5 no leader, 6 timed out.`,
		Example: `  supctl reload web --wait
  supctl reload -f web.hcl`,
		Annotations: map[string]string{writes: "yes"},
	}
	a.selectionFlags(cmd, &s)
	w.add(cmd, "the members have reloaded and are ready")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		return a.onTargets(ctx, args, s, func(c *client.Client, targets []target) error {
			return a.changeEach(ctx, targets, w, func(t target) (awaited, error) { return a.reloadSet(ctx, c, t, w) })
		})
	})
	return cmd
}

func (a *app) reloadSet(ctx context.Context, c *client.Client, t target, w waitFlags) (awaited, error) {
	res, err := c.ReloadSet(ctx, t.namespace, t.name, a.writeOptions())
	if err != nil {
		return nil, err
	}
	a.warnings(res)
	a.printf("%s is reloading, one member at a time\n", t)

	set := &spec.StatefulSet{Metadata: spec.Meta{Namespace: t.namespace, Name: t.name}}
	return func(ctx context.Context) error {
		// The last member's trial is part of the reload, because a failure during it undoes the reload.
		return a.followWrite(ctx, c, set, res, w.timeout, func(now *spec.StatefulSet) (verdict, error) { return setSettled(now, 0), nil })
	}, nil
}
