package definition

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"supd/supervisor/core/template"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// field is one JSON field of a struct of package spec, embedded ones included.
type field struct {
	name    string
	hclName string
	index   []int
	typ     reflect.Type
	owner   reflect.Type // the struct that declares it
}

// knownFields caches the results of fields, which every value of a file needs.
var knownFields sync.Map

// fields lists the JSON fields of a struct in order. The caller must not change the result.
func fields(t reflect.Type) []field {
	if known, ok := knownFields.Load(t); ok {
		return known.([]field)
	}

	var out []field
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && name == "" {
			for _, sub := range fields(f.Type) {
				sub.index = append([]int{i}, sub.index...)
				out = append(out, sub)
			}
			continue
		}
		if name == "" || name == "-" {
			continue
		}
		out = append(out, field{name: name, hclName: snake(name), index: []int{i}, typ: f.Type, owner: t})
	}

	knownFields.Store(t, out)
	return out
}

func findField(t reflect.Type, name string) (field, bool) {
	return xslices.Find(fields(t), func(f field) bool { return f.name == name })
}

var (
	typeEnv         = reflect.TypeFor[spec.Env]()
	typeQuantity    = reflect.TypeFor[spec.Quantity]()
	typeUnmarshaler = reflect.TypeFor[json.Unmarshaler]()
)

// numeric lists the string fields that also accept an unquoted number.
var numeric = map[string]bool{
	"mode": true, "umask": true, "user": true, "group": true, "supplementaryGroups": true,
}

// settingsField is the map whose values may also be numbers or booleans. The database gets their text.
const settingsField = "settings"

// acceptsNumber reports whether a string field of this type and name may be written as a number.
func acceptsNumber(t reflect.Type, name string) bool {
	return t == typeQuantity || name == "cpu" || numeric[name]
}

var octalText = regexp.MustCompile(`^[0-9]+$`)

// ignoredOnInput lists the fields that the server fills in, and the one that the output of apply adds.
var ignoredOnInput = map[string]bool{"status": true, "result": true}

// isIgnored distinguishes the status of an object from the replication command of that name.
func isIgnored(f field) bool {
	return ignoredOnInput[f.name] && f.owner != reflect.TypeFor[spec.Replication]()
}

// decode fills the struct that out points to, and records the position of each field. It returns warnings about
// values that are suspicious in any field of their type.
func (p *parser) decode(n *node, out any, at positions) []spec.Problem {
	d := decoder{parser: p, positions: at}
	d.value(n, reflect.ValueOf(out).Elem(), "", "")
	return d.warnings
}

type decoder struct {
	*parser
	positions positions
	warnings  []spec.Problem
}

// value decodes n into v. path is the native path, name the nearest field's name.
func (d *decoder) value(n *node, v reflect.Value, path, name string) {
	d.work.Spend(nodeWork/2 + template.Bytes(2*len(path)+len(n.text)))
	d.positions[path] = n
	if n.broken {
		d.failed[path] = true
	}
	if n.kind == null {
		return
	}

	errs, failed := len(d.diags), len(d.failed)
	defer func() {
		if len(d.diags) > errs && len(d.failed) == failed {
			d.failed[path] = true
		}
	}()

	if expected := expectedShape(n, elem(v.Type())); expected != "" {
		example := shape{n}.value(v.Type(), name)
		if isField := strings.HasSuffix("."+path, "."+name); isField {
			example = shape{n}.field(v.Type(), name)
		}
		d.wrongShape(n, expected, example)
		return
	}

	// Pointers and types with their own syntax are decoded regardless of their kind.
	switch {
	case v.Kind() == reflect.Pointer:
		e := reflect.New(v.Type().Elem())
		before := len(d.diags)
		d.value(n, e.Elem(), path, name)
		if len(d.diags) == before || v.Type().Elem().Kind() == reflect.Struct {
			v.Set(e)
		}
		return
	case v.Type() == typeEnv:
		d.env(n, v, path)
		return
	case hasOwnSyntax(v.Type()):
		d.unmarshal(n, v)
		return
	}

	switch v.Kind() {
	case reflect.Struct:
		d.structure(n, v, path)
	case reflect.Map:
		d.mapping(n, v, path, name)
	case reflect.Slice:
		d.slice(n, v, path, name)
	default:
		d.scalar(n, v, name)
	}

	if v.Type() == typeQuantity {
		if message := smallSizeWarning(spec.Quantity(v.String())); message != "" {
			d.warnings = append(d.warnings, spec.Problem{Path: path, Message: message, Warning: true})
		}
	}
}

func hasOwnSyntax(t reflect.Type) bool {
	return (reflect.PointerTo(t).Implements(typeUnmarshaler) && t.Kind() != reflect.Struct) || t.PkgPath() == "time"
}

// expectedShape describes the kind of value that type t needs, or returns "" if n is of that kind.
func expectedShape(n *node, t reflect.Type) string {
	unless := func(fits bool, expected string) string {
		if fits {
			return ""
		}
		return expected
	}

	isScalar := n.kind != list && n.kind != object
	switch {
	case t == typeEnv:
		return unless(!isScalar, "a list of {name, value} items or an object")
	case hasOwnSyntax(t):
		return unless(isScalar, "a single value")
	case t.Kind() == reflect.String:
		return unless(isScalar, str.String())
	case t.Kind() == reflect.Bool:
		return unless(n.kind == boolean, boolean.String())
	case t.Kind() == reflect.Slice:
		return unless(n.kind == list, list.String())
	case isComposite(t):
		return unless(n.kind == object, object.String())
	}
	return unless(n.kind == number, number.String())
}

