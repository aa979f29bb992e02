package main

import (
	"context"
	"encoding/json"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) restartCommand() *cobra.Command {
	w := waitFlags{timeout: rolloutTimeout}
	s := selection{bare: setsAndMembers}
	cmd := &cobra.Command{
		Use:   "restart NAME|MEMBER...",
		Short: "Restart a set or a member, respecting maxUnavailable and mayStop",
		Long: `Restart the members of a set in order, one at a time, or restart individual members by name.
A restart follows the same safety rules as a rollout, including maxUnavailable and mayStop
probes.

Exit status: 0 accepted, 1 the set stalled (with --wait), 3 not found, 4 refused, 5 no leader,
6 timed out.`,
		Example: `  supctl restart web --wait
  supctl restart web-1 web-2
  supctl restart -f web.hcl
  supctl rollout restart sts/web`,
		Annotations: map[string]string{writes: "yes"},
	}
	a.selectionFlags(cmd, &s)
	w.add(cmd, "the members have restarted and are ready")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		return a.onTargets(ctx, args, s, func(c *client.Client, targets []target) error {
			return a.changeEach(ctx, targets, w, func(t target) (awaited, error) {
				if t.kind.resource == client.StatefulSets {
					return a.restartSet(ctx, c, t.name, w)
				}
				return a.restartMember(ctx, c, t, w)
			})
		})
	})
	return cmd
}

func (a *app) restartMember(ctx context.Context, c *client.Client, t target, w waitFlags) (awaited, error) {
	epoch, err := a.epochOf(ctx, c, t.name)
	if err != nil {
		return nil, err
	}
	res, err := c.RestartMember(ctx, t.namespace, t.name, a.writeOptions())
	if err != nil {
		return nil, err
	}
	a.warnings(res)
	a.printf("%s is scheduled for restart\n", t)
	return func(ctx context.Context) error {
		return a.follow(ctx, c, follower{
			kind: t.kind, namespace: t.namespace, name: t.name, what: "ready again", minIndex: res.Index, timeout: w.timeout,
			judge: a.withWait(ctx, c, t.name, withConfiguration(ctx, c, t.name, readyAfter(t.name, epoch))), progress: a.progress(),
		})
	}, nil
}

// withConfiguration makes a judge also wait until the member's database has loaded the set's configuration.
func withConfiguration(
	ctx context.Context, c *client.Client, name string, judge func(json.RawMessage) (verdict, error),
) func(json.RawMessage) (verdict, error) {
	isConfigured := decodeJudge("member", name, func(m *spec.Member) (verdict, error) {
		setName, _, _ := spec.SplitMember(name)
		set, _, err := client.Get[spec.StatefulSet](ctx, c, client.StatefulSets, m.Metadata.Namespace, setName, client.ReadOptions{})
		if err != nil {
			return verdict{}, err
		}

		step := spec.ConfigureStatus(m.Status.Hooks)
		if step.KeepsFailing() {
			return verdict{}, spec.Errorf(spec.CodeInternal, "member %s has started without the set's configuration: %s", name, step.Message)
		}
		isDue := set.Spec.HasConfiguration() && set.Status != nil && m.Spec.Revision == set.Status.UpdateRevision
		return memberVerdict(m, !isDue || step.State == spec.HookSucceeded), nil
	})

	return func(raw json.RawMessage) (verdict, error) {
		if v, err := judge(raw); err != nil || !v.done {
			return v, err
		}
		return isConfigured(raw)
	}
}

// withWait extends a judge's note about a member with the reason why the planner is waiting.
func (a *app) withWait(
	ctx context.Context, c *client.Client, name string, judge func(json.RawMessage) (verdict, error),
) func(json.RawMessage) (verdict, error) {
	return func(raw json.RawMessage) (verdict, error) {
		v, err := judge(raw)
		if err != nil || v.done {
			return v, err
		}
		// If the request fails, the note is only less detailed.
		if x, xerr := c.Explain(ctx, client.Members, a.namespace, name); xerr == nil && len(x.Details) > 0 {
			v = v.withDetail(x.Details[0])
		}
		return v, nil
	}
}

func (a *app) restartSet(ctx context.Context, c *client.Client, name string, w waitFlags) (awaited, error) {
	res, err := c.RestartSet(ctx, a.namespace, name, client.RestartRequest{}, a.writeOptions())
	if err != nil {
		return nil, err
	}
	a.warnings(res)
	a.printf("statefulset/%s is restarting, one member at a time\n", name)
	set := &spec.StatefulSet{Metadata: spec.Meta{Namespace: a.namespace, Name: name}}
	isReady := func(now *spec.StatefulSet) (verdict, error) { return setReady(now, 0).onceHealthy(now), nil }
	return func(ctx context.Context) error {
		return a.followWrite(ctx, c, set, res, w.timeout, isReady, spec.ReasonReloadFailed)
	}, nil
}

// setOrMember resolves a bare name to a set if one has that name, and otherwise to a member.
func (a *app) setOrMember(ctx context.Context, c *client.Client, name string) (kindOf, error) {
	for _, k := range []kindOf{setKind, memberKind} {
		if _, _, err := c.GetRaw(ctx, k.resource, a.namespace, name, client.ReadOptions{}); err == nil || spec.CodeOf(err) != spec.CodeNotFound {
			return k, err
		}
	}
	return kindOf{}, spec.Errorf(spec.CodeNotFound, "no statefulset or member named %s found in namespace %s", name, a.namespace)
}
