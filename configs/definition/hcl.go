package definition

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// rootBlocks are the blocks allowed at the top level of an HCL file.
var rootBlocks = map[string]struct {
	kind string
	spec reflect.Type
}{
	"statefulset": {spec.KindStatefulSet, reflect.TypeFor[spec.StatefulSetSpec]()},
	"service":     {spec.KindService, reflect.TypeFor[spec.ServiceSpec]()},
	"program":     {spec.KindProgram, reflect.TypeFor[spec.ProgramSpec]()},
	"namespace":   {spec.KindNamespace, reflect.TypeFor[spec.NamespaceSpec]()},
	"webhook":     {spec.KindWebhook, reflect.TypeFor[spec.WebhookSpec]()},
}

// labelled maps each block type that has a label to the list or map field that holds its items, and to the item field
// that the label sets.
var labelled = map[string]struct{ field, label string }{
	"volume":  {"volumes", "name"},
	"scratch": {"scratch", "name"},
	"init":    {"init", "name"},
	"process": {"processes", "name"},
	"port":    {"ports", "name"},
	"mount":   {"mounts", "volume"},
	"file":    {"files", "path"},
	"script":  {"scripts", "name"},
	"backup":  {"backups", "name"},
	"hook":    {"hooks", ""},

	"artifact": {"artifacts", "name"},
	"login":    {"logins", "name"},
	"database": {"databases", "name"},
}

// hclAliases are shorthands for fields that are nested more deeply in the native form.
var hclAliases = map[reflect.Type]map[string][]string{
	reflect.TypeFor[spec.UpdateStrategy](): {
		"partition":       {"rollingUpdate", "partition"},
		"max_unavailable": {"rollingUpdate", "maxUnavailable"},
		"role_last":       {"rollingUpdate", "roleLast"},
	},
	reflect.TypeFor[spec.StatefulSetSpec](): {"service": {"serviceName"}},
}

var metaAttributes = []string{"namespace", "labels", "annotations"}

// templated are the fields whose strings are templates.
var templated = map[reflect.Type][]string{
	reflect.TypeFor[spec.Exec]():        {"command", "args", "workingDir"},
	reflect.TypeFor[spec.ProgramSpec](): {"command", "args", "workingDir"},
	reflect.TypeFor[spec.EnvVar]():      {"value"},
	reflect.TypeFor[spec.File]():        {"path", "content"},
	reflect.TypeFor[spec.Mount]():       {"subPathExpr"},
	reflect.TypeFor[spec.Script]():      {"content"},
	reflect.TypeFor[spec.Probe]():       {"exec"},
	reflect.TypeFor[spec.HTTPGet]():     {"path", "host", "headers"},
	reflect.TypeFor[spec.TCPDial]():     {"host"},
	reflect.TypeFor[spec.GRPCCall]():    {"service"},
	reflect.TypeFor[spec.Hook]():        {"command"},
	reflect.TypeFor[spec.Backup]():      {"command"},
	reflect.TypeFor[spec.ProgramTLS]():  {"onCertificate"},

	reflect.TypeFor[spec.Replication]():        {"rejoin", "follow", "detach", "promote", "status"},
	reflect.TypeFor[spec.ProgramReplication](): {"command", "args"},
	reflect.TypeFor[spec.ProgramArchive]():     {"base", "check", "test", "restore"},
}

func isTemplated(f field) bool { return slices.Contains(templated[f.owner], f.name) }

// hclFile reads one part of an HCL file.
type hclFile struct {
	*parser
	tokens hclsyntax.Tokens
}

// blocks reads the top level of a part of the file.
func (h *hclFile) blocks(body *hclsyntax.Body) {
	for _, a := range sortedAttributes(body) {
		if slices.Contains(rootList(), a.Name) {
			h.errorf(h.node(a.NameRange, a.Name), `%s is a block. Write it as: %s "NAME" { ... }`, a.Name, a.Name)
			continue
		}
		h.errorf(h.node(a.NameRange, a.Name), "only blocks are allowed at the top level of a file (valid blocks: %s)%s",
			rootNames(), spec.DidYouMean(a.Name, rootList()))
	}
	for _, b := range body.Blocks {
		h.root(b)
	}
}

func rootList() []string {
	return []string{"statefulset", "service", "program", "namespace", "webhook", variableBlock}
}

func rootNames() string { return strings.Join(rootList(), ", ") }

func (h *hclFile) node(r hcl.Range, path string) *node {
	n := h.newNode(r.Start.Line, r.Start.Column, path)
	n.hcl = true
	return n
}