func (d *decoder) structure(n *node, v reflect.Value, path string) {
	all := fields(v.Type())
	names := xslices.Map(all, func(f field) string { return f.name })
	for _, e := range n.keys {
		i := slices.Index(names, e.key)
		switch {
		case i >= 0 && !isIgnored(all[i]):
			d.value(e.val, v.FieldByIndex(all[i].index), join(path, e.key), e.key)
		case ignoredOnInput[e.key] && path == "":
		default:
			d.unknown(e, path, v.Type(), names)
		}
	}
}

func (d *decoder) unknown(e entry, path string, t reflect.Type, names []string) {
	key := e.key
	if meant := nearestField(key, names); meant != "" {
		d.failed[join(path, meant)] = true
	} else {
		d.failed[join(path, key)] = true
	}
	if e.at.hcl {
		key, names = snake(key), xslices.Map(names, snake)
	}
	d.errorf(e.at, "unknown field %q%s", key, d.suggestOnce(key, names, nestedForms(t, key, e.val)))
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

func (d *decoder) mapping(n *node, v reflect.Value, path, name string) {
	m := reflect.MakeMap(v.Type())
	for _, e := range n.keys {
		val := reflect.New(v.Type().Elem()).Elem()
		d.value(e.val, val, join(path, e.key), name)
		if isOmitted := name == settingsField && e.val.kind == null; !isOmitted { // an empty string is a value for a setting
			m.SetMapIndex(reflect.ValueOf(e.key), val)
		}
	}
	if m.Len() > 0 {
		v.Set(m)
	}
}

func (d *decoder) slice(n *node, v reflect.Value, path, name string) {
	d.work.Spend(template.Bytes(3 * len(n.items) * int(v.Type().Elem().Size()))) // the list is copied for validation
	v.Grow(len(n.items))
	for i, item := range n.items {
		at := fmt.Sprintf("%s[%d]", path, i)
		val := reflect.New(v.Type().Elem()).Elem()
		if item.kind == null {
			d.errorf(item, "list items must not be empty")
		}
		d.value(item, val, at, name)
		v.Set(reflect.Append(v, val))
	}
}

// env accepts a list of {name, value} items or an object. The order of the object's keys matters, because a variable can
// refer to earlier ones.
func (d *decoder) env(n *node, v reflect.Value, path string) {
	if n.kind == list {
		d.slice(n, v, path, "")
		return
	}
	var env spec.Env
	for i, e := range n.keys {
		at := fmt.Sprintf("%s[%d]", path, i)
		d.positions[at] = e.at
		x := spec.EnvVar{Name: e.key}
		d.value(e.val, reflect.ValueOf(&x.Value).Elem(), at+".value", "")
		env = append(env, x)
	}
	v.Set(reflect.ValueOf(env))
}

func (d *decoder) unmarshal(n *node, v reflect.Value) {
	raw := []byte(n.text)
	switch n.kind {
	case str:
		raw = quoteJSON(n.text)
	case number:
		if _, err := strconv.ParseFloat(n.text, 64); err != nil || !json.Valid(raw) {
			raw = quoteJSON(n.text)
		}
	default: // a boolean is already JSON
	}
	if err := v.Addr().Interface().(json.Unmarshaler).UnmarshalJSON(raw); err != nil {
		d.errorf(n, "%v", err)
	}
}

func quoteJSON(s string) []byte {
	b, err := json.Marshal(s)
	if err != nil {
		panic("definition: cannot marshal string: " + err.Error())
	}
	return b
}

func (d *decoder) scalar(n *node, v reflect.Value, name string) {
	switch v.Kind() {
	case reflect.String:
		ok := n.kind == str || (name == settingsField && (n.kind == number || n.kind == boolean))
		if n.kind == number && acceptsNumber(v.Type(), name) && (!numeric[name] || octalText.MatchString(n.text)) {
			ok = true
		}
		if !ok {
			d.wrongType(n, "expected a string, got %s. Put the value in quotes: %q", n.kind, n.text)
			return
		}
		v.SetString(n.text)
	case reflect.Bool:
		v.SetBool(n.text == "true")
	case reflect.Int, reflect.Int64:
		i, err := strconv.ParseInt(strings.TrimPrefix(n.text, "+"), 10, 64)
		if err != nil || v.OverflowInt(i) {
			d.errorf(n, "%s is not a valid integer", n.text)
			return
		}
		v.SetInt(i)
	case reflect.Uint64:
		u, err := strconv.ParseUint(n.text, 10, 64)
		if err != nil {
			d.errorf(n, "%s is not a valid non-negative integer", n.text)
			return
		}
		v.SetUint(u)
	default:
		panic(fmt.Sprintf("definition: no decoder for type %s", v.Type()))
	}
}

// snake converts a native name to its HCL form: mountPath becomes mount_path.
func snake(s string) string {
	var b strings.Builder
	for i, r := range s {
		if r >= 'A' && r <= 'Z' {
			if i > 0 && s[i-1] != '.' && s[i-1] != '_' {
				b.WriteByte('_')
			}
			r += 'a' - 'A'
		}
		b.WriteRune(r)
	}
	return b.String()
}

func validText(b []byte) bool { return utf8.Valid(b) && !slices.Contains(b, 0) }
