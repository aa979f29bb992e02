package definition

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// EncodeHCL writes an object as HCL that Decode reads back as the same object. Fields that the server fills in (uid,
// generation, status and so on) have no HCL form and are omitted. It returns an error for an invalid template.
func EncodeHCL(o Object) ([]byte, error) {
	w := &hclWriter{}
	switch o := o.(type) {
	case *spec.StatefulSet:
		w.root("statefulset", o.Metadata, o.Spec)
	case *spec.Service:
		w.root("service", o.Metadata, o.Spec)
	case *spec.Namespace:
		w.root("namespace", o.Metadata, o.Spec)
	case *spec.Webhook:
		w.root("webhook", o.Metadata, o.Spec)
	case *spec.Program:
		w.root("program", o.Metadata, o.Spec)
	default:
		return nil, fmt.Errorf("cannot write HCL: unsupported object type %T", o)
	}
	if w.err != nil {
		return nil, fmt.Errorf("cannot write HCL: %w", w.err)
	}
	return []byte(w.text.String()), nil
}

type hclWriter struct {
	text   strings.Builder
	indent int
	err    error
}

func (w *hclWriter) line(format string, args ...any) {
	w.text.WriteString(strings.Repeat("  ", w.indent))
	fmt.Fprintf(&w.text, format, args...)
	w.text.WriteByte('\n')
}

func (w *hclWriter) fail(format string, args ...any) {
	if w.err == nil {
		w.err = fmt.Errorf(format, args...)
	}
}

func (w *hclWriter) root(block string, m spec.Meta, body any) {
	w.line("%s %s {", block, quote(m.Name))
	w.indent++
	if m.Namespace != "" {
		w.line("namespace = %s", quote(m.Namespace))
	}
	w.stringMap("labels", m.Labels)
	w.stringMap("annotations", m.Annotations)
	w.body(reflect.ValueOf(body))
	w.indent--
	w.line("}")
}

func (w *hclWriter) stringMap(name string, m map[string]string) {
	if len(m) > 0 {
		w.line("%s = %s", name, w.value(reflect.ValueOf(m), false))
	}
}

// body writes the fields of a struct: attributes first, then blocks.
func (w *hclWriter) body(v reflect.Value) {
	var blocks []field
	for _, f := range fields(v.Type()) {
		fv := v.FieldByIndex(f.index)
		switch {
		case fv.IsZero():
		case w.isBlock(f, fv):
			blocks = append(blocks, f)
		default:
			w.line("%s = %s", attributeName(f), w.value(fv, isTemplated(f)))
		}
	}
	for _, f := range blocks {
		w.blocks(f, v.FieldByIndex(f.index))
	}
}

func attributeName(f field) string {
	if f.owner == reflect.TypeFor[spec.StatefulSetSpec]() && f.name == "serviceName" {
		return "service"
	}
	return snake(f.name)
}

// blockName returns the singular block name for the items of a list field, and the field that serves as the label.
func blockName(listField string) (name, label string, ok bool) {
	for _, n := range slices.Sorted(maps.Keys(labelled)) {
		if labelled[n].field == listField {
			return n, labelled[n].label, true
		}
	}
	return "", "", false
}

// isBlock reports whether a field is written as blocks: structs, and lists whose items
// have labels that need no template.
func (w *hclWriter) isBlock(f field, v reflect.Value) bool {
	if v.Type() == typeEnv {
		return false
	}
	t := elem(f.typ)
	switch t.Kind() {
	case reflect.Struct:
		return true
	case reflect.Map:
		_, _, ok := blockName(f.name)
		if ok {
			for _, k := range v.MapKeys() {
				ok = ok && camel(snake(k.String())) == k.String()
			}
		}
		return ok
	case reflect.Slice:
		_, label, ok := blockName(f.name)
		if !ok || t.Elem().Kind() != reflect.Struct {
			return false
		}
		lf, _ := findField(t.Elem(), label)
		for i := range v.Len() {
			s := v.Index(i).FieldByIndex(lf.index).String()
			if strings.Contains(s, "${") || strings.Contains(s, "%{") {
				return false
			}
		}
		return true
	}
	return false
}