// root turns a top-level block into a native document.
func (h *hclFile) root(b *hclsyntax.Block) {
	at := h.node(b.TypeRange, b.Type)
	if b.Type == variableBlock { // see declareVariables
		if h.declared == nil {
			h.errorf(at, "a variable block must be at the start of a line")
		}
		return
	}

	t, ok := rootBlocks[b.Type]
	if !ok {
		h.errorf(at, "unknown block %q (valid blocks: %s)%s", b.Type, rootNames(), spec.DidYouMean(b.Type, rootList()))
		return
	}
	label, ok := h.label(b, at)
	if !ok {
		return
	}

	doc := at.derive(object)
	doc.path = b.Type + "." + label.text
	label.path = doc.path
	meta, body := doc.derive(object), doc.derive(object)
	meta.set("name", label)
	doc.set("apiVersion", doc.str(spec.APIVersion))
	doc.set("kind", doc.str(t.kind))
	doc.set("metadata", meta)
	doc.set("spec", body)

	h.body(b.Body, t.spec, body, meta)
	h.defineNative(t.kind, doc)
}

// label returns the single label of a block.
func (h *hclFile) label(b *hclsyntax.Block, at *node) (*node, bool) {
	if len(b.Labels) != 1 {
		h.errorf(at, "block %q requires exactly one name, as in: %s \"NAME\" { ... }", b.Type, b.Type)
		return nil, false
	}
	n := h.node(b.LabelRanges[0], at.path)
	n.kind, n.text = str, b.Labels[0]
	return n, true
}

func sortedAttributes(b *hclsyntax.Body) []*hclsyntax.Attribute {
	return slices.SortedFunc(maps.Values(b.Attributes), func(a, b *hclsyntax.Attribute) int { return a.SrcRange.Start.Byte - b.SrcRange.Start.Byte })
}

// body adds the contents of a block to n, which represents a struct of type t. Metadata attributes go into meta, which is
// nil where they are not allowed.
func (h *hclFile) body(b *hclsyntax.Body, t reflect.Type, n, meta *node) {
	for _, a := range sortedAttributes(b) {
		at := h.node(a.NameRange, join(n.path, a.Name))
		if meta != nil && slices.Contains(metaAttributes, a.Name) {
			f, _ := findField(reflect.TypeFor[spec.Meta](), a.Name)
			meta.keys = append(meta.keys, entry{a.Name, at, h.expr(a.Expr, f.typ, false, at.path)})
			continue
		}
		h.attribute(a.Name, at, a.Expr, t, n, meta != nil)
	}
	for _, blk := range b.Blocks {
		h.block(blk, t, n, meta != nil)
	}
}

func (h *hclFile) attribute(name string, at *node, expr hclsyntax.Expression, t reflect.Type, n *node, top bool) {
	if deep := hclAliases[t][name]; deep != nil {
		h.alias(deep, at, expr, t, n)
		return
	}
	f, ok := hclField(t, name)
	if items, isBlock := findField(t, labelled[name].field); !ok && isBlock {
		h.errorf(at, "%s is a block. Write it as: %s", name, shape{h.withConstant(at, expr)}.field(items.typ, items.name))
		n.markBroken(items, at)
		return
	}
	if !ok {
		h.unknownName(name, h.withConstant(at, expr), t, n, "attribute", top)
		return
	}
	h.put(n, f.name, at, h.expr(expr, f.typ, isTemplated(f), at.path))
}

// withConstant returns a node at the position of at, with the value of expr if that is a simple constant.
func (h *hclFile) withConstant(at *node, expr hclsyntax.Expression) *node {
	got := at.derive(null)
	if v, diags := template.Constant(expr, h.work); !diags.HasErrors() && v.Type().IsPrimitiveType() {
		h.value(v, expr.Range(), got)
	}
	return got
}

// alias stores the value of a shorthand at its native path.
func (h *hclFile) alias(deep []string, at *node, expr hclsyntax.Expression, t reflect.Type, n *node) {
	f, _ := findField(t, deep[0])
	if len(deep) == 1 {
		h.put(n, f.name, at, h.expr(expr, f.typ, false, at.path))
		return
	}
	inner := n.get(deep[0])
	if inner == nil {
		inner = at.derive(object)
		inner.path = n.path
		n.set(deep[0], inner)
	}
	sub, _ := findField(elem(f.typ), deep[1])
	h.put(inner, sub.name, at, h.expr(expr, sub.typ, false, at.path))
}

func (h *hclFile) put(n *node, key string, at, val *node) {
	if n.get(key) != nil {
		h.errorf(at, "specified more than once")
		return
	}
	n.keys = append(n.keys, entry{key, at, val})
}

// hclField finds a field by its name in snake_case.
func hclField(t reflect.Type, name string) (field, bool) {
	return xslices.Find(fields(t), func(f field) bool { return f.hclName == name })
}

// confusedBlocks maps a block to the one whose fields are often put into it by mistake.
var confusedBlocks = map[reflect.Type]struct {
	typ   reflect.Type
	place string
}{
	reflect.TypeFor[spec.StatefulSetSpec](): {reflect.TypeFor[spec.Process](), `in a process "NAME" { ... } block`},
	reflect.TypeFor[spec.Process]():         {reflect.TypeFor[spec.StatefulSetSpec](), "directly in the statefulset block"},
}

