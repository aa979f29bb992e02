package definition

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
)

// A node is a value in a definition, with its position in the file. Every front end builds trees of nodes in the native
// shape, and a single decoder turns those trees into objects.
type node struct {
	kind      kind
	line, col int
	// path is the field as the file spells it.
	path string
	// text is the value of a string, or the source text of another scalar.
	text  string
	keys  []entry // of a map, in order
	items []*node // of a list
	// hcl means that suggestions for misspelled names use snake_case.
	hcl bool
	// unquoted is the source of an HCL value that is a name without quotes.
	unquoted string
	// reading says how faithfully YAML has read the value of a key.
	reading reading
	// broken means that an error was reported for the node, so it is not also reported as missing.
	broken bool
	// index maps the keys of a large map to their positions. It covers the first indexed keys, and find builds it.
	index   map[string]int
	indexed int
	work    *template.Budget
}

type entry struct {
	key string
	// at is the position of the key itself.
	at  *node
	val *node
}

type kind int

const (
	null kind = iota
	str
	number
	boolean
	list
	object
)

func (k kind) String() string {
	return [...]string{"null", "a string", "a number", "a boolean", "a list", "an object"}[k]
}

// get returns a field's value, or nil if n is nil or has no such field.
func (n *node) get(key string) *node {
	if i := n.find(key); i >= 0 {
		return n.keys[i].val
	}
	return nil
}

// find returns the index of a key in n.keys, or -1.
func (n *node) find(key string) int {
	keys := keysOf(n)
	if len(keys) < 32 {
		n.spend(template.Work(2+len(keys)) * compareWork / 2)
		return slices.IndexFunc(keys, func(e entry) bool { return e.key == key })
	}
	if n.index == nil {
		n.index = map[string]int{}
	}
	for ; n.indexed < len(keys); n.indexed++ {
		if _, ok := n.index[keys[n.indexed].key]; !ok {
			n.index[keys[n.indexed].key] = n.indexed
		}
	}
	n.spend(lookupWork + template.Work(len(key)))
	if i, ok := n.index[key]; ok {
		return i
	}
	return -1
}

// set adds or replaces a field. It ignores a nil value.
func (n *node) set(key string, val *node) {
	if val == nil {
		return
	}
	if i := n.find(key); i >= 0 {
		n.keys[i].val = val
		return
	}
	n.keys = append(n.keys, entry{key: key, at: val, val: val})
}

// child returns a field's value. If the field is missing, it adds an empty value of kind k at the position of at.
func (n *node) child(key string, k kind, at *node) *node {
	val := n.get(key)
	if val == nil {
		val = at.derive(k)
		n.set(key, val)
	}
	return val
}

// derive returns a new node at the position of n.
func (n *node) derive(k kind) *node {
	n.spend(nodeWork)
	return &node{kind: k, line: n.line, col: n.col, path: n.path, hcl: n.hcl, work: n.work}
}

func (n *node) str(s string) *node {
	n.spend(template.Bytes(len(s)) + template.Work(strings.Count(s, "{"))*5*lookupWork) // the cost of escaping it
	m := n.derive(str)
	m.text = s
	return m
}

func (n *node) num(i int) *node {
	m := n.derive(number)
	m.text = strconv.Itoa(i)
	return m
}

func (n *node) bool(b bool) *node {
	m := n.derive(boolean)
	m.text = strconv.FormatBool(b)
	return m
}

func (n *node) list(items ...*node) *node {
	m := n.derive(list)
	m.items = items
	return m
}

// word returns the text of a scalar, or "" if it is missing or null.
func (n *node) word() string {
	if n.missing() {
		return ""
	}
	return n.text
}

// contains reports whether the text of a scalar contains s.
func (n *node) contains(s string) bool {
	n.spend(lookupWork + template.Work(len(n.word())))
	return strings.Contains(n.word(), s)
}

// missing reports whether a field is absent or null.
func (n *node) missing() bool { return n == nil || n.kind == null }

// positions maps native paths to the nodes of an object.
type positions map[string]*node

// find returns the node at path, or at the nearest enclosing field that the file has. rest is the remainder of path.
func (p positions) find(path string) (n *node, rest string) {
	for at := path; ; {
		if n := p[at]; n != nil {
			return n, path[len(at):]
		}
		if at == "" {
			return nil, path
		}
		at = at[:max(0, strings.LastIndexAny(at, ".["))]
	}
}

// spell joins a field's path, as spelled in the file, with a native remainder.
func (p positions) spell(path, rest string) string {
	if root := p[""]; root != nil && root.hcl {
		rest = snake(rest)
		rest = strings.TrimPrefix(rest, ".spec")
		rest = strings.TrimPrefix(rest, ".metadata")
	}
	if path == "" {
		return strings.TrimPrefix(rest, ".")
	}
	return path + rest
}

// parser reads one file.
type parser struct {
	file  string
	src   []byte
	defs  []Definition
	diags []Diagnostic
	nodes int
	work  *template.Budget
	// docs are the file's YAML documents that have not been processed yet.
	docs []*node
	// maps are the ConfigMaps of all files.
	maps *configMaps
	// named are the Secrets and claims of all files.
	named   *namedDocs
	options Options
	// budgets and services are checked when all files are read.
	budgets  []budget
	services []service
	// lostSet means that a StatefulSet document has produced no definition, so a service may seem to select nothing.
	lostSet bool
	// failed holds the native paths in the current document that could not be read.
	failed map[string]bool
	// suggested holds the suggestions that errors about unknown fields have made.
	suggested []string
	// dir is the directory that file() reads from.
	dir string
	// declared are the variables of this file, and variables those of all files. variables is nil until all have values.
	declared  map[string]*variable
	variables variables
	evaluator *template.Inputs
}

