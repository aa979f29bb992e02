// Package definition reads definitions in HCL, native YAML or JSON, and Kubernetes manifests into the objects of
// package spec, and writes those back. It starts no goroutine and reads only the files that the caller names,
// and those that their definitions include with file().
package definition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// Object is a *spec.StatefulSet, *spec.Service, *spec.Program, *spec.Namespace, *spec.Webhook or *spec.Secret, as
// the user wrote it, before defaults.
type Object any

// Diagnostic is one error or warning about a file. Line and Column start at 1, and 0 means the whole file. Path is the
// field as spelled in the file.
type Diagnostic struct {
	File    string `json:"file"`
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Path    string `json:"path"`
	Message string `json:"message"`
	// Warning means that the definition is still accepted.
	Warning bool `json:"warning,omitempty"`

	isWrongType     bool
	isHazard        bool
	onlyWithoutPool bool
	unusableSecret  docName
}

// String returns "FILE:LINE:COLUMN: PATH: MESSAGE".
func (d Diagnostic) String() string {
	s := d.File
	if d.Line > 0 {
		s += fmt.Sprintf(":%d:%d", d.Line, d.Column)
	}
	s += ": "
	if d.Warning {
		s += "warning: "
	}
	if d.Path != "" {
		s += d.Path + ": "
	}
	return s + d.Message
}

// HasErrors reports whether any of the diagnostics is an error rather than a warning.
func HasErrors(diags []Diagnostic) bool {
	return slices.ContainsFunc(diags, func(d Diagnostic) bool { return !d.Warning })
}

// Definition is an object together with its position in the source files.
type Definition struct {
	Object Object
	// File and Line are where the object begins.
	File string
	Line int
	// IsManifest marks a set that was translated from a Kubernetes manifest.
	IsManifest bool
	// Hazards are the lines of a set that are errors unless the stored set already runs with them.
	Hazards []Hazard

	positions positions
	// unread has the paths of the fields that could not be decoded.
	unread map[string]bool
	// podLabels are the labels of a manifest's template, by which a budget selects the set.
	podLabels map[string]string
	// apart holds the selectors of a manifest's required anti-affinity.
	apart []*node
	// podPorts maps a manifest's port names to numbers. The object may have renamed some of the ports.
	podPorts map[string]int
	// assumedInArgs has the directories of the Secrets that may provide a $(VAR) in a manifest's arguments.
	assumedInArgs map[string]bool
}

// Diagnose locates a problem that was found after parsing, by templates or by the server, at the position where the user
// wrote the field.
func (d *Definition) Diagnose(p spec.Problem) Diagnostic {
	n, rest := d.positions.find(p.Path)
	out := Diagnostic{File: d.File, Path: p.Path, Message: p.Message, Warning: p.Warning}
	if n != nil {
		out.Line = n.line
		out.Column = n.col
		out.Path = d.positions.spell(n.path, rest)
		if cause, found := template.CutShellAdvice(p.Message); found && n.unquoted != "" {
			out.Message = fmt.Sprintf("%s If the value is text, put it in quotes: %q", cause, n.unquoted)
		}
	}
	return out
}

// FollowsFromUnreadField reports whether a problem is about a missing name that may be in a list which could not be decoded.
func (d *Definition) FollowsFromUnreadField(p spec.Problem) bool {
	kind := template.KindOfUnknownName(p.Message)
	if kind == "" {
		return false
	}
	for path := range d.unread {
		if strings.Contains(path, "."+kind+"s") {
			return true
		}
	}
	return false
}

// Decode reads definitions in any of the three formats, in order, and validates them with their defaults applied (see
// spec.Validate). It returns all errors of all files, sorted by position. If there are errors, the objects are only those
// that could be read, and must not be applied.
func Decode(files []Source) ([]Object, []Diagnostic) {
	defs, diags := Parse(files)
	objs := make([]Object, len(defs))
	for i, d := range defs {
		objs[i] = d.Object
	}
	return objs, diags
}

// Parse is like Decode, for callers that run further checks and need positions for their diagnostics.
func Parse(files []Source) ([]Definition, []Diagnostic) { return Options{}.Parse(files) }

// Options control how manifests are read.
type Options struct {
	// Namespace is where the caller will put objects that specify none. "" means the default namespace.
	Namespace string
	// OnlySets keeps the sets and the documents that belong to them, and skips everything else with a warning for each.
	OnlySets bool
	// Secrets makes Kubernetes Secrets objects, with their values. Otherwise they are skipped with a warning.
	Secrets bool
	// Recursive makes Load read subdirectories too.
	Recursive bool
	// Warn, if not nil, receives the warnings of Load.
	Warn func(message string)
	// VarFiles and Vars set the variables of HCL files. Later values override earlier ones, and Vars override VarFiles.
	VarFiles []Source
	Vars     []Var
}

