package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// waitFlags are the --wait and --timeout flags of commands that make a change.
type waitFlags struct {
	wait    bool
	timeout time.Duration
}

// defaultTimeout limits the wait for a change. rolloutTimeout is for commands that report a stall, which can take up to
// twice the progressDeadline to detect.
const (
	defaultTimeout = 10 * time.Minute
	rolloutTimeout = 3 * time.Duration(spec.DefaultProgressDeadline)
)

func (w *waitFlags) add(cmd *cobra.Command, what string) {
	cmd.Flags().BoolVar(&w.wait, "wait", false, "wait until "+what)
	cmd.Flags().Var(durationValue(&w.timeout, cmp.Or(w.timeout, defaultTimeout)), "timeout", "maximum time to wait, with --wait")
}

func (w *waitFlags) check(cmd *cobra.Command) error {
	if cmd.Flags().Changed("timeout") && !w.wait {
		return usagef("--timeout requires --wait")
	}
	if w.timeout <= 0 {
		return usagef("--timeout must be greater than 0")
	}
	return nil
}

func (a *app) applyCommand() *cobra.Command {
	var files []string
	var dryRunWord string
	w := waitFlags{timeout: rolloutTimeout}
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Create or update objects from definition files",
		Long: `Create or update StatefulSets, services, Programs and namespaces from definitions in HCL,
native YAML or Kubernetes YAML, and store Kubernetes Secrets. Sets are applied last. Nothing is
written unless the cluster accepts all of the definitions. The command warns if a node is
missing a secret, user or executable that a new or changed set requires.

This is a complete definition. For all of its fields, run supctl explain sts.spec.

` + exampleSet + `

An exported definition is refused if the object has changed since the export. With
--if-version 0, apply only creates objects and never updates them. With -o json or -o yaml,
each object in the output has a "result" field.

Only an admin can create or change a namespace. Other users can apply files that contain a
namespace, as long as it matches the one in the cluster.

A scale-down is refused while any member is unhealthy. If a definition omits replicas, the set
keeps its current replica count.

With --wait, the command fails if a set stalls (makes no progress within its progressDeadline),
is rolled back automatically, or is changed to another revision in the meantime. A set that
was already stalled gets one more progressDeadline to recover. While it waits, the command
prints each failure once, with the member's last log line and a command to run.

Exit status: 0 success, 1 stalled, rolled back or superseded (with --wait), 2 invalid
definition, 4 refused or conflict, 5 no leader, 6 timed out.`,
		Example: `  supctl apply -f web.hcl
  supctl apply -f manifests/ --wait --timeout 5m
  supctl apply -f web.hcl --context prod --var-file prod.vars --var version=1.4.2
  helm template db ./chart | supctl apply -f - --only-sets
  cat web.yaml | supctl apply -f - --dry-run`,
		Args:        noArgs,
		Annotations: map[string]string{outputs: objectForms, writes: "yes", versioned: "yes"},
	}
	a.filesFlag(cmd, &files)
	a.forceConflictsFlag(cmd)
	a.confirmFlag(cmd)
	cmd.Flags().StringVar(&dryRunWord, "dry-run", "none", "show the result without changing anything (--dry-run=client is the same as --dry-run=server)")
	cmd.Flag("dry-run").NoOptDefVal = "server"
	cmd.Flags().Bool("prune", false, "")
	cmd.Flags().StringP("selector", "l", "", "")
	cmd.Flag("prune").Hidden = true
	cmd.Flag("selector").Hidden = true
	w.add(cmd, "every applied set is available")
	cmd.RunE = a.doWithWait(&w, func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("prune") || cmd.Flags().Changed("selector") {
			return usagef("apply does not support --prune or -l, so that leaving out a file by mistake cannot stop a database. " +
				"Delete sets by name instead. To list them, run: supctl get sts -l LABEL -o name")
		}
		dryRun, err := parseDryRun(dryRunWord)
		if err != nil {
			return err
		}
		a.createOnly = cmd.Flags().Changed("if-version") && a.ifVersion == 0
		if dryRun && w.wait {
			return usagef("--dry-run cannot be combined with --wait")
		}
		return a.apply(cmd.Context(), files, dryRun, w)
	})
	return cmd
}

