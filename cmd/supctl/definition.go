package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"supd/configs/definition"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
	"supd/supervisor/sys/xslices"
)

// filesFlag adds -f, which may be given more than once, -R, --only-sets, --images, --var and --var-file.
func (a *app) filesFlag(cmd *cobra.Command, files *[]string) {
	cmd.Flags().StringArrayVarP(files, "filename", "f", nil, "definition file or directory, or - for standard input")
	cmd.Flags().BoolVarP(&a.recursive, "recursive", "R", false, "also read the subdirectories of a directory given with -f")
	cmd.Flags().BoolVar(&a.onlySets, "only-sets", false, "use only the StatefulSets and related objects in Kubernetes manifests, and list what is skipped")
	cmd.Flags().StringVar(&a.imageMode, "images", "",
		"`MODE` of the sets: pull runs the real images, and host runs the nodes' own software (default: each set's current mode)")
	cmd.Flags().StringArrayVar(&a.vars, "var", nil, "set a variable of the HCL definitions, as `NAME=VALUE` (can be repeated, overrides --var-file)")
	cmd.Flags().StringArrayVar(&a.varFiles, "var-file", nil, "read variables from the NAME = VALUE lines of a `FILE` (can be repeated)")
}

// read reads definition files and variable files, and returns the options for parsing them.
func (a *app) read(files []string) ([]definition.Source, definition.Options, error) {
	o := definition.Options{Namespace: a.namespace, OnlySets: a.onlySets, Secrets: a.withSecrets, Recursive: a.recursive, Warn: a.warnOnce}
	for _, v := range a.vars {
		name, value, ok := strings.Cut(v, "=")
		if !ok || name == "" {
			return nil, o, usagef("invalid value %q for --var: expected NAME=VALUE", v)
		}
		o.Vars = append(o.Vars, definition.Var{Name: name, Value: value})
	}
	for _, path := range a.varFiles {
		f, err := definition.LoadVarFile(path)
		if err != nil {
			return nil, o, usagef("%v", err)
		}
		o.VarFiles = append(o.VarFiles, f)
	}

	sources, err := o.Load(files, a.stdin)
	if err != nil {
		return nil, o, usagef("%v", err)
	}
	return sources, o, nil
}

// parse parses definitions. It records whether --only-sets would avoid some of their errors.
func (a *app) parse(sources []definition.Source, o definition.Options) ([]definition.Definition, []definition.Diagnostic) {
	a.inputSize = definition.Size(sources) + definition.Size(o.VarFiles)
	defer a.limitMemory()()
	defs, diags := o.Parse(sources)
	hasManifest := slices.ContainsFunc(sources, func(s definition.Source) bool { return !s.IsHCL() })
	if !o.OnlySets && definition.HasErrors(diags) && hasManifest && len(defs) > 0 {
		o.OnlySets = true
		sets, fewer := o.Parse(sources)
		a.onlySetsHelps = len(sets) > 0 && countErrors(fewer) < countErrors(diags)
	}
	return defs, diags
}

// limitMemory sets a soft memory limit that depends on the size of the input, and returns a function that removes it.
// Parsing and rendering create a lot of garbage, and the heap would otherwise grow to twice the live size.
func (a *app) limitMemory() (restore func()) {
	if a.setMemoryLimit == nil {
		return func() {}
	}
	before := a.setMemoryLimit(150 * int64(max(a.inputSize, 1<<20)))
	return func() { a.setMemoryLimit(before) }
}

func countErrors(diags []definition.Diagnostic) int {
	return xslices.Count(diags, func(d definition.Diagnostic) bool { return !d.Warning })
}

// load reads definitions and prints all their problems. It returns them in the order in which to apply them: namespaces,
// Programs, secrets and services before sets.
func (a *app) load(files []string) ([]definition.Definition, error) {
	defer a.awaitInput()()
	if len(files) == 0 {
		return nil, usagef("a definition is required: specify -f FILE")
	}
	mode, err := parseImageMode(a.imageMode)
	if err != nil {
		return nil, err
	}
	sources, o, err := a.read(files)
	if err != nil {
		return nil, err
	}

	defs, diags := a.parse(sources, o)
	diags = slices.DeleteFunc(diags, definition.Diagnostic.OnlyWithoutPool) // see warnWithoutPool
	diags = slices.DeleteFunc(diags, definition.Diagnostic.IsHazard)        // see refuseNewHazards
	for i := range defs {
		if p := a.setNamespace(&defs[i]); p != nil {
			diags = append(diags, *p)
		}
		if p := a.setImageMode(&defs[i], mode); p != nil {
			diags = append(diags, *p)
		}
	}
	defs = slices.DeleteFunc(defs, func(d definition.Definition) bool { return isSecret(d) && a.inOtherNamespace(d) })
	a.noteUnusableSecrets(diags)
	diags = append(diags, misplacedPrograms(defs)...)

	if definition.HasErrors(diags) { // the command fails here, so report every error in one pass
		diags = inOrder(withOtherFields(diags, a.templateDiagnostics(defs, false)), sources)
	}
	if err := a.reportDiagnostics(diags); err != nil {
		return nil, err
	}
	if len(defs) == 0 {
		return nil, usagef("no objects are defined in %s", strings.Join(files, ", "))
	}

	slices.SortStableFunc(defs, func(x, y definition.Definition) int { return cmp.Compare(applyRank(x.Object), applyRank(y.Object)) })
	return defs, nil
}