// maxNodes limits the size of one file after aliases are expanded.
const maxNodes = 200000

// read parses the file. HCL definitions are decoded immediately, and YAML documents are collected for later.
func (p *parser) read() {
	f := Source{Name: p.file, Data: p.src}
	if f.IsUnit() {
		convert := "supctl convert -f " + spec.ShellWord(strings.Replace(p.file, "<stdin>", StdinName, 1)) + " -o hcl"
		p.diags = append(p.diags, Diagnostic{File: p.file, Message: "the file is a systemd unit. To turn it into a definition, run: " + convert})
		return
	}
	if !validText(f.Data) {
		p.diags = append(p.diags, Diagnostic{File: p.file, Message: "the file is not valid UTF-8 text" + encodingCause(f.Data)})
		return
	}
	if f.IsHCL() {
		p.parseHCL(f.Data, partSize, (*hclFile).blocks)
	} else {
		p.parseYAML(f.Data)
	}
	if len(p.defs)+len(p.docs)+len(p.declared)+len(p.diags) == 0 {
		p.diags = append(p.diags, Diagnostic{File: p.file, Message: "the file contains no definitions"})
	}
	if HasErrors(p.diags) && bytes.Contains(f.Data, []byte("\r")) && !bytes.Contains(f.Data, []byte("\n")) {
		p.diags = []Diagnostic{{File: p.file, Message: "the lines end with a carriage return only. Save the file with Unix or Windows line endings"}}
	}
}

// usedDocuments processes the documents that sets refer to by name, and keeps the others for later.
func (p *parser) usedDocuments() {
	var others []*node
	for _, n := range p.docs {
		if isUsedByName(n) {
			p.typed(n)
		} else {
			others = append(others, n)
		}
	}
	p.docs = others
}

// documents processes the remaining documents.
func (p *parser) documents() {
	for _, n := range p.docs {
		p.typed(n)
	}
}

func (p *parser) errorf(n *node, format string, args ...any) {
	p.work.Spend(errorWork)
	p.diags = append(p.diags, p.at(n, format, args...))
}

func (p *parser) warnf(n *node, format string, args ...any) {
	p.diags = append(p.diags, warning(p.at(n, format, args...)))
}

func (p *parser) at(n *node, format string, args ...any) Diagnostic {
	msg := fmt.Sprintf(format, args...)
	p.work.Spend(diagnosticWork + template.Bytes(len(msg)))
	d := Diagnostic{File: p.file, Message: msg}
	if n != nil {
		d.Line = n.line
		d.Column = n.col
		d.Path = n.path
	}
	return d
}

// define decodes a document in the native format and checks it.
func (p *parser) define(kind string, n *node) {
	def := Definition{File: p.file, Line: n.line, positions: positions{}}
	p.work.Spend(documentWork)
	p.failed = map[string]bool{}
	switch kind {
	case spec.KindStatefulSet:
		def.Object = &spec.StatefulSet{}
	case spec.KindService:
		def.Object = &spec.Service{}
	case spec.KindNamespace:
		o := &spec.Namespace{}
		if st := n.get("status"); !st.missing() && !st.get("rules").missing() { // distinguishes no rules from empty rules
			o.Status = &spec.NamespaceStatus{Rules: st.get("rules").text}
		}
		def.Object = o
	case spec.KindProgram:
		def.Object = &spec.Program{}
	case spec.KindWebhook:
		def.Object = &spec.Webhook{}
	}

	warnings := p.decode(n, def.Object, def.positions)
	def.unread = p.failed
	found := problems(def.Object)
	warnings = slices.DeleteFunc(warnings, func(w spec.Problem) bool {
		return slices.ContainsFunc(found, func(other spec.Problem) bool { return other.Path == w.Path })
	})

	for _, prob := range append(found, warnings...) {
		if p.work.Spend(diagnosticWork + template.Bytes(len(prob.Message))); !prob.Warning {
			p.work.Spend(errorWork)
		}
		if prob.Warning || !p.reported(prob.Path) {
			p.diags = append(p.diags, def.Diagnose(prob))
		}
	}

	p.checkEmptyValues(kind, &def)
	for _, d := range def.WarningsWithoutPool() {
		p.work.Spend(diagnosticWork + template.Bytes(len(d.Message)))
		p.diags = append(p.diags, d)
	}
	p.defs = append(p.defs, def)
}

// reported reports whether the field at path, or one inside or around it, had an error, so that it is not also reported as missing.
func (p *parser) reported(path string) bool {
	isInside := func(inner, outer string) bool {
		return strings.HasPrefix(inner, outer+".") || strings.HasPrefix(inner, outer+"[")
	}
	for f := range p.failed {
		if f == path || isInside(f, path) || isInside(path, f) {
			return true
		}
	}
	return false
}

// problems validates a copy with defaults.
func problems(o Object) []spec.Problem {
	switch o := o.(type) {
	case *spec.StatefulSet:
		c := *o
		c.Spec = o.Spec.Clone()
		spec.Default(&c)
		return spec.Validate(&c)
	case *spec.Service:
		c := *o
		c.Spec.Ports = append([]spec.Port(nil), o.Spec.Ports...)
		spec.DefaultService(&c)
		return spec.ValidateService(&c)
	case *spec.Namespace:
		return spec.ValidateNamespace(o)
	case *spec.Program:
		c := *o
		c.Spec = o.Spec.Clone()
		spec.DefaultProgram(&c)
		return spec.ValidateProgram(&c)
	case *spec.Webhook:
		c := *o
		spec.DefaultWebhook(&c)
		return spec.ValidateWebhook(&c)
	}
	return nil
}
