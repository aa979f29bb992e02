package definition

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// variableBlock is the type of the top-level block that declares a variable.
const variableBlock = "variable"

var variableAttributes = []string{"type", "default", "description"}

// Var is the value of a variable as the user typed it on the command line.
type Var struct{ Name, Value string }

// variable is one declaration.
type variable struct {
	name  string
	in    *parser
	at    *node
	typ   cty.Type
	value *cty.Value // nil until it has one
}

// variables holds the declarations of all files by name. Several files may declare the same name.
type variables map[string][]*variable

// variableValue returns the value of var.NAME. The file's own declaration comes first, so that files which work alone
// also work together.
func (p *parser) variableValue(name string) (cty.Value, error) {
	all := p.variables[name]
	switch own := p.declared[name]; {
	case p.variables == nil:
		return cty.NilVal, errors.New("the value of a variable cannot refer to a variable")
	case own != nil:
		return *own.value, nil
	case len(all) == 1:
		return *all[0].value, nil
	case len(all) > 1:
		return cty.NilVal, fmt.Errorf("variable %q is ambiguous, because both %s and %s declare it. "+
			"Declare it in this file too, or in only one file", name, all[0].in.file, all[1].in.file)
	}
	return cty.NilVal, p.variables.undeclared(name, p.work)
}

func (vs variables) undeclared(name string, work *template.Budget) error {
	work.Spend(template.Work(len(vs)) * nodeWork)
	if near := spec.DidYouMean(name, slices.Sorted(maps.Keys(vs))); near != "" {
		return fmt.Errorf("variable %q is not declared%s", name, near)
	}
	return fmt.Errorf("variable %q is not declared. To declare it, add this block to an HCL file: variable %[1]q {}", name)
}

// readVariables reads the declarations of all files and assigns their values. After an error, the definitions must not be read.
// reading is called before each file.
func (o Options) readVariables(parsers []*parser, work *template.Budget, reading func(*parser)) (diags []Diagnostic) {
	vs := variables{}
	for _, p := range parsers {
		reading(p)
		p.declareVariables(vs)
		diags = append(diags, p.diags...)
	}
	if len(diags) > 0 {
		return diags
	}

	// Values on the command line override those from files.
	for _, f := range o.VarFiles {
		p := &parser{file: f.Name, src: f.Data, dir: f.Dir, work: work}
		reading(p)
		p.assignVariables(vs)
		diags = append(diags, p.diags...)
	}
	for _, v := range o.Vars {
		p := &parser{file: "--var " + v.Name, dir: ".", work: work}
		reading(p)
		p.assignText(vs, v)
		for _, d := range p.diags {
			diags = append(diags, Diagnostic{File: d.File, Message: d.Message})
		}
	}

	if HasErrors(diags) {
		return diags
	}
	for _, p := range parsers {
		p.variables = vs
		diags = append(diags, p.unassigned()...)
	}
	return diags
}

// unassigned reports the file's variables that have no value.
func (p *parser) unassigned() (diags []Diagnostic) {
	for _, v := range p.declared {
		if v.value == nil {
			diags = append(diags, p.at(v.at, "a value is required, because the variable has no default. "+
				"Specify it with --var %s=VALUE or --var-file FILE", v.name))
		}
	}
	SortDiagnostics(diags)
	return diags
}

// declareVariables reads only the variable blocks of a file, because a block may use variables that are declared after it.
func (p *parser) declareVariables(vs variables) {
	if !mayDeclare(p.src) || !(Source{Name: p.file, Data: p.src}).IsHCL() || !validText(p.src) {
		return
	}
	src := p.src
	p.declared = map[string]*variable{}
	p.parseHCL(src, partSize, func(h *hclFile, body *hclsyntax.Body) {
		for _, b := range body.Blocks {
			if b.Type == variableBlock {
				h.declare(b, vs)
			}
		}
	})
	p.src = src
}

// mayDeclare reports whether a line begins like a variable block. Other files are parsed only once.
func mayDeclare(src []byte) bool {
	for line := range bytes.Lines(src) {
		if bytes.HasPrefix(bytes.TrimLeft(line, " \t\ufeff"), []byte(variableBlock)) {
			return true
		}
	}
	return false
}

