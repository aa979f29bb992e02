package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) waitCommand() *cobra.Command {
	var what string
	var s selection
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:   "wait KIND/NAME... --for=CONDITION",
		Short: "Wait until objects meet a condition",
		Long: `Wait until each object meets the condition in --for:

  ready            A member is ready. For a set, all desired members are ready and up to date.
  available        The object has been ready for minReady. If minReady is not set, only rollouts
                   and restarts wait, for 10s.
  healthy          A member is ready, is no longer crashing, and its node is reachable. A set
                   is ready and all of its members are healthy, so it can be scaled down.
  delete, deleted  The object no longer exists.
  create           The object exists.
  replicas=N       A set has N started members.
  condition=NAME   A set's condition is True. Use condition=NAME=False for the opposite.
  condition=Ready  Same as ready. This also works for members and nodes.
  jsonpath={.F}=V  Field F in the JSON output has the value V. Without =V, any value matches.

Unlike supctl apply --wait and supctl rollout status, this command keeps waiting while a set is
stalled, because the cause may still be fixed.

Exit status: 0 condition met, 3 not found, 4 refused or access revoked while waiting, 5 daemon
unreachable, 6 timed out.`,
		Example: `  supctl wait sts/web --for=ready --timeout 2m
  supctl wait member/web-2 --for=deleted
  supctl wait pods -l app=web --for=condition=Ready`,
	}
	cmd.Flags().StringVar(&what, "for", "", "condition to wait for")
	cmd.Flags().Var(durationValue(&timeout, defaultTimeout), "timeout", "maximum time to wait")
	a.selectionFlags(cmd, &s)
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		if timeout <= 0 {
			return usagef("--timeout must be greater than 0")
		}
		if what == "delete" || what == "create" {
			what += "d"
		}
		if len(s.files) > 0 && what != "deleted" && what != "created" {
			s.bare = setsAndMembers // a file's other objects have no conditions
		}
		return a.onTargets(cmd.Context(), args, s, func(c *client.Client, targets []target) error {
			if len(targets) == 0 && what != "deleted" {
				return spec.Errorf(spec.CodeNotFound, "no matching objects to wait for")
			}
			return a.changeEach(cmd.Context(), targets, waitFlags{wait: true, timeout: timeout}, func(t target) (awaited, error) {
				return a.waitFor(c, t, what, timeout)
			})
		})
	})
	return cmd
}

func (a *app) waitFor(c *client.Client, t target, what string, timeout time.Duration) (awaited, error) {
	judge, err := judgeOf(t.kind, t.name, what)
	return func(ctx context.Context) error {
		err := a.follow(ctx, c, follower{
			kind: t.kind, namespace: t.namespace, name: t.name, what: what, timeout: timeout, judge: judge, progress: a.progress(),
		})
		switch {
		case err != nil:
			return err
		case strings.Contains(what, "="):
			a.printf("%s: %s\n", t, what)
		default:
			a.printf("%s is %s\n", t, what)
		}
		return nil
	}, err
}

// fieldJudge parses "{.status.phase}=Running" or "{.status.role}".
func fieldJudge(k kindOf, name, condition string) (func(json.RawMessage) (verdict, error), error) {
	end := strings.LastIndexAny(condition, "]}") + 1 // a filter may contain =
	rest, value, compares := strings.Cut(condition[end:], "=")
	f, err := parseField(strings.Trim(condition[:end]+rest, "'"))
	if err != nil {
		return nil, err
	}
	rule := fieldRule{field: f, value: value, not: !compares}
	return decodeJudge(k.word, name, func(raw *json.RawMessage) (verdict, error) {
		object, err := decodeAny(*raw)
		return verdict{done: err == nil && rule.holds(object), note: fmt.Sprintf("%s is %q", f.text, f.in(object))}, err
	}), f.check(k)
}

