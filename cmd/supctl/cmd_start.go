package main

import (
	"cmp"
	"context"
	"encoding/json"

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
			set := &spec.StatefulSet{Metadata: spec.Meta{Namespace: t.namespace, Name: t.name}}
			return a.followWrite(ctx, c, set, res, w.timeout, setStarted(ctx, c), spec.ReasonReloadFailed, spec.ReasonRestartFailed)
		}
		return a.follow(ctx, c, follower{
			kind: t.kind, namespace: t.namespace, name: t.name, what: "ready", minIndex: res.Index, timeout: w.timeout,
			judge: a.withWait(ctx, c, t.name, memberStarted(t.name)), progress: a.progress(),
		})
	}, nil
}

func setStarted(ctx context.Context, c *client.Client) func(*spec.StatefulSet) (verdict, error) {
	return func(s *spec.StatefulSet) (verdict, error) {
		v := setReady(s, 0).onceHealthy(s)
		if v.done || !s.Spec.SystemdDefaults {
			return v, nil
		}

		// If the request fails, the wait continues.
		var stops []error
		if members, _, err := client.List[spec.Member](ctx, c, client.Members, client.ReadOptions{Namespace: s.Metadata.Namespace}); err == nil {
			for _, m := range members {
				if m.Spec.Set == s.Metadata.Name {
					stops = append(stops, checkUnitStarted(&m))
				}
			}
		}
		return v, cmp.Or(stops...)
	}
}

func memberStarted(name string) func(json.RawMessage) (verdict, error) {
	return decodeJudge("member", name, func(m *spec.Member) (verdict, error) {
		if err := checkUnitStarted(m); err != nil {
			return verdict{}, err
		}
		return judgeReadiness(m, 0)
	})
}

// checkUnitStarted ends a start that only systemctl can finish. Other commands keep waiting, because the stop may be part of a restart.
func checkUnitStarted(m *spec.Member) error {
	if m.Status.Reason == spec.ReasonUnitStopped && m.Status.Phase == spec.MemberStarting {
		return spec.Errorf(spec.CodeInternal, "member %s cannot become ready because %s", m.Metadata.Name, m.Status.Message)
	}
	return nil
}