func (h *hclFile) declare(b *hclsyntax.Block, vs variables) {
	at := h.node(b.TypeRange, b.Type)
	label, ok := h.label(b, at)
	if !ok {
		return
	}

	at.path += "." + label.text
	v := &variable{name: label.text, in: h.parser, at: at, typ: cty.DynamicPseudoType}
	if !hclsyntax.ValidIdentifier(v.name) {
		h.errorf(at, "invalid variable name %q: expected a letter or underscore, followed by letters, digits, underscores or dashes", v.name)
	} else if first := h.declared[v.name]; first != nil {
		h.errorf(at, "the variable is already declared at line %d", first.at.line)
	}
	h.declared[v.name], vs[v.name] = v, append(vs[v.name], v)

	for _, a := range sortedAttributes(b.Body) {
		if !slices.Contains(variableAttributes, a.Name) {
			h.errorf(h.node(a.NameRange, join(at.path, a.Name)), "unknown attribute %q%s", a.Name, h.suggestOnce(a.Name, variableAttributes, nil))
		}
	}
	for _, inner := range b.Body.Blocks {
		h.errorf(h.node(inner.TypeRange, join(at.path, inner.Type)), "unknown block %q%s", inner.Type, h.suggestOnce(inner.Type, variableAttributes, nil))
	}

	typed := b.Body.Attributes["type"]
	if typed != nil {
		if v.typ, ok = variableType(typed.Expr); !ok {
			h.errorf(h.node(typed.Expr.Range(), at.path+".type"), "invalid type: expected string, number, bool, list(TYPE), map(TYPE) or any, without quotes")
			return
		}
	}
	if a := b.Body.Attributes["default"]; a != nil {
		h.assign(a.Expr, at.path+".default", []*variable{v})
		if typed == nil && v.value != nil {
			v.typ = inferredType(*v.value)
			h.set(v, *v.value, at)
		}
	}
}

var simpleTypes = map[string]cty.Type{"string": cty.String, "number": cty.Number, "bool": cty.Bool, "any": cty.DynamicPseudoType}

// variableType reads a type. It supports neither sets nor object types, because the budget does not cover conversions to them.
func variableType(e hclsyntax.Expression) (cty.Type, bool) {
	call, ok := e.(*hclsyntax.FunctionCallExpr)
	if !ok || len(call.Args) != 1 {
		t, ok := simpleTypes[hcl.ExprAsKeyword(e)]
		return t, ok
	}
	switch item, ok := variableType(call.Args[0]); {
	case ok && call.Name == "list":
		return cty.List(item), true
	case ok && call.Name == "map":
		return cty.Map(item), true
	}
	return cty.NilType, false
}

// inferredType returns the type of a variable that has only a default.
func inferredType(v cty.Value) cty.Type {
	switch t := v.Type(); {
	case v.IsNull():
		return cty.DynamicPseudoType
	case t.IsPrimitiveType():
		return t
	case kindOf(t) == object:
		return cty.Map(cty.DynamicPseudoType)
	}
	return cty.List(cty.DynamicPseudoType)
}

// assignVariables reads a file of NAME = VALUE lines. A name that is not declared is only a warning, because one such file
// may serve several definitions.
func (p *parser) assignVariables(vs variables) {
	if !validText(p.src) {
		p.errorf(nil, "the file is not valid UTF-8 text%s", encodingCause(p.src))
		return
	}
	p.parseHCL(p.src, len(p.src), func(h *hclFile, body *hclsyntax.Body) {
		for _, b := range body.Blocks {
			h.errorf(h.node(b.TypeRange, b.Type), "a variable file cannot contain blocks. Write each value as: NAME = VALUE")
		}
		for _, a := range sortedAttributes(body) {
			if len(vs[a.Name]) > 0 {
				h.assign(a.Expr, a.Name, vs[a.Name])
				continue
			}
			h.work.Spend(errorWork + template.Work(len(vs))*nodeWork)
			h.warnf(h.node(a.NameRange, a.Name), "the value is ignored, because no definition declares this variable%s",
				spec.DidYouMean(a.Name, slices.Sorted(maps.Keys(vs))))
		}
	})
}

