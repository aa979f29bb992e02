package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) planCommand() *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "plan -f FILE",
		Short: "Preview the steps that applying definitions would take",
		Long: `Show, in order, every step that the cluster would take if you applied the definitions and
nothing failed. This includes which members would restart and why. Nothing is changed. If apply
would be refused, plan is refused too.

With -o json or -o yaml, the output has one document for each set. Pass its ifVersion value to
supctl apply --if-version to apply the change only if the set has not changed since the plan.

The command warns if a node is missing a required secret, user or executable. Only
executables that are specified by path are checked.

Exit status: 0 success, 2 invalid definition, 4 the change would be refused, 5 no leader.`,
		Example:     "  supctl plan -f web.hcl",
		Args:        noArgs,
		Annotations: map[string]string{outputs: "json yaml jsonpath"},
	}
	a.filesFlag(cmd, &files)
	a.forceConflictsFlag(cmd)
	cmd.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		separator := ""
		return a.previewAll(cmd.Context(), files, func(p applied) error {
			if a.output == "yaml" && p.preview != nil {
				a.printData(separator)
				separator = "---\n"
			}
			return a.printPlan(p)
		})
	})
	return cmd
}

func (a *app) previewAll(ctx context.Context, files []string, show func(applied) error) error {
	a.withSecrets = true
	defs, err := a.load(files)
	if err != nil {
		return err
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	done, err := a.send(ctx, c, defs, sendPlan)
	for _, p := range done {
		if err := show(p); err != nil {
			return err
		}
	}
	return err
}

func (a *app) printPlan(p applied) error {
	if a.isData() {
		if p.preview == nil {
			return nil
		}
		return a.writeValue(p.preview)
	}

	a.printf("%s/%s would be %s\n", p.word, p.meta.Name, p.result.Result)
	for _, note := range p.notes {
		a.printf("%s\n", note)
	}
	if p.preview == nil {
		return nil
	}

	for i, s := range p.preview.Steps {
		a.printf("%4d  %s\n", i+1, s)
	}
	switch {
	case len(p.preview.Steps) > 0:
	case len(p.preview.Waits) > 0:
		a.printf("      no step is possible yet\n")
	default:
		a.printf("      no steps are needed\n")
	}
	if p.preview.Truncated {
		a.printf("      ... (plan truncated, more steps follow)\n")
	}

	if len(p.preview.Restarts) > 0 {
		a.printf("restarted: %s\n", strings.Join(p.preview.Restarts, ", "))
	}
	if len(p.preview.Removes) > 0 {
		a.printf("removed:   %s\n", strings.Join(p.preview.Removes, ", "))
	}
	for _, note := range p.preview.Notes {
		a.printf("%s\n", note)
	}
	for _, w := range p.preview.Waits {
		a.printf("then %s\n", w.Sentence())
	}
	return nil
}
