package main

import (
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
	cmd := &cobra.Command{
		Use:   "diff -f FILE",
		Short: "Compare definitions with the objects in the cluster",
		Long: `Show the differences between each stored object and the result of applying its definition,
including default values. Nothing is changed.

Exit status: 0 success (with or without differences), 2 invalid definition, 4 the change would
be refused, 5 no leader.`,
		Example: "  supctl diff -f web.hcl",
		Args:    cobra.NoArgs,
	}
	a.filesFlag(cmd, &files)
	cmd.RunE = a.doWithClient(func(cmd *cobra.Command, c *client.Client, _ []string) error {
		ctx := cmd.Context()
		a.forceConflicts = true // users run diff to see what an outdated export would overwrite
		return a.previewAll(ctx, files, func(p applied) error { return a.printDiff(ctx, c, p) })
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
