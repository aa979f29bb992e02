package main

import (
	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/core/template"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
)

func (a *app) validateCommand() *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use:   "validate -f FILE",
		Short: "Check definitions for errors, without a cluster",
		Long: `Check the fields and names in definitions, and render their templates for every ordinal. This
does not need a cluster. All errors are reported together, each with its file, line, column and
field. An image with neither a command nor a Program in the files is only a warning, because
the Program may already exist in the cluster.

With --namespace, the command also asks the cluster whether the namespace's rules and quota
allow each set. If that check cannot be completed, the command prints a warning.

Exit status: 0 valid (possibly with warnings), 2 invalid, 4 not allowed in the namespace.`,
		Example: "  supctl validate -f web.hcl",
		Args:    noArgs,
	}
	a.filesFlag(cmd, &files)
	cmd.RunE = a.do(func(cmd *cobra.Command, _ []string) error {
		a.withSecrets = true
		defs, err := a.load(files)
		if err != nil {
			return err
		}
		if err := a.reportDiagnostics(a.templateDiagnostics(defs, true)); err != nil {
			return err
		}
		if err := a.checkRules(cmd.Context(), defs); err != nil {
			return err
		}
		for _, d := range missingPrograms(defs) {
			a.printDiagnostic(d)
		}
		for _, d := range defs {
			a.warnWithoutPool(&d)
			a.announceHazards(&d)
			m, word := metaPtr(d.Object)
			a.printf("%s/%s is valid\n", word, m.Name)
		}
		return nil
	})
	return cmd
}

// programsIn returns the Programs of defs, by namespace/name.
func programsIn(defs []definition.Definition) map[string]*spec.ProgramSpec {
	all := map[string]*spec.ProgramSpec{}
	for _, d := range defs {
		if p, ok := d.Object.(*spec.Program); ok {
			all[p.Metadata.Namespace+"/"+p.Metadata.Name] = &p.Spec
		}
	}
	return all
}

// missingPrograms warns about the containers that cannot run unless the cluster has a Program for their image.
func missingPrograms(defs []definition.Definition) (out []definition.Diagnostic) {
	const most = 100
	all := programsIn(defs)
	for _, d := range defs {
		set, ok := d.Object.(*spec.StatefulSet)
		if !ok || set.NamedImageMode() == spec.ImagesPull {
			continue
		}
		own := spec.ByImage(func(name string) *spec.ProgramSpec { return all[set.Metadata.Namespace+"/"+name] })
		for _, use := range set.Spec.Images() {
			if len(out) >= most || len(use.Command) > 0 {
				continue
			}
			if own(use.Image) == nil && builtin.Of(use.Exec) == nil {
				message := use.Image + " needs a Program or --images pull, because the container has no command. " +
					"No Program is built in or defined in these files, so apply will fail unless the cluster has one or pulls images by default"
				out = append(out, d.Diagnose(spec.Problem{Path: use.Path, Warning: true, Message: message}))
			}
		}
	}
	return out
}

// templateDiagnostics renders the templates of all sets, using the Programs in defs. If the definitions have other errors
// (valid is false), it omits the problems that those errors may have caused.
func (a *app) templateDiagnostics(defs []definition.Definition, valid bool) []definition.Diagnostic {
	defer a.limitMemory()()
	defined := programsIn(defs)
	var diags []definition.Diagnostic
	checker := template.NewChecker(a.inputSize)
	for i := 0; i < len(defs) && !checker.Exhausted(); i++ {
		var of []definition.Diagnostic
		for _, p := range checkTemplates(checker, defs[i].Object, defined, valid) {
			if !defs[i].FollowsFromUnreadField(p) {
				of = append(of, defs[i].Diagnose(p))
			}
		}
		definition.SortDiagnostics(of)
		diags = append(diags, of...)
	}
	return diags
}

// manyReplicas is more than any realistic set has. Templates are not rendered for an invalid count.
const manyReplicas = 10000

// checkTemplates resolves a set with the given Programs and renders its templates.
func checkTemplates(checker *template.Checker, o definition.Object, defined map[string]*spec.ProgramSpec, valid bool) []spec.Problem {
	in, ok := o.(*spec.StatefulSet)
	if !ok {
		return nil
	}

	set := *in
	spec.Default(&set)
	if n := set.Spec.Replicas; n == nil || *n < 0 || *n > manyReplicas {
		few := 1
		set.Spec.Replicas = &few
	}

	ns := set.Metadata.Namespace
	program := spec.ByImage(func(name string) *spec.ProgramSpec { return defined[ns+"/"+name] })
	for _, use := range set.Spec.Images() {
		if program(use.Image) == nil || in.NamedImageMode() == spec.ImagesPull {
			return nil // only the cluster can resolve this image
		}
	}

	tpl, problems := spec.Resolve(set.Spec, program)
	if len(spec.Errors(problems)) > 0 {
		checker.CountRefused()
	}
	if !valid {
		problems = nil
	}
	if len(spec.Errors(problems)) > 0 {
		return problems
	}
	return append(problems, spec.Blame(checker.CheckSet(ns, set.Metadata.Name, set.Spec, tpl, spec.ClusterZone), set.Spec, tpl, program)...)
}