// judgeOf returns the condition that the value of --for means for a kind.
func judgeOf(k kindOf, name, what string) (func(json.RawMessage) (verdict, error), error) {
	if what == "" {
		return nil, usagef("--for is required: specify ready, available, healthy, deleted, replicas=N or condition=NAME")
	}

	switch strings.ToLower(what) {
	case "deleted":
		return judgeGone, nil
	case "created":
		return func(raw json.RawMessage) (verdict, error) {
			return verdict{done: raw != nil, note: "waiting for creation"}, nil
		}, nil
	case "condition=ready", "condition=ready=true", "condition=containersready":
		return judgeOf(k, name, "ready")
	case "condition=ready=false":
		ready, err := judgeOf(k, name, "ready")
		return func(raw json.RawMessage) (verdict, error) {
			v, err := ready(raw)
			v.done = err == nil && !v.done
			return v, err
		}, err
	}

	key, value, _ := strings.Cut(what, "=")
	if key == "jsonpath" {
		return fieldJudge(k, name, value)
	}

	switch k.word {
	case "statefulset":
		if judge := setJudge(key, value); judge != nil {
			return decodeJudge(k.word, name, judge), nil
		}
	case "member":
		if judge := memberJudge(key); judge != nil && value == "" {
			return decodeJudge(k.word, name, judge), nil
		}
	case "node":
		if what == "ready" {
			return decodeJudge(k.word, name, func(n *spec.Node) (verdict, error) {
				if old := n.Status.Unconfirmed; old != nil {
					return verdict{note: "last known state is " + n.Status.State, detail: old.Message}, nil
				}
				return verdict{done: n.Status.Alive, note: "currently " + n.Status.State}, nil
			}), nil
		}
	}
	return nil, usagef("invalid condition %q for %s. Use one of: %s", what, k.resource, conditionsOf(k.word))
}

// conditionsOf lists the values that --for accepts for a kind.
func conditionsOf(kind string) string {
	return map[string]string{
		"statefulset": "ready, available, healthy, replicas=N, condition=NAME, ",
		"member":      "ready, available, healthy, ",
		"node":        "ready, ",
	}[kind] + "create, delete, jsonpath={.FIELD}=VALUE"
}

func setJudge(key, value string) func(*spec.StatefulSet) (verdict, error) {
	switch {
	case key == "ready" && value == "":
		return func(s *spec.StatefulSet) (verdict, error) { return setReady(s, 0), nil }
	case key == "available" && value == "":
		return conditionJudge(spec.ConditionAvailable, "True")
	case key == "healthy" && value == "":
		return func(s *spec.StatefulSet) (verdict, error) { return setHealthy(s), nil }
	case key == "replicas":
		n, err := strconv.Atoi(value)
		if err != nil || n < 0 {
			return nil
		}
		return func(s *spec.StatefulSet) (verdict, error) {
			if s.Status == nil {
				return verdict{note: "no status reported yet"}, nil
			}
			return verdict{done: s.Status.Replicas == n, note: fmt.Sprintf("%d started, %d expected", s.Status.Replicas, n)}, nil
		}
	case key == "condition" && value != "":
		name, status, ok := strings.Cut(value, "=")
		if !ok {
			status = "True"
		}
		if !strings.EqualFold(status, "true") && !strings.EqualFold(status, "false") {
			return nil
		}
		return conditionJudge(name, status)
	}
	return nil
}

// setHealthy is setReady, and also requires every member to be healthy.
func setHealthy(s *spec.StatefulSet) verdict {
	v := setReady(s, 0)
	if !v.done {
		return v
	}
	c := conditionOf(s, spec.ConditionScaleDownBlocked)
	v.done = c != nil && c.Status == "False"
	switch {
	case c == nil:
		return v.withDetail("health not reported yet")
	case !v.done:
		return v.withDetail(c.Message)
	}
	return v
}

func conditionJudge(name, status string) func(*spec.StatefulSet) (verdict, error) {
	return func(s *spec.StatefulSet) (verdict, error) {
		c := conditionOf(s, name)
		if c == nil {
			return verdict{}, usagef("unknown statefulset condition %q: expected Available, Progressing, ScaleDownBlocked or Stalled. "+
				"Only a set with backups has BackedUp, and LeaveUnfinished exists only while it is true", name)
		}
		return verdict{done: strings.EqualFold(c.Status, status), note: c.Type + " is " + c.Status + ": " + c.Message}, nil
	}
}

func memberJudge(key string) func(*spec.Member) (verdict, error) {
	switch key {
	case "ready":
		return func(m *spec.Member) (verdict, error) { return memberVerdict(m, m.Status.Ready), nil }
	case "available":
		return func(m *spec.Member) (verdict, error) {
			return memberVerdict(m, m.Status.Available), nil
		}
	case "healthy":
		return func(m *spec.Member) (verdict, error) {
			return memberVerdict(m, m.Status.Healthy), nil
		}
	}
	return nil
}

func memberVerdict(m *spec.Member, done bool) verdict {
	return verdict{done: done, note: memberNote(m), failing: m.Status.Reason == spec.ReasonCrashLoop || m.Status.Reason == spec.ReasonUnitFailed}
}

func memberNote(m *spec.Member) string {
	if m.Status.Phase == spec.MemberStopped && m.Status.Reason == spec.ReasonStopping { // the message is about a stop that is over
		return "currently " + m.Status.Phase
	}
	return "currently " + m.Status.Phase + because(m.Status.Message)
}