func (h *hclFile) unknownName(name string, at *node, t reflect.Type, in *node, what string, top bool) {
	if other, ok := confusedBlocks[t]; ok {
		if f, ok := hclField(other.typ, cmp.Or(labelled[name].field, name)); ok && name != "name" {
			h.errorf(at, "%s belongs %s. Write it there as: %s", name, other.place, shape{at}.field(f.typ, f.name))
			return
		}
	}

	hclName := func(f field) string { return f.hclName }
	ofThatType := xslices.Filter(fields(t), func(f field) bool { return snake(elem(f.typ).Name()) == strings.TrimSuffix(name, "s") })
	if len(ofThatType) > 1 && elem(ofThatType[0].typ).Kind() == reflect.Struct {
		h.errorf(at, "unknown %s %q. Use one of: %s", what, name, strings.Join(xslices.Map(ofThatType, hclName), ", "))
		return
	}

	names := xslices.Map(fields(t), hclName)
	for b, l := range labelled {
		if _, ok := findField(t, l.field); ok {
			names = append(names, b)
		}
	}
	for a := range hclAliases[t] {
		names = append(names, a)
	}
	if top {
		names = append(names, metaAttributes...)
	}
	slices.Sort(names)
	names = slices.Compact(names) // a block can have the same name as its field

	h.errorf(at, "unknown %s %q%s", what, name, h.suggestOnce(name, names, nestedForms(t, name, at)))

	if meant, ok := hclField(t, nearestField(name, names)); ok {
		in.markBroken(meant, at)
	}
}

// markBroken records that an error was about field f of n, so that the field is not also reported as missing.
func (n *node) markBroken(f field, at *node) {
	if n.get(f.name) == nil {
		n.child(f.name, null, at).broken = true
	}
}

// attributeField finds a field that t's block has under another name, or takes from the metadata.
func attributeField(t reflect.Type, name string, top bool) (f field, ok bool) {
	if top && slices.Contains(metaAttributes, name) {
		return findField(reflect.TypeFor[spec.Meta](), name)
	}
	for _, step := range hclAliases[t][name] {
		f, ok = findField(t, step)
		t = elem(f.typ)
	}
	return f, ok
}

// block adds a block inside another.
func (h *hclFile) block(b *hclsyntax.Block, t reflect.Type, n *node, top bool) {
	at := h.node(b.TypeRange, join(n.path, b.Type))
	if l, ok := labelled[b.Type]; ok {
		if f, ok := findField(t, l.field); ok {
			h.item(b, at, f, l.label, n)
			return
		}
	}

	f, ok := hclField(t, b.Type)
	if !ok {
		f, ok = attributeField(t, b.Type, top)
	}
	if !ok {
		h.unknownName(b.Type, at, t, n, "block", top)
		return
	}
	if elem(f.typ).Kind() != reflect.Struct {
		h.errorf(at, "%s is not a block. Write it as: %s", b.Type, shape{at}.field(f.typ, f.name))
		if _, isOwn := findField(t, f.name); isOwn {
			n.markBroken(f, at)
		}
		return
	}
	if len(b.Labels) > 0 {
		h.errorf(at, "block %q does not accept a name. Write it as: %s { ... }", b.Type, b.Type)
	}

	val := at.derive(object)
	h.body(b.Body, elem(f.typ), val, nil)
	h.put(n, f.name, at, val)
}

// item adds a block to the list or map that it belongs to. The block needs a label, except that a label field that can be
// a template may be set inside the block instead.
func (h *hclFile) item(b *hclsyntax.Block, at *node, f field, labelField string, n *node) {
	et := f.typ.Elem()
	val := at.derive(object)
	if f.typ.Kind() == reflect.Map { // hooks
		label, ok := h.label(b, at)
		if !ok {
			return
		}
		val.path = at.path + "." + label.text
		all := n.child(f.name, object, at)
		h.body(b.Body, et, val, nil)
		h.put(all, camel(label.text), at, val)
		return
	}

	lf, _ := findField(et, labelField)
	if len(b.Labels) > 0 || !isTemplated(lf) || b.Body.Attributes[snake(labelField)] == nil {
		label, ok := h.label(b, at)
		if !ok {
			return
		}
		if isTemplated(lf) && (strings.Contains(label.text, "${") || strings.Contains(label.text, "%{")) {
			h.errorf(label, "a block name cannot be a template. Put the template in a field of the block instead: %s { %s = \"...\" }",
				b.Type, snake(labelField))
		}
		val.path = at.path + "." + label.text
		label.path = val.path
		val.keys = append(val.keys, entry{labelField, label, label})
	}

	all := n.child(f.name, list, at)
	if all.kind != list && !all.broken {
		h.errorf(at, "%s is already specified as an attribute, so it cannot also be a block", snake(f.name))
		return
	}
	h.body(b.Body, et, val, nil)
	all.items = append(all.items, val)
}

// elem returns the type that t points to, or t if it is not a pointer.
func elem(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// camel converts an HCL name to its native form.
func camel(s string) string {
	parts := strings.Split(s, "_")
	for i, p := range parts[1:] {
		if p != "" {
			parts[i+1] = strings.ToUpper(p[:1]) + p[1:]
		}
	}
	return strings.Join(parts, "")
}

func path(parent string, i int) string { return fmt.Sprintf("%s[%d]", parent, i) }