var numberText = regexp.MustCompile(`^-?[0-9]{1,30}(\.[0-9]{1,30})?$`)

// assignText assigns a value from the command line. Only lists and maps are written in HCL, so a string needs no quotes.
func (p *parser) assignText(vs variables, given Var) {
	text := given.Value
	if len(vs[given.Name]) == 0 {
		p.errorf(nil, "%v", vs.undeclared(given.Name, p.work))
	}
	for _, v := range vs[given.Name] {
		switch {
		case !validText([]byte(text)):
			p.errorf(nil, "the value is not valid UTF-8 text")
		case v.typ == cty.String || v.typ == cty.DynamicPseudoType:
			p.work.Spend(template.Work(len(text)) * lookupWork)
			v.value = new(template.String(text))
		case v.typ == cty.Number && numberText.MatchString(text):
			v.value = new(cty.MustParseNumberVal(text))
		case v.typ == cty.Bool && (text == "true" || text == "false"):
			v.value = new(cty.BoolVal(text == "true"))
		case v.typ == cty.Number:
			p.errorf(nil, "invalid value %q: expected a number", text)
		case v.typ == cty.Bool:
			p.errorf(nil, "invalid value %q: expected true or false", text)
		default:
			p.assignCollection(v, text)
		}
	}
}

func (p *parser) assignCollection(v *variable, text string) {
	errs, src := len(p.diags), []byte(v.name+" = "+text+"\n")
	p.parseHCL(src, len(src), func(h *hclFile, body *hclsyntax.Body) {
		if a := body.Attributes[v.name]; a != nil {
			h.assign(a.Expr, "", []*variable{v})
		}
	})
	if len(p.diags) > errs {
		example := `["a", "b"]`
		if v.typ.IsMapType() {
			example = `{a = "b"}`
		}
		p.errorf(nil, "write the value in HCL and quote it for the shell, as in: --var '%s=%s'", v.name, example)
	}
}

// assign evaluates an expression and stores its value in each of the variables.
func (h *hclFile) assign(e hclsyntax.Expression, path string, to []*variable) {
	at := h.node(e.Range(), path)
	value, err := h.evaluate(e)
	if err != nil {
		h.errorf(at, "%v", err)
		return
	}
	for _, v := range to {
		h.set(v, value, at)
	}
}

func (h *hclFile) set(v *variable, value cty.Value, at *node) {
	value, err := conform(value, v.typ, h.work)
	if err != nil {
		h.errorf(at, "%v", err)
		return
	}
	v.value = &value
}

// conform checks that a value has a type. Scalars are not converted, because the number 1.10 is not the string "1.10".
// An object becomes a map if its values allow that, because length does not accept objects.
func conform(v cty.Value, t cty.Type, work *template.Budget) (cty.Value, error) {
	work.Spend(nodeWork)
	if v.IsNull() || t == cty.DynamicPseudoType {
		return v, nil
	}
	switch want, got := kindOf(t), kindOf(v.Type()); {
	case want == str && (got == number || got == boolean):
		return v, fmt.Errorf("expected a string, got %s. Put the value in quotes", got)
	case want != got:
		return v, fmt.Errorf("expected %s, got %s", want, got)
	case t.IsPrimitiveType():
		return v, nil
	}

	entries := map[string]cty.Value{}
	for key, item := range v.Elements() {
		item, err := conform(item, t.ElementType(), work)
		if err != nil {
			return v, err
		}
		if t.IsMapType() {
			entries[key.AsString()] = item
		}
	}

	switch {
	case t.IsListType():
		return v, nil
	case len(entries) == 0:
		return cty.MapValEmpty(t.ElementType()), nil
	case allPrimitive(entries) && cty.CanMapVal(entries):
		return cty.MapVal(entries), nil
	}
	return v, nil
}

func allPrimitive(values map[string]cty.Value) bool {
	for _, v := range values {
		if !v.Type().IsPrimitiveType() {
			return false
		}
	}
	return true
}