// warnWithoutPool prints the warnings that load holds back, because only the cluster knows whether they apply.
func (a *app) warnWithoutPool(d *definition.Definition) {
	for _, w := range d.WarningsWithoutPool() {
		a.printDiagnostic(w)
	}
}

// inOrder sorts diagnostics by file, in the order in which the files were read, and then by position.
func inOrder(diags []definition.Diagnostic, sources []definition.Source) []definition.Diagnostic {
	rank := map[string]int{}
	for i, s := range sources {
		if _, ok := rank[s.Name]; !ok {
			rank[s.Name] = i
		}
	}
	slices.SortStableFunc(diags, func(x, y definition.Diagnostic) int {
		return cmp.Or(cmp.Compare(rank[x.File], rank[y.File]), cmp.Compare(x.Line, y.Line), cmp.Compare(x.Column, y.Column))
	})
	return diags
}

// reportDiagnostics prints one diagnostic per line, and returns an error unless all of them are warnings.
func (a *app) reportDiagnostics(diags []definition.Diagnostic) error {
	for _, d := range diags {
		a.printDiagnostic(d)
	}
	count := countErrors(diags)
	if count == 0 {
		return nil
	}
	advice := ""
	if a.onlySetsHelps {
		advice = ". To skip objects that are unrelated to a StatefulSet, pass --only-sets"
	}
	return usagef("found %s in the definition (%s)%s", human.Count(count, "error"), a.appliedSoFar(), advice)
}

func applyRank(o definition.Object) int {
	switch o.(type) {
	case *spec.Namespace:
		return -1
	case *spec.Program, *spec.Secret:
		return 0
	case *spec.Service, *spec.Webhook:
		return 1
	}
	return 2
}

// metaPtr returns the object's metadata and the name of its kind.
func metaPtr(o definition.Object) (*spec.Meta, string) {
	switch o := o.(type) {
	case *spec.StatefulSet:
		return &o.Metadata, "statefulset"
	case *spec.Service:
		return &o.Metadata, "service"
	case *spec.Program:
		return &o.Metadata, "program"
	case *spec.Secret:
		return &o.Metadata, "secret"
	case *spec.Namespace:
		return &o.Metadata, "namespace"
	case *spec.Webhook:
		return &o.Metadata, "webhook"
	}
	panic(fmt.Sprintf("supctl: unexpected definition type %T", o))
}

// setNamespace defaults the object's namespace to -n, and reports an object that specifies a different one.
// For a Secret that is only a warning, because released versions accept such files.
func (a *app) setNamespace(d *definition.Definition) *definition.Diagnostic {
	if _, ok := d.Object.(*spec.Namespace); ok {
		return nil
	}
	m, _ := metaPtr(d.Object)
	m.Namespace = cmp.Or(m.Namespace, a.namespace)
	if !a.inOtherNamespace(*d) {
		return nil
	}
	p := spec.Problem{Path: "metadata.namespace", Message: fmt.Sprintf("the object is in namespace %s, but -n specifies %s", m.Namespace, a.namespace)}
	if isSecret(*d) {
		message := fmt.Sprintf("Secret %s is skipped because it is in namespace %s, but -n specifies %s", m.Name, m.Namespace, a.namespace)
		p = spec.Problem{Warning: true, Message: message}
	}
	return new(d.Diagnose(p))
}

func (a *app) inOtherNamespace(d definition.Definition) bool {
	m, _ := metaPtr(d.Object)
	return a.namespaceGiven && m.Namespace != a.namespace
}

// locateProblems prints the problems that the server found, with their positions in the user's file.
func (a *app) locateProblems(d *definition.Definition, err error) error {
	var e *spec.Error
	if !errors.As(err, &e) || (e.Reason != spec.ReasonInvalidDefinition && e.Reason != spec.ReasonNotAllowed) {
		return err
	}

	var diags []definition.Diagnostic
	for _, line := range e.Details {
		path, message, ok := strings.Cut(line, ": ")
		if !ok {
			path, message = "", line
		}
		diags = append(diags, d.Diagnose(spec.Problem{Path: path, Message: message}))
	}

	if len(diags) == 0 {
		return err
	}
	if e.Reason == spec.ReasonNotAllowed {
		return a.reportNotAllowed(d, diags)
	}
	return a.reportDiagnostics(diags)
}

// warn prints the server's warnings about a definition, with their positions in its file.
func (a *app) warn(d *definition.Definition, warnings []string) {
	for _, w := range warnings {
		path, message, ok := strings.Cut(w, ": ")
		if !ok || strings.Contains(path, " ") { // a plain sentence without a field path
			path, message = "", w
		}
		a.printDiagnostic(d.Diagnose(spec.Problem{Path: path, Message: message, Warning: true}))
	}
}

// printDiagnostic prints a diagnostic. It prints each warning once, because the server repeats those that supctl found.
func (a *app) printDiagnostic(d definition.Diagnostic) {
	line := joinLines(d.String())
	if d.Warning && a.warned[line] {
		return
	}
	if a.warned == nil {
		a.warned = map[string]bool{}
	}
	a.warned[line] = true
	a.notef("%s", line)
}

// withOtherFields adds more to diags, except for the fields that already have an error.
func withOtherFields(diags, more []definition.Diagnostic) []definition.Diagnostic {
	type place struct {
		file         string
		line, column int
	}
	hasError := map[place]bool{}
	for _, d := range diags {
		if !d.Warning {
			hasError[place{d.File, d.Line, d.Column}] = true
		}
	}
	return append(diags, slices.DeleteFunc(more, func(d definition.Diagnostic) bool { return hasError[place{d.File, d.Line, d.Column}] })...)
}
