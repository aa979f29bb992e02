package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/supervisor/client"
)

func (a *app) labelCommand() *cobra.Command {
	var s selection
	cmd := &cobra.Command{
		Use:   "label KIND NAME... KEY=VALUE... KEY-...",
		Short: "Add or remove labels on sets or nodes",
		Long: `Set a label with KEY=VALUE, or remove it with KEY-. No members are restarted. Members and
volumes inherit the labels of their set. The next supctl apply resets a set's labels to those
in its file. For details about node labels, see supctl node label --help.

Exit status: 0 success, 2 usage error, 3 not found, 4 refused, 5 no leader.`,
		Example: `  supctl label sts web tier=front
  supctl label nodes node-1 node-2 zone=b disk-`,
		Annotations: map[string]string{writes: "yes"},
	}
	a.selectionFlags(cmd, &s)
	acceptAlwaysOn(cmd, "overwrite")
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		first := slices.IndexFunc(args, func(arg string) bool { return strings.Contains(arg, "=") || strings.HasSuffix(arg, "-") })
		if first < 0 {
			return usagef("at least one label is required: specify KEY=VALUE or KEY-")
		}
		labels, err := parseLabels(args[first:])
		if err != nil {
			return err
		}
		ctx := cmd.Context()
		return a.onTargets(ctx, args[:first], s, func(c *client.Client, targets []target) error {
			for _, t := range targets {
				if t.kind.resource != client.StatefulSets && t.kind.resource != client.Nodes {
					return usagef("cannot label %s: only sets and nodes can be labeled. "+
						"Members and volumes inherit the labels of their set, and other objects get labels from their definition", t)
				}
			}
			for _, t := range targets {
				if err := a.label(ctx, c, t, labels); err != nil {
					return err
				}
			}
			return nil
		})
	})
	return cmd
}

func (a *app) label(ctx context.Context, c *client.Client, t target, labels client.Labels) (err error) {
	var res client.Written
	if t.kind.resource == client.Nodes {
		res, err = c.LabelNode(ctx, t.name, labels, a.writeOptions())
	} else {
		res, err = c.LabelSet(ctx, t.namespace, t.name, labels, a.writeOptions())
	}
	if err != nil {
		return err
	}
	a.printf("%s %s\n", t, byResult(res, "labelled", client.Unchanged))
	return nil
}

func (a *app) nodeLabelCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "label NODE KEY=VALUE... KEY-...",
		Short: "Add or remove labels on a node",
		Long: `Set a node label with KEY=VALUE, or remove it with KEY-. These changes override the labels in
the node's configuration file and persist across restarts. To remove an override, set the label
to the value in the configuration file.

Running members stay where they are. If a member without volumes requires labels that the node
no longer has, it moves to another node the next time it starts.

Exit status: 0 success, 2 invalid label, 3 not found, 5 no leader.`,
		Example: `  supctl node label node-3 zone=b disk-
  supctl get nodes -l zone=b`,
		Args:        cobra.MinimumNArgs(2),
		Annotations: map[string]string{writes: "yes"},
		RunE: a.do(func(cmd *cobra.Command, args []string) error {
			name, err := nodeKind.parseName(args[0])
			if err != nil {
				return err
			}
			labels, err := parseLabels(args[1:])
			if err != nil {
				return err
			}
			return a.withClient(func(c *client.Client) error {
				return a.label(cmd.Context(), c, target{kind: nodeKind, name: name}, labels)
			})
		}),
	}
}

// parseLabels parses KEY=VALUE and KEY- arguments.
func parseLabels(args []string) (client.Labels, error) {
	out := client.Labels{Set: map[string]string{}}
	seen := map[string]bool{}
	for _, arg := range args {
		key, value, set := strings.Cut(arg, "=")
		if !set {
			var off bool
			if key, off = strings.CutSuffix(arg, "-"); !off {
				return out, usagef("invalid label %q: expected KEY=VALUE or KEY-", arg)
			}
			out.Remove = append(out.Remove, key)
		} else {
			out.Set[key] = value
		}

		if key == "" || seen[key] {
			return out, usagef("label key %q is empty or specified more than once", key)
		}
		seen[key] = true
	}
	return out, nil
}
