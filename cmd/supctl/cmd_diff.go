package main

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func (a *app) diffCommand() *cobra.Command {
	var files []string
	var exitCode bool
	cmd := &cobra.Command{
		Use:   "diff -f FILE",
		Short: "Compare definitions with the objects in the cluster",
		Long: `Show the differences between each stored object and the result of applying its definition,
including default values. Nothing is changed.

With --exit-code, the exit status is 1 if apply would change anything. A failure that would
otherwise have exit status 1 then has exit status 2.

Exit status: 0 success, 1 differences were found (with --exit-code), 2 invalid definition,
4 the change would be refused, 5 no leader.`,
		Example: "  supctl diff -f web.hcl\n  supctl diff -f manifests/ --context prod --exit-code",
		Args:    noArgs,
	}
	a.filesFlag(cmd, &files)
	cmd.Flags().BoolVar(&exitCode, "exit-code", false, "exit with status 1 if there are differences")
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		ctx := cmd.Context()
		a.forceConflicts = true // users run diff to see what an outdated export would overwrite
		differs := false
		err := a.previewAll(ctx, files, func(p applied) error {
			differs = differs || p.result.Result != client.Unchanged
			return a.printDiff(ctx, c, p)
		})
		switch err = cmp.Or(err, a.written()); {
		case exitCode && exitStatus(err) == exitFailed:
			return usagef("%v", err)
		case exitCode && err == nil && differs:
			return &commandEnd{status: exitFailed}
		}
		return err
	})
	return cmd
}

func (a *app) printDiff(ctx context.Context, c *client.Client, p applied) error {
	k, err := parseKind(p.word)
	if err != nil {
		return err
	}

	before := ""
	raw, _, err := c.GetRaw(ctx, k.resource, p.meta.Namespace, p.meta.Name, client.ReadOptions{})
	switch {
	case err == nil:
		if before, err = definitionText(raw); err != nil {
			return err
		}
	case spec.CodeOf(err) != spec.CodeNotFound:
		return err
	}

	after, err := definitionText(p.object)
	if err != nil {
		return err
	}

	name := p.word + "/" + p.meta.Name
	if before == after && p.result.Result != client.Unchanged {
		a.notef("%s has the same definition, but would be %s. To see the effect, use supctl plan", name, p.result.Result)
	}
	a.printf("%s", printableLines(unifiedDiff(name+" (now)", name+" (applied)", before, after)))
	return nil
}

// unifiedDiff returns the diff from a to b, or "" if they are equal.
func unifiedDiff(nameA, nameB, a, b string) string {
	_, text, _ := strings.Cut(string(diff.Diff(nameA, []byte(a), nameB, []byte(b))), "\n") // without "diff A B"
	return text
}

// definitionText returns an object as YAML, without the fields that the cluster manages.
func definitionText(raw []byte) (string, error) {
	var o struct {
		APIVersion string `json:"apiVersion"`
		Kind       string `json:"kind"`
		Metadata   struct {
			Namespace   string            `json:"namespace,omitempty"`
			Name        string            `json:"name"`
			Labels      map[string]string `json:"labels,omitempty"`
			Annotations map[string]string `json:"annotations,omitempty"`
		} `json:"metadata"`
		Spec json.RawMessage `json:"spec"`
	}
	if err := decodeObject(raw, &o); err != nil {
		return "", err
	}

	b, err := json.Marshal(o)
	if err != nil {
		return "", spec.Errorf(spec.CodeInternal, "cannot encode the object: %v", err)
	}
	return toYAML(b)
}
