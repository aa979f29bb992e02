package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) explainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain NAME|FIELD",
		Short: "Explain the state of an object, or a field of a definition",
		Long: `Explain why a set, member, volume or node is in its current state. The output shows the
desired and actual state, which rule applies and how long it has applied, what happens next,
and a suggested command. A name without a kind is looked up among sets, members, volumes and
nodes, in that order.

With KIND.FIELD, show the documentation for a field of a definition and list its subfields.
This does not need a daemon. KIND is statefulset (sts), service (svc), program (prog), webhook
or namespace (ns), and fields can use their YAML or HCL names. KIND alone shows the top-level
fields, unless an object has that name.

Exit status: 0 success, 3 not found, 5 daemon unreachable.`,
		Example: `  supctl explain web
  supctl explain web-1
  supctl explain node/node-2
  supctl explain sts.spec.updateStrategy
  supctl explain sts.process.readiness`,
		Args:        cobra.RangeArgs(1, 2),
		Annotations: map[string]string{outputs: "json yaml jsonpath"},
	}
	cmd.RunE = a.do(func(cmd *cobra.Command, args []string) error {
		kind, path, isField := fieldOf(args)
		if isField && path != "" {
			return a.explainField(kind, path)
		}
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		x, err := a.explain(cmd.Context(), c, args)
		if isField && (spec.CodeOf(err) == spec.CodeNotFound || spec.CodeOf(err) == spec.CodeNoLeader) {
			return a.explainField(kind, "")
		}
		if err != nil {
			return err
		}
		if a.isData() {
			return a.writeValue(x)
		}
		a.printExplanation(x)
		return nil
	})
	return cmd
}

// defined maps the resources that users define to the kind in their definitions.
var defined = map[client.Resource]string{
	client.StatefulSets: spec.KindStatefulSet, client.Services: spec.KindService, client.Programs: spec.KindProgram,
	client.Namespaces: spec.KindNamespace, client.Webhooks: spec.KindWebhook,
}

// fieldOf parses "KIND.FIELD.FIELD", or "KIND" alone. This is unambiguous: no explainable object is named "KIND.x".
func fieldOf(args []string) (kind, path string, ok bool) {
	if len(args) != 1 {
		return "", "", false
	}
	word, path, _ := strings.Cut(args[0], ".")
	k, err := parseKind(word)
	if err != nil || defined[k.resource] == "" {
		return "", "", false
	}
	return defined[k.resource], path, true
}

// exampleSet is a whole definition, for users who do not have the manual.
const exampleSet = `  statefulset "web" {
    replicas = 3
    volume "data" { size = "1Gi" }
    process "app" {
      command = ["python3", "-m", "http.server", "-b", "${member.ip}", "-d", "${volume.data}", "${port.http}"]
      port "http" { port = 8000 }
    }
  }`

func (a *app) explainField(kind, path string) error {
	f, err := definition.Explain(kind, path)
	if err != nil {
		return err
	}
	if a.isData() {
		return a.writeValue(f)
	}
	a.printf("%s\n  type:  %s\n  HCL:   %s\n\n%s\n", f.Path, f.Type, dash(f.HCL), folded(f.Text, ""))
	if kind == spec.KindStatefulSet && path == "" {
		a.printf("\nEXAMPLE\n%s\n", printableLines(exampleSet))
	}
	if len(f.Fields) > 0 {
		a.printf("\nFIELDS\n")
	}
	for _, in := range f.Fields {
		a.printf("  %s (%s)\n%s\n", in.Name(), in.Type, folded(in.Text, "      "))
	}
	return nil
}

// folded wraps text into lines that fit a terminal.
func folded(text, indent string) drawn {
	const width = 90
	var lines []string
	line := indent
	for word := range strings.FieldsSeq(text) {
		if len(line)+len(word) >= width && line != indent {
			lines = append(lines, strings.TrimRight(line, " "))
			line = indent
		}
		line += word + " "
	}
	return printableLines(strings.Join(append(lines, strings.TrimRight(line, " ")), "\n"))
}

// explained lists the resources that can be explained, in the order in which a bare name is looked up.
var explained = []client.Resource{client.StatefulSets, client.Members, client.Volumes, client.Nodes}

func (a *app) explain(ctx context.Context, c *client.Client, args []string) (*client.Explanation, error) {
	if k, name, err := parseTarget(args); err == nil {
		if !slices.Contains(explained, k.resource) {
			return nil, usagef("cannot explain %s. Only statefulsets, members, volumes and nodes are supported", k.resource)
		}
		return c.Explain(ctx, k.resource, a.namespace, name)
	} else if len(args) == 2 {
		return nil, err
	}
	for _, r := range explained {
		x, err := c.Explain(ctx, r, a.namespace, args[0])
		if err == nil || spec.CodeOf(err) != spec.CodeNotFound {
			return x, err
		}
	}
	return nil, spec.Errorf(spec.CodeNotFound, "no statefulset, member, volume or node named %s found in namespace %s", args[0], a.namespace)
}

func (a *app) printExplanation(x *client.Explanation) {
	a.printf("%s\n", x.Object)
	a.printf("  desired:  %s\n", x.Wanted)
	a.printf("  actual:   %s\n", x.Actual)
	a.printf("  rule:     %s\n", x.Rule)
	since := timeWord(x.Since)
	if x.Since != nil {
		since += " (" + age(x.Since, a.now()) + " ago)"
	}
	a.printf("  since:    %s\n", since)
	a.printf("  next:     %s\n", x.Next)
	a.printf("  command:  %s\n", dash(x.Command))
	for _, d := range x.Details {
		a.printf("    - %s\n", d)
	}
}