func (a *app) apply(ctx context.Context, files []string, dryRun bool, w waitFlags) error {
	a.withSecrets = true
	defs, err := a.load(files)
	if err != nil {
		return err
	}
	if a.ifVersion != 0 && slices.ContainsFunc(defs, isSecret) && len(defs) > 1 {
		a.warnOnce("Secret documents are skipped, because --if-version applies only one object")
		defs = slices.DeleteFunc(defs, isSecret)
	}
	if a.ifVersion != 0 && len(defs) > 1 {
		return usagef("--if-version requires a single object, but %d are defined", len(defs))
	}

	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()

	mode, suffix := sendWrite, ""
	if dryRun {
		mode, suffix = sendDryRun, " (dry run)"
	}
	done, err := a.send(ctx, c, defs, mode)

	switch a.output {
	case "":
		for _, one := range done {
			a.printf("%s/%s %s%s\n", one.word, one.meta.Name, one.result.Result, suffix)
		}
	case "name":
		for _, one := range secretsLast(done) {
			a.printf("%s/%s\n", one.word, one.meta.Name)
		}
	default:
		err = errors.Join(err, a.writeApplied(done, defs))
	}

	if err != nil || !w.wait {
		return err
	}
	return a.followApplied(ctx, c, done, w.timeout)
}

// writeApplied prints each object with its result. It prints a list if several were defined, even if only one succeeded.
// Secrets do not count beside other objects, because released versions skip them and scripts depend on the output's shape.
func (a *app) writeApplied(done []applied, defs []definition.Definition) error {
	defined := len(defs) - xslices.Count(defs, isSecret)
	switch defined {
	case 0:
		defined = len(defs)
	case 1:
		done = xslices.Filter(done, applied.isNotSecret)
	}

	l := spec.List[json.RawMessage]{APIVersion: spec.APIVersion, Kind: "List"}
	for _, one := range secretsLast(done) {
		l.Items = append(l.Items, withField(one.object, `"result":`+strconv.Quote(one.result.Result)))
	}
	switch {
	case len(done) == 0:
		return nil
	case defined == 1:
		return a.writeDoc(l.Items[0])
	}
	return a.writeValue(l)
}

func (o applied) isNotSecret() bool { return o.word != "secret" }

// secretsLast moves the secrets to the end, so that the positions of other objects do not depend on them.
func secretsLast(done []applied) []applied {
	return append(xslices.Filter(done, applied.isNotSecret), slices.DeleteFunc(slices.Clone(done), applied.isNotSecret)...)
}

// withField adds a field, given as JSON, to an API object.
func withField(object json.RawMessage, field string) json.RawMessage {
	return fmt.Appendf(nil, "%s,%s}", bytes.TrimSuffix(bytes.TrimSpace(object), []byte("}")), field)
}

// parseDryRun parses --dry-run as a boolean or as one of kubectl's values. A dry run always contacts the cluster.
func parseDryRun(word string) (bool, error) {
	if word == "server" || word == "client" || word == "none" {
		return word != "none", nil
	}
	dry, err := strconv.ParseBool(word)
	if err != nil {
		return false, usagef("invalid value %q for --dry-run: expected server, client or none", word)
	}
	return dry, nil
}

func (a *app) forceConflictsFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&a.forceConflicts, "force-conflicts", false,
		"ignore the resourceVersion in exported definitions and overwrite changes made since the export")
}

func (a *app) followApplied(ctx context.Context, c *client.Client, done []applied, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, one := range done {
		if one.set == nil {
			continue
		}
		if err := a.followDefinition(ctx, c, one.set, one.result, timeout); err != nil {
			return err
		}
	}
	return nil
}