// namespace returns the effective namespace of an object that specifies ns, which may be "".
func (o Options) namespace(ns string) string { return cmp.Or(ns, o.Namespace, spec.DefaultNS) }

// Parse is like the function Parse, with these options.
func (o Options) Parse(files []Source) (defs []Definition, diags []Diagnostic) {
	work := template.BudgetFor(Size(files) + Size(o.VarFiles))
	maps := &configMaps{byName: map[docName]*configMap{}}
	named := newNamedDocs()
	parsers := make([]*parser, len(files))
	for i, f := range files {
		parsers[i] = &parser{file: f.Name, src: f.Data, dir: f.Dir, options: o, maps: maps, named: named, work: work}
	}

	var current *parser
	each := func(step func(*parser)) {
		for _, current = range parsers {
			step(current)
		}
	}

	finished := work.Run(func() {
		if diags = o.readVariables(parsers, work, func(p *parser) { current = p }); HasErrors(diags) {
			return
		}
		warnings := diags

		each((*parser).read)
		each((*parser).noteBindings)
		if o.OnlySets {
			keepOnlySets(parsers)
		}
		each((*parser).usedDocuments) // for all files first, because a set may precede the documents that it uses
		each((*parser).documents)

		defs, diags = o.combine(parsers, work)
		diags = append(warnings, diags...)
	})

	if !finished {
		return nil, stopped(parsers, current.file)
	}
	return defs, diags
}

// combine collects what the parsers have read, and checks the documents against each other.
func (o Options) combine(parsers []*parser, work *template.Budget) (defs []Definition, diags []Diagnostic) {
	var budgets []budget
	var services []service
	for _, p := range parsers {
		SortDiagnostics(p.diags)
		defs = append(defs, p.defs...)
		diags = append(diags, p.diags...)
		budgets = append(budgets, p.budgets...)
		services = append(services, p.services...)
	}
	if len(parsers) > 0 {
		diags = append(diags, parsers[0].maps.unused()...)
	}
	sets := o.indexSets(defs, work)
	sets.isIncomplete = HasErrors(diags) && slices.ContainsFunc(parsers, func(p *parser) bool { return p.lostSet })
	return defs, slices.Concat(diags, hazardErrors(defs),
		sets.checkServices(services), sets.checkAntiAffinity(defs), sets.checkBudgets(budgets), o.duplicates(defs))
}

// SortDiagnostics sorts the diagnostics of one file by position.
func SortDiagnostics(d []Diagnostic) {
	slices.SortStableFunc(d, func(a, b Diagnostic) int { return cmp.Or(a.Line-b.Line, a.Column-b.Column) })
}

// duplicates reports objects that are defined twice. If they collide only because of o.Namespace, it is a warning, since
// released versions accept such files.
func (o Options) duplicates(defs []Definition) []Diagnostic {
	seen := map[string]*Definition{}
	var out []Diagnostic
	for i := range defs {
		d := &defs[i]
		kind, meta := identity(d.Object)
		ns := o.namespace(meta.Namespace)
		key := kind + "/" + ns + "/" + meta.Name
		if first := seen[key]; first != nil {
			_, other := identity(first.Object)
			out = append(out, d.Diagnose(spec.Problem{
				Warning: namespaceOf(other.Namespace) != namespaceOf(meta.Namespace),
				Path:    "metadata.name",
				Message: fmt.Sprintf("%s %s/%s is already defined at %s:%d", kind, ns, meta.Name, first.File, first.Line),
			}))
			continue
		}
		seen[key] = d
	}
	return out
}

func identity(o Object) (kind string, m spec.Meta) {
	switch o := o.(type) {
	case *spec.StatefulSet:
		return spec.KindStatefulSet, o.Metadata
	case *spec.Service:
		return spec.KindService, o.Metadata
	case *spec.Namespace:
		return spec.KindNamespace, o.Metadata
	case *spec.Webhook:
		return spec.KindWebhook, o.Metadata
	case *spec.Secret:
		return spec.KindSecret, o.Metadata
	case *spec.Program:
		return spec.KindProgram, o.Metadata
	}
	panic(fmt.Sprintf("definition: unsupported object type %T", o))
}