func (w *hclWriter) blocks(f field, v reflect.Value) {
	if v.Kind() == reflect.Pointer {
		v = v.Elem()
	}

	name, label, _ := blockName(f.name)
	switch v.Kind() {
	case reflect.Struct:
		w.block(snake(f.name), v)
	case reflect.Map:
		for _, k := range sortedKeys(v) {
			w.block(name+" "+quote(snake(k.String())), v.MapIndex(k))
		}
	case reflect.Slice:
		for i := range v.Len() {
			item := reflect.New(v.Type().Elem()).Elem()
			item.Set(v.Index(i))
			lf, _ := findField(item.Type(), label)
			lv := item.FieldByIndex(lf.index)
			head := name + " " + quote(lv.String())
			lv.SetZero()
			w.block(head, item)
		}
	}
}

func (w *hclWriter) block(head string, v reflect.Value) {
	start := w.text.Len()
	w.line("%s {", head)
	w.indent++
	body := w.text.Len()
	w.body(v)
	w.indent--
	if w.text.Len() > body {
		w.line("}")
		return
	}
	whole := w.text.String()[:start]
	w.text.Reset()
	w.text.WriteString(whole)
	w.line("%s {}", head)
}

func sortedKeys(m reflect.Value) []reflect.Value {
	keys := m.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	return keys
}

// value writes an attribute's value.
func (w *hclWriter) value(v reflect.Value, tmpl bool) string {
	if v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	if env, ok := v.Interface().(spec.Env); ok {
		return w.env(env)
	}
	if d, ok := v.Interface().(spec.Duration); ok {
		return quote(strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String()))
	}
	if m, ok := v.Interface().(json.Marshaler); ok && v.Kind() != reflect.Struct {
		return w.marshalled(m)
	}

	switch v.Kind() {
	case reflect.String:
		if tmpl {
			return w.template(v.String())
		}
		return quote(v.String())
	case reflect.Slice:
		var items []string
		for i := range v.Len() {
			items = append(items, w.nested(v.Index(i), tmpl))
		}
		return w.wrap("[", items, "]")
	case reflect.Map:
		items := xslices.Map(sortedKeys(v), func(k reflect.Value) string { return objectKey(k.String()) + " = " + w.nested(v.MapIndex(k), tmpl) })
		return w.wrap("{", items, "}")
	case reflect.Struct:
		var items []string
		for _, f := range fields(v.Type()) {
			if fv := v.FieldByIndex(f.index); !fv.IsZero() {
				items = append(items, attributeName(f)+" = "+w.nested(fv, isTemplated(f)))
			}
		}
		return w.wrap("{", items, "}")
	}
	return fmt.Sprint(v.Interface())
}

func (w *hclWriter) nested(v reflect.Value, tmpl bool) string {
	w.indent++
	defer func() { w.indent-- }()
	return w.value(v, tmpl)
}

func (w *hclWriter) marshalled(m json.Marshaler) string {
	b, err := m.MarshalJSON()
	if err != nil {
		w.fail("%v", err)
		return "null"
	}
	var s string
	if json.Unmarshal(b, &s) == nil {
		return quote(s)
	}
	return string(b)
}

// wrap writes items on one line if they are short, and otherwise one per line.
func (w *hclWriter) wrap(open string, items []string, end string) string {
	if len(items) == 0 {
		return open + end
	}

	one := open + " " + strings.Join(items, ", ") + " " + end
	if open == "[" {
		one = open + strings.Join(items, ", ") + end
	}
	if len(one) <= 100 && !strings.Contains(one, "\n") {
		return one
	}

	in := strings.Repeat("  ", w.indent+1)
	var b strings.Builder
	b.WriteString(open + "\n")
	for _, it := range items {
		b.WriteString(in + it)
		switch { // a heredoc's end marker must be alone on its line
		case !strings.HasSuffix(it, "\nEOT"):
			b.WriteString(",")
		case open == "[":
			b.WriteString("\n" + in + ",")
		}
		b.WriteString("\n")
	}
	return b.String() + strings.Repeat("  ", w.indent) + end
}

