package main

import (
	"context"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) startCommand() *cobra.Command {
	w := waitFlags{timeout: rolloutTimeout}
	s := selection{bare: setsAndMembers}
	cmd := &cobra.Command{
		Use:   "start NAME|MEMBER...",
		Short: "Start a stopped set or member",
		Long: `Start a set or member that was stopped with supctl stop, and wait until it is ready.

The members of a set all start at the same time, as they do after a power outage. They use the
latest definition, including changes that were applied while the set was stopped. A member that
you stopped individually stays stopped until you start it by name. Starting a set cancels a
snapshot or restore of its volumes that is still in progress.

Exit status: 0 ready, 1 the set stalled or another stop is still in effect, 3 not found,
4 refused, 5 no leader, 6 timed out (the start continues).`,
		Example: `  supctl start web
  supctl start web-1 --wait=false`,
		Annotations: map[string]string{writes: "yes"},
	}
	a.selectionFlags(cmd, &s)
	w.add(cmd, "the set or member is ready")
	w.waitsByDefault(cmd)
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		return a.onTargets(ctx, args, s, func(c *client.Client, targets []target) error {
			return a.changeEach(ctx, kindFirst(targets, client.StatefulSets), w, func(t target) (awaited, error) { return a.start(ctx, c, t, w) })
		})
	})
	return cmd
}

func (a *app) start(ctx context.Context, c *client.Client, t target, w waitFlags) (awaited, error) {
	res, err := c.Start(ctx, t.kind.resource, t.namespace, t.name, a.writeOptions())
	if err != nil {
		return nil, err
	}
	a.warnings(res)
	a.printf("%s %s\n", t, byResult(res, "is starting", "unchanged (it was not stopped)"))
	return func(ctx context.Context) error {
		if t.kind.resource == client.StatefulSets {
			return a.followSet(ctx, c, &spec.StatefulSet{Metadata: spec.Meta{Namespace: t.namespace, Name: t.name}}, res, w.timeout)
		}
		return a.follow(ctx, c, follower{
			kind: t.kind, namespace: t.namespace, name: t.name, what: "ready", minIndex: res.Index, timeout: w.timeout,
			judge: a.withWait(ctx, c, t.name, readyAfter(t.name, 0)), progress: a.progress(),
		})
	}, nil
}
