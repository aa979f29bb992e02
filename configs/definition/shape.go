package definition

import (
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// shape writes examples of the form that a field needs, in the syntax of the file. Where it can, an example reuses the
// value that the file has.
type shape struct{ got *node }

// field returns an example of a field of type t, with its key. name is the field's native name.
func (s shape) field(t reflect.Type, name string) string {
	t = elem(t)
	if !s.got.hcl {
		return s.pair(s.got.key(), s.value(t, name))
	}

	if block, label, ok := blockName(name); ok && isComposite(t) && t.Elem().Kind() == reflect.Struct {
		return block + " " + strconv.Quote(s.label(label)) + " { " + s.mainPair(t.Elem(), label) + " }"
	}
	return s.pair(s.got.key(), s.value(t, name)) // unlike a block, an attribute is also valid inside a block on one line
}

// key returns the last element of the node's path.
func (n *node) key() string { return n.path[strings.LastIndexByte(n.path, '.')+1:] }

func (s shape) pair(key, value string) string {
	if s.got.hcl {
		return key + " = " + value
	}
	return key + ": " + value
}

var (
	plainName   = regexp.MustCompile(`^[a-z][a-z0-9-]{0,30}$`)
	plainNumber = regexp.MustCompile(`^(0|[1-9][0-9]{0,8})$`)
	plainSize   = regexp.MustCompile(`^[0-9]{1,9}[KMGT]i$`)
	plainTime   = regexp.MustCompile(`^[0-9]{1,6}(ms|s|m|h)$`)
	plainPath   = regexp.MustCompile(`^/[\w./-]{0,100}$`)
	simpleLine  = regexp.MustCompile(`^[\w./-]+( [\w ./:=,@+-]*)?$`) // a shell would only split these at the spaces
)

// label returns an example of the field that identifies an item. Hooks have no such field.
func (s shape) label(field string) string {
	switch {
	case field == "":
		return snake(spec.HookPreStop)
	case s.got.kind == str && plainName.MatchString(s.got.text):
		return s.got.text
	}
	return strings.ToUpper(field)
}

// value returns an example of a value of type t, for the field with that native name or for one of its items.
func (s shape) value(t reflect.Type, name string) string {
	t = elem(t)
	word, _ := typeWord(t)
	switch {
	case t == typeEnv:
		return "{ " + s.pair("NAME", `"..."`) + " }"
	case t == reflect.TypeFor[spec.Hooks]():
		return "{ " + s.pair(spec.HookPreStop, s.value(t.Elem(), name)) + " }"
	case t.PkgPath() == "time":
		return `"2006-01-02T15:04:05Z"`
	case t.Kind() == reflect.Map:
		return "{ " + s.pair("KEY", s.value(t.Elem(), "")) + " }"
	case t.Kind() == reflect.Slice && slices.Contains([]string{"command", "exec", "args"}, name):
		return s.command(name)
	case t.Kind() == reflect.Slice:
		return "[" + s.value(t.Elem(), name) + "]"
	case t.Kind() == reflect.Struct:
		return s.object(t, name)
	}
	return s.scalar(word, name)
}

// scalar returns an example of the type that typeWord calls word.
func (s shape) scalar(word, name string) string {
	switch {
	case word == "duration" && plainTime.MatchString(s.got.text), word == "size" && plainSize.MatchString(s.got.text):
		return strconv.Quote(s.got.text)
	case word == "duration":
		return `"10s"`
	case word == "size":
		return `"10Gi"`
	case word == "boolean":
		value, ok := s.got.asBool()
		return strconv.FormatBool(value || !ok)
	case word == "string":
		return `"..."`
	case plainNumber.MatchString(s.got.text):
		return s.got.text
	case name == "port":
		return "8080"
	}
	return "1"
}

// command returns a command line as a list. supd runs no shell, so a line that may need one has to name it.
func (s shape) command(name string) string {
	const longest = 200
	line := s.got.text
	isLine := s.got.kind == str && s.got.key() == name && line != ""

	words := []string{"PROGRAM", "ARGUMENT"}
	switch {
	case isLine && len(line) <= longest && simpleLine.MatchString(line):
		words = strings.Fields(line)
	case name == "args":
		words = []string{"ARGUMENT", "ARGUMENT"}
	case isLine:
		words = []string{"sh", "-c", "COMMAND LINE"}
	}
	return "[" + strings.Join(xslices.Map(words, strconv.Quote), ", ") + "]"
}

func (s shape) object(t reflect.Type, name string) string {
	_, label, _ := blockName(name)
	if t == typeEnv.Elem() {
		label = "name"
	}
	if t == reflect.TypeFor[spec.HTTPGet]() && plainPath.MatchString(s.got.text) {
		return "{ " + s.mainPair(t, "") + ", " + s.pair("path", strconv.Quote(s.got.text)) + " }"
	}
	if label == "" {
		return "{ " + s.mainPair(t, "") + " }"
	}
	return "{ " + s.pair(label, strconv.Quote(s.label(label))) + ", " + s.mainPair(t, label) + " }"
}

// mainFields make the best example of an object that has one of them. Any other object shows its first field.
var mainFields = []string{"command", "exec", "port", "size", "content", "memory", "name"}

// mainPair returns an example of one field of a struct, other than its label. A block on one line cannot have more.
func (s shape) mainPair(t reflect.Type, label string) string {
	others := xslices.Filter(fields(t), func(f field) bool { return f.name != label })
	if len(others) == 0 {
		return ""
	}
	main := others[max(0, slices.IndexFunc(others, func(f field) bool { return slices.Contains(mainFields, f.name) }))]
	if s.got.hcl {
		return s.pair(main.hclName, s.value(main.typ, main.name))
	}
	return s.pair(main.name, s.value(main.typ, main.name))
}

// wrongShape reports a value of the wrong kind, with an example of the right form.
func (p *parser) wrongShape(n *node, expected, example string) {
	p.wrongType(n, "expected %s, got %s. For example: %s", expected, n.kind, example)
}

// wrongType reports an error that makes any other error about the same value redundant.
func (p *parser) wrongType(n *node, format string, args ...any) {
	p.errorf(n, format, args...)
	p.diags[len(p.diags)-1].isWrongType = true
}

// dropFollowOnErrors leaves one error for each value of the wrong type, among the diagnostics from index first.
func (p *parser) dropFollowOnErrors(first int) {
	causes := xslices.Filter(p.diags[first:], func(d Diagnostic) bool { return d.isWrongType })
	kept := slices.DeleteFunc(p.diags[first:], func(d Diagnostic) bool {
		isSameValue := func(c Diagnostic) bool {
			return c.Line == d.Line && c.Column == d.Column && strings.HasPrefix(d.Path, c.Path)
		}
		return !d.isWrongType && !d.Warning && slices.ContainsFunc(causes, isSameValue)
	})
	p.diags = p.diags[:first+len(kept)]
}

// want reports whether n is a list or an object, as k requires, and records an error if it is not. It is for values
// whose native type is unknown, such as those of a manifest.
func (p *parser) want(n *node, k kind) bool {
	if n.kind == k {
		return true
	}
	example := "[ITEM, ITEM]"
	if k == object {
		example = "{ " + shape{n}.pair("KEY", "VALUE") + " }"
	}
	p.wrongShape(n, k.String(), example)
	return false
}

// example returns the form of an object in a manifest, with its first supported fields, starting at its name.
func (t *kubeType) example() string {
	const most = 2
	names := t.supported()
	names = names[max(0, slices.Index(names, "name")):]
	return "{ " + strings.Join(names[:min(most, len(names))], ": ..., ") + ": ... }"
}