// env writes an object if that loses no information, and otherwise a list.
func (w *hclWriter) env(env spec.Env) string {
	seen := map[string]bool{}
	plain := true
	for _, e := range env {
		plain = plain && e == spec.EnvVar{Name: e.Name, Value: e.Value} && !seen[e.Name]
		seen[e.Name] = true
	}
	var items []string
	for _, e := range env {
		if plain {
			items = append(items, objectKey(e.Name)+" = "+w.template(e.Value))
		} else {
			items = append(items, w.nested(reflect.ValueOf(e), false))
		}
	}
	if plain {
		return w.wrap("{", items, "}")
	}
	return w.wrap("[", items, "]")
}

// objectKey returns an object key, unquoted if HCL reads it as an identifier.
func objectKey(k string) string {
	isKeyword := k == "for" || k == "true" || k == "false" || k == "null"
	if hclsyntax.ValidIdentifier(k) && !isKeyword {
		return k
	}
	return quote(k)
}

var sequences = regexp.MustCompile(`(\$+|%+)\{`)

// quote returns s as a quoted string in which nothing is interpolated.
func quote(s string) string {
	return `"` + sequences.ReplaceAllStringFunc(escape(s), func(m string) string {
		c := m[:1]
		more := strings.Repeat(fmt.Sprintf(`\u%04x`, c[0]), len(m)-2)
		return more + c + c + "{"
	}) + `"`
}

func escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\t':
			b.WriteString(`\t`)
		case needsUnicodeEscape(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// needsUnicodeEscape reports whether r is a control character, a line or paragraph separator, or a byte order mark.
func needsUnicodeEscape(r rune) bool {
	isControl := r < ' ' || (r >= 0x7f && r < 0xa0)
	isSeparator := r == 0x2028 || r == 0x2029
	return isControl || isSeparator || r == 0xfeff
}

// template writes template text as a quoted string: literals escaped, sequences as they are.
func (w *hclWriter) template(text string) string {
	if _, diags := hclsyntax.ParseTemplate([]byte(text), "", hcl.InitialPos); diags.HasErrors() {
		w.fail("%q is not a valid template: %s", text, diags[0].Detail)
		return `""`
	}
	if doc, ok := heredoc(text); ok {
		return doc
	}
	return quoteTemplate(text)
}

// heredoc writes multi-line text as a heredoc. Heredocs have no escapes, so it reports false for text that cannot appear
// in one verbatim.
func heredoc(text string) (string, bool) {
	if !strings.HasSuffix(text, "\n") || strings.Count(text, "\n") < 2 || strings.ContainsAny(text, "\r\ufeff\u2028\u2029") {
		return "", false
	}
	end := "EOT"
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) == end {
			return "", false
		}
	}
	doc := "<<" + end + "\n" + text + end
	back, diags := hclsyntax.ParseConfig([]byte("a = "+doc+"\n"), "", hcl.InitialPos)
	if diags.HasErrors() || len(back.Body.(*hclsyntax.Body).Attributes) != 1 {
		return "", false
	}
	return doc, true
}

// quoteTemplate quotes valid template text.
func quoteTemplate(text string) string {
	// HCL's lexer finds no sequence after a lone carriage return. A space has the same length.
	toks, _ := hclsyntax.LexTemplate([]byte(strings.ReplaceAll(text, "\r", " ")), "", hcl.InitialPos)
	var b strings.Builder
	depth, from := 0, 0
	for _, t := range toks {
		before := depth
		depth += sequenceDepth(t.Type)
		switch {
		case before == 0 && depth == 1:
			b.WriteString(escape(text[from:t.Range.Start.Byte]))
			from = t.Range.Start.Byte
		case before == 1 && depth == 0:
			b.WriteString(text[from:t.Range.End.Byte])
			from = t.Range.End.Byte
		}
	}
	b.WriteString(escape(text[from:]))
	return `"` + b.String() + `"`
}
