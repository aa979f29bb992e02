package main

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

func (a *app) scaleCommand() *cobra.Command {
	var replicas, current int
	var accept []string
	w := waitFlags{timeout: rolloutTimeout}
	s := selection{bare: []client.Resource{client.StatefulSets}}
	cmd := &cobra.Command{
		Use:   "scale NAME... --replicas N",
		Short: "Change the number of members in a set",
		Long: `Set the desired number of members. A scale-down is refused while any member is unhealthy. In
that case, nothing changes, and the error lists each unhealthy member with the reason. To scale
down anyway, name exactly those members in --accept-unhealthy to accept them as lost.

An accepted member does not run its onLeave hook. If no afterLeave hook removes it from the
program's list of members, remove it yourself, and then run supctl confirm-members. With --wait,
the command returns once the last afterLeave hook has succeeded.

The volumes of removed members are retained. If volumeRetention.whenScaled is Delete, they are
moved to the trash instead. The output shows how long you have to restore them with
supctl volume undo-release. If you scale up without restoring them, the members start with
empty volumes.

Exit status: 0 accepted, 1 the set stalled or the scale-down was cancelled (with --wait),
3 not found, 4 refused, 5 no leader, 6 timed out.`,
		Example: `  supctl scale web --replicas 5 --wait
  supctl scale web 5
  supctl scale web --replicas 2 --current-replicas 3
  supctl scale web --replicas 2 --accept-unhealthy web-2`,
		Annotations: map[string]string{outputs: objectForms, writes: "yes", versioned: "yes"},
	}
	cmd.Flags().IntVar(&replicas, "replicas", 0, "desired number of members")
	cmd.Flags().IntVar(&current, "current-replicas", 0, "scale only if this is the current replica count")
	cmd.Flags().StringSliceVar(&accept, "accept-unhealthy", nil, "scale down even though these members are unhealthy, such as web-1,web-2")
	a.selectionFlags(cmd, &s)
	w.add(cmd, "the set is ready")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("replicas") {
			args, replicas = cutReplicas(args)
		}
		if replicas < 0 {
			return usagef("a replica count of 0 or more is required: specify --replicas N")
		}
		req := client.ScaleRequest{Replicas: &replicas}
		if cmd.Flags().Changed("current-replicas") {
			req.CurrentReplicas = &current
		}
		if _, n := cutReplicas(args); n >= 0 || slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "=") }) {
			return usagef("specify only one replica count. It applies to all of the sets that you name")
		}
		ctx := cmd.Context()
		return a.onTargets(ctx, args, s, func(c *client.Client, targets []target) error {
			if len(targets) > 1 && a.isData() && a.output != "name" {
				return usagef("-o %s requires a single set, but %d are selected", a.output, len(targets))
			}
			return a.changeEach(ctx, targets, w, func(t target) (awaited, error) {
				req.AcceptUnhealthy = acceptedFor(t, targets, accept)
				return a.scale(ctx, c, t.name, req, w)
			})
		})
	})
	return cmd
}

// cutReplicas extracts the count from Nomad's "web 2" and Docker Compose's "web=2". It returns -1 if there is none.
func cutReplicas(args []string) (names []string, replicas int) {
	words := args
	if len(args) == 1 {
		words = strings.SplitN(args[0], "=", 2)
	}
	if last := len(words) - 1; last > 0 {
		if n, err := strconv.Atoi(words[last]); err == nil {
			return words[:last], n
		}
	}
	return args, -1
}

func (a *app) scale(ctx context.Context, c *client.Client, name string, req client.ScaleRequest, w waitFlags) (awaited, error) {
	set, res, err := c.Scale(ctx, a.namespace, name, req, a.writeOptions())
	if err != nil {
		return nil, err
	}
	a.warnings(res)
	switch {
	case a.output == "name":
		a.printf("statefulset/%s\n", name)
	case a.isData():
		if err := a.writeValue(set); err != nil {
			return nil, err
		}
	case res.Result == client.Unchanged:
		a.printf("statefulset/%s unchanged\n", name)
	default:
		a.printf("statefulset/%s scaled to %d\n", name, *req.Replicas)
	}
	return func(ctx context.Context) error { return a.followScaling(ctx, c, set, res, w.timeout) }, nil
}
