package definition

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
	"supd/supervisor/test/manualtest"
)

// TestDefinitionPage checks that the manual's field tables match the types and their comments.
func TestDefinitionPage(t *testing.T) {
	t.Parallel()
	manualtest.Printed(t, *update, "../docs/reference/definition.md", "fields", printFields())
	manualtest.Printed(t, *update, "../docs/concepts/hooks.md", "hooks", printHooks())
}

// part is a type that occurs in definitions, with the names of all fields that have this type.
type part struct {
	Field

	names []string
}

func (p part) title() string { return strings.Join(p.names, ", ") }

// describes reports whether f has the part's fields. The port of a service has more of them than that of a process.
func (p part) describes(f Field) bool { return p.typ == f.typ && len(p.inner()) == len(f.inner()) }

// parts returns all types that occur in definitions, in the order of their first occurrence.
func parts() []*part {
	var out []*part
	find := func(f Field) *part {
		if i := slices.IndexFunc(out, func(p *part) bool { return p.describes(f) }); i >= 0 {
			return out[i]
		}
		return nil
	}
	var walk func(f Field)
	walk = func(f Field) {
		if f.typ == nil {
			return
		}
		name := f.Name()
		if name == "spec" {
			name = strings.TrimSuffix(f.Path, ".spec")
		}
		if f.Path == "service.spec.ports" {
			name = "ports of a service"
		}
		if p := find(f); p != nil {
			if !slices.Contains(p.names, name) && f.typ != reflect.TypeFor[spec.Hook]() {
				p.names = append(p.names, name)
			}
			return
		}
		if f.typ == reflect.TypeFor[spec.Hook]() {
			name = "a hook"
		}
		out = append(out, &part{Field: f, names: []string{name}})
		for _, in := range f.inner() {
			walk(in)
		}
	}
	for _, d := range definitions {
		f, _ := Explain(d.kind, "spec")
		walk(f)
	}
	meta, _ := Explain(spec.KindStatefulSet, "metadata")
	return append(out, &part{Field: meta, names: []string{"metadata"}})
}

func printFields() string {
	var b strings.Builder
	all := parts()
	link := func(f Field) string {
		i := slices.IndexFunc(all, func(p *part) bool { return p.describes(f) })
		if f.typ == nil || i < 0 {
			return f.Type
		}
		return fmt.Sprintf("[%s](#%s)", f.Type, manualtest.Anchor(all[i].title()))
	}
	for _, p := range all {
		fmt.Fprintf(&b, "### %s\n\n| field | HCL | type | description |\n|---|---|---|---|\n", p.title())
		for _, in := range p.inner() {
			hcl, _ := strings.CutSuffix(in.HCL, " = ...")
			if hcl != "" && !strings.HasPrefix(hcl, labelWord) {
				hcl = "`" + hcl + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", in.Name(), hcl, link(in), cell(in.Text))
		}
		b.WriteString("\n")
	}
	return b.String()
}

// cell escapes text for a Markdown table.
func cell(s string) string { return strings.ReplaceAll(s, "|", "\\|") }

func printHooks() string {
	var b strings.Builder
	b.WriteString("| hook | description |\n|---|---|\n")
	for _, name := range spec.HookNames() {
		fmt.Fprintf(&b, "| `%s` | %s |\n", name, cell(hookTexts()[name]))
	}
	return b.String()
}
