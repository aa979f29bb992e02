package definition

import (
	"cmp"
	"fmt"
	"go/ast"
	goparser "go/parser"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"sync"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Field is one field of a definition, or a definition as a whole.
type Field struct {
	// Path begins with the kind, as in "statefulset.spec.replicas". It has no list indexes.
	Path string `json:"path"`
	// Type is the type as shown to users, such as "duration" or "list of objects".
	Type string `json:"type"`
	// HCL is the field's syntax in HCL.
	HCL  string `json:"hcl"`
	Text string `json:"text"`
	// Fields are the nested fields. Only Explain fills them in, one level deep.
	Fields []Field `json:"fields,omitempty"`

	typ reflect.Type // the struct type that the field contains, or nil
}

// Name returns the last element of the path.
func (f Field) Name() string { return f.Path[strings.LastIndexByte(f.Path, '.')+1:] }

// definitions are the kinds that users define.
var definitions = []struct {
	kind, text string
	typ        reflect.Type
}{
	{spec.KindStatefulSet, "An ordered set of members, " +
		"each with a stable name, a stable address and its own persistent volumes.", reflect.TypeFor[spec.StatefulSet]()},
	{spec.KindService, "Gives a set's members a DNS name, " +
		"and optionally an address and node ports that forward connections to them.", reflect.TypeFor[spec.Service]()},
	{spec.KindProgram, "Defines how to run an image on these hosts, " +
		"by supplying defaults for the processes that use the image.", reflect.TypeFor[spec.Program]()},
	{spec.KindNamespace, "Defines what can run in a namespace and how many resources it can use. Cluster admins manage it.", reflect.TypeFor[spec.Namespace]()},
	{spec.KindWebhook, "Sends the problems of the whole cluster to a chat or a pager. Cluster admins manage it.", reflect.TypeFor[spec.Webhook]()},
}

// Explain describes a field of a definition and its nested fields. path is spelled as in YAML ("spec.updateStrategy") or
// as in HCL ("update_strategy"). "" means the whole definition.
func Explain(kind, path string) (Field, error) {
	for _, d := range definitions {
		if d.kind != kind {
			continue
		}
		f := Field{Path: strings.ToLower(kind), Type: "object", HCL: strings.ToLower(kind) + ` "NAME" { ... }`, Text: d.text, typ: d.typ}
		for _, name := range strings.FieldsFunc(path, func(r rune) bool { return r == '.' }) {
			name, _, _ = strings.Cut(name, "[")
			next, ok := f.find(name)
			if !ok {
				return Field{}, f.unknown(name)
			}
			f = next
		}
		f.Fields = f.inner()
		return f, nil
	}
	return Field{}, spec.Errorf(spec.CodeNotFound, "%s objects are not defined by users, so they have no fields to explain", strings.ToLower(kind))
}

// find returns the field of f with that name, in YAML or HCL spelling. A top-level HCL field may be in spec or metadata.
func (f Field) find(name string) (Field, bool) {
	if f.typ == reflect.TypeFor[spec.Hooks]() && slices.Contains(spec.HookNames(), camel(name)) {
		return Field{
			Path: f.Path + "." + camel(name),
			Type: "object",
			HCL:  `hook "` + snake(camel(name)) + `" { ... }`,
			Text: hookTexts()[camel(name)],
			typ:  reflect.TypeFor[spec.Hook](),
		}, true
	}
	inner := f.inner()
	want := strings.ToLower(camel(name))
	for _, in := range inner {
		if strings.ToLower(in.Name()) == want || labelled[snake(name)].field == in.Name() {
			return in, true
		}
	}
	for _, in := range inner {
		if top := in.Name(); !strings.Contains(f.Path, ".") && (top == "spec" || top == "metadata") {
			if deep, ok := in.find(name); ok {
				return deep, true
			}
		}
	}
	return Field{}, false
}

func (f Field) unknown(name string) error {
	names := xslices.Map(f.inner(), Field.Name)
	if len(names) == 0 {
		return spec.Errorf(spec.CodeNotFound, "%s has no field %q because its type is %s", f.Path, name, f.Type)
	}
	return spec.Errorf(spec.CodeNotFound, "%s has no field %q%s", f.Path, name, suggestFields(name, names))
}

// suggestFields returns the end of a message about an unknown field: the closest match, or else all valid fields.
func suggestFields(got string, names []string) string {
	if meant := nearestField(got, names); meant != "" {
		return fmt.Sprintf(". Did you mean %q?", meant)
	}
	return ". Valid fields: " + strings.Join(names, ", ")
}

// nearestField returns the name with a similar spelling, or else the longest one that got begins with, or else "".
func nearestField(got string, names []string) string {
	longest := ""
	for _, name := range names {
		if strings.HasPrefix(snake(got), snake(name)+"_") && len(name) > len(longest) {
			longest = name
		}
	}
	return cmp.Or(spec.Nearest(got, names), longest)
}

// nestedForms returns an example for each block of t that has a field of that name. got is the value in the file.
func nestedForms(t reflect.Type, name string, got *node) (forms []string) {
	for _, block := range fields(t) {
		if elem(block.typ).Kind() != reflect.Struct || isIgnored(block) {
			continue
		}
		f, found := hclField(elem(block.typ), snake(name))
		if !found {
			continue
		}

		example := shape{got}
		pair := example.pair(name, example.value(f.typ, f.name))
		if got.hcl {
			forms = append(forms, block.hclName+" { "+pair+" }")
		} else {
			forms = append(forms, block.name+": { "+pair+" }")
		}
	}
	return forms
}

// suggestOnce is suggestFields, but prefers the result of nestedForms to a guess, and gives each list only once for a file.
func (p *parser) suggestOnce(got string, names, nested []string) string {
	if len(nested) > 0 && spec.Nearest(got, names) == "" {
		return ". Write it as: " + strings.Join(nested, " or ")
	}

	text := suggestFields(got, names)
	if isList := nearestField(got, names) == ""; isList && slices.Contains(p.suggested, text) {
		return ""
	}
	p.suggested = append(p.suggested, text)
	return text
}

// inner returns the nested fields of f.
func (f Field) inner() []Field {
	if f.typ == nil {
		return nil
	}
	var out []Field
	if f.typ == reflect.TypeFor[spec.Hooks]() {
		for _, name := range spec.HookNames() {
			in, _ := f.find(name)
			out = append(out, in)
		}
		return out
	}

	for _, in := range fields(f.typ) {
		if isIgnored(in) || (f.typ == reflect.TypeFor[spec.Meta]() && !slices.Contains(written, in.name)) {
			continue
		}
		if isOnlyForServices(in) && !strings.HasPrefix(f.Path, "service.") {
			continue
		}
		typ, deep := typeWord(in.typ)
		if isTemplated(in) {
			typ = strings.Replace(typ, "string", "template", 1)
		}
		out = append(out, Field{Path: f.Path + "." + in.name, Type: typ, HCL: f.hcl(in), Text: fieldText(in), typ: deep})
	}
	return out
}

// isOnlyForServices reports whether validation refuses a field of a port in any other definition.
func isOnlyForServices(f field) bool {
	return f.owner == reflect.TypeFor[spec.Port]() && (f.name == "nodePort" || f.name == "targetPort")
}

// written lists the metadata fields that users set.
var written = []string{"name", "namespace", "labels", "annotations"}

// typeWord returns the user-facing name of a type, and the struct type that it contains, if any.
func typeWord(t reflect.Type) (string, reflect.Type) {
	t = elem(t)
	switch t {
	case reflect.TypeFor[spec.Duration]():
		return "duration", nil
	case reflect.TypeFor[spec.Quantity](), reflect.TypeFor[spec.Bytes]():
		return "size", nil
	case reflect.TypeFor[spec.IntOrString]():
		return "number or string", nil
	case reflect.TypeFor[spec.Hooks]():
		return "object", t
	}

	switch t.Kind() {
	case reflect.Bool:
		return "boolean", nil
	case reflect.String:
		return "string", nil
	case reflect.Struct:
		return "object", t
	case reflect.Slice:
		of, deep := typeWord(t.Elem())
		return "list of " + of + "s", deep
	case reflect.Map:
		return "map of strings", nil
	}
	return "number", nil
}

// labelWord describes a field that HCL writes as the label of a block.
const labelWord = "block name"

// hcl returns the HCL syntax of a field nested in f, or "" if HCL does not have the field.
func (f Field) hcl(in field) string {
	block, _, _ := strings.Cut(f.HCL, " ")
	switch {
	case !strings.Contains(f.Path, "."): // top-level fields are implied by the block's type and name, or inlined in its body
		return ""
	case labelled[block].label == in.name && isTemplated(in):
		return labelWord + ", or " + snake(in.name)
	case in.owner == reflect.TypeFor[spec.Meta]() && in.name == "name", labelled[block].label == in.name:
		return labelWord
	case slices.Contains([]string{"spec", "metadata"}, in.name):
		return ""
	}
	if block, _, ok := blockName(in.name); ok {
		return block + ` "NAME" { ... }`
	}
	if elem(in.typ).Kind() == reflect.Struct {
		return snake(in.name) + " { ... }"
	}
	return snake(in.name) + " = ..."
}

// fieldText returns the comment of a field in package spec.
func fieldText(f field) string {
	goName := f.owner.Field(f.index[len(f.index)-1]).Name
	return texts().fields[f.owner.Name()+"."+goName]
}

func hookTexts() map[string]string { return texts().hooks }

type comments struct {
	fields map[string]string // by "Type.Field"
	hooks  map[string]string // by the hook's name
}

// texts reads the comments of package spec.
var texts = sync.OnceValue(func() comments {
	out := comments{map[string]string{}, map[string]string{}}
	entries, err := spec.Source.ReadDir(".")
	if err != nil {
		panic(fmt.Sprintf("definition: cannot list embedded source files: %v", err))
	}
	for _, e := range entries {
		src, err := spec.Source.ReadFile(e.Name())
		if err != nil {
			panic(fmt.Sprintf("definition: cannot read embedded source file: %v", err))
		}
		file, err := goparser.ParseFile(token.NewFileSet(), e.Name(), src, goparser.ParseComments|goparser.SkipObjectResolution)
		if err != nil {
			panic(fmt.Sprintf("definition: cannot parse embedded source file: %v", err))
		}
		ast.Inspect(file, out.visit)
	}
	return out
})

func (c comments) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.TypeSpec:
		s, ok := n.Type.(*ast.StructType)
		if !ok {
			return false
		}
		for _, f := range s.Fields.List {
			for _, name := range f.Names {
				c.fields[n.Name.Name+"."+name.Name] = squeezeSpaces(f.Doc.Text())
			}
		}
	case *ast.ValueSpec:
		if len(n.Values) == 1 && strings.HasPrefix(n.Names[0].Name, "Hook") {
			if v, ok := n.Values[0].(*ast.BasicLit); ok {
				c.hooks[strings.Trim(v.Value, `"`)] = squeezeSpaces(n.Doc.Text())
			}
		}
	}
	return true
}

func squeezeSpaces(s string) string { return strings.Join(strings.Fields(s), " ") }
