package openapi

import (
	"encoding"
	"encoding/json"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// object is a JSON object of the description.
type object = map[string]any

func ofType(name string) object { return object{"type": name} }

func ref(section, name string) object { return object{"$ref": "#/components/" + section + "/" + name} }

// custom describes the types that have their own JSON encoding.
var custom = map[reflect.Type]object{
	reflect.TypeFor[time.Time]():        {"type": "string", "format": "date-time"},
	reflect.TypeFor[spec.Duration]():    {"type": "string", "description": "A duration with a unit, such as 30s or 1h30m."},
	reflect.TypeFor[spec.IntOrString](): {"anyOf": []object{ofType("integer"), ofType("string")}},
	reflect.TypeFor[spec.Bytes]():       {"anyOf": []object{ofType("integer"), ofType("string")}},
}

// schemas derives schemas from Go types, by the rules of encoding/json. Each named struct becomes a component.
type schemas struct {
	components map[string]object
	names      map[reflect.Type]string
	// input is set while request bodies are described. A struct that is first seen there has no required fields,
	// because a client may omit fields that a response always has.
	input bool
}

// of returns the schema of t. The caller may change its top level.
func (s *schemas) of(t reflect.Type) object {
	switch {
	case t.Kind() == reflect.Pointer:
		return s.of(t.Elem())
	case custom[t] != nil:
		return maps.Clone(custom[t])
	case t.Implements(reflect.TypeFor[json.Marshaler]()):
		return object{"nullable": true} // any value
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return ofType("string")
	}

	switch t.Kind() {
	case reflect.Bool:
		return ofType("boolean")
	case reflect.String:
		return ofType("string")
	case reflect.Float32, reflect.Float64:
		return ofType("number")
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "format": "int64"}
	case reflect.Slice, reflect.Array:
		if t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 {
			return object{"type": "string", "format": "byte"}
		}
		return object{"type": "array", "items": s.of(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Struct:
		if t.Name() == "" {
			return s.structure(t)
		}
		return ref("schemas", s.component(t))
	default:
		return object{"nullable": true}
	}
}

// anyOf returns a schema that matches each of the types.
func (s *schemas) anyOf(types []reflect.Type) object {
	if len(types) == 1 {
		return s.of(types[0])
	}
	var all []object
	for _, t := range types {
		all = append(all, s.of(t))
	}
	return object{"anyOf": all}
}

// component describes a named struct once, and returns the name of its component.
func (s *schemas) component(t reflect.Type) string {
	if name, ok := s.names[t]; ok {
		return name
	}
	name := capitalize(t.Name())
	if generic, argument, ok := strings.Cut(strings.TrimSuffix(name, "]"), "["); ok { // List[.../spec.Member] is MemberList
		name = argument[strings.LastIndexByte(argument, '.')+1:] + generic
	}
	if _, taken := s.components[name]; taken {
		name = capitalize(path.Base(t.PkgPath())) + name
	}
	s.names[t], s.components[name] = name, nil // reserved first, because a type may contain itself
	s.components[name] = s.structure(t)
	return name
}

func (s *schemas) structure(t reflect.Type) object {
	properties := object{}
	required := s.addFields(t, properties)
	out := object{"type": "object", "properties": properties}
	if len(required) > 0 && !s.input {
		out["required"] = required
	}
	return out
}

// addFields adds the fields of t to properties, and returns the names of those that are never omitted. A field hides
// one of the same name in an embedded struct.
func (s *schemas) addFields(t reflect.Type, properties object) (required []string) {
	var embedded []reflect.Type
	for i := range t.NumField() {
		f := t.Field(i)
		tag := strings.Split(f.Tag.Get("json"), ",")
		name := tag[0]
		if name == "" && f.Anonymous {
			embedded = append(embedded, f.Type)
			continue
		}
		if name == "" {
			name = f.Name
		}
		if name == "-" || !f.IsExported() || properties[name] != nil {
			continue
		}

		schema := s.of(f.Type)
		if !slices.Contains(tag[1:], "omitempty") && !slices.Contains(tag[1:], "omitzero") {
			required = append(required, name)
			if mayBeNull(f.Type) {
				schema = nullable(schema)
			}
		}
		properties[name] = schema
	}

	for _, e := range embedded {
		if e.Kind() == reflect.Pointer { // its fields are omitted if it is nil
			s.addFields(e.Elem(), properties)
			continue
		}
		required = append(required, s.addFields(e, properties)...)
	}
	return required
}

// mayBeNull reports whether a field that is never omitted can be null. The API returns an empty list or map as such.
// The exception is a member's probes, which are null if its node was not queried.
func mayBeNull(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer || t == reflect.TypeFor[[]spec.ProbeStatus]()
}

func nullable(schema object) object {
	if schema["$ref"] != nil { // a reference cannot have siblings
		schema = object{"allOf": []object{schema}}
	}
	schema["nullable"] = true
	return schema
}

func capitalize(word string) string {
	if word == "" {
		return ""
	}
	return strings.ToUpper(word[:1]) + word[1:]
}
