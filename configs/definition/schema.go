package definition

import (
	"reflect"
	"time"

	"supd/supervisor/spec"
)

// jsonSchema is a schema or a part of one.
type jsonSchema = map[string]any

// Schema returns the JSON Schema of one document in native YAML or JSON, ready to be encoded as JSON. It follows the
// rules of the decoder, so it covers names and types but not what spec.Validate checks. It uses draft 7, which editors
// support best.
func Schema() map[string]any {
	types := schemaTypes{}
	var kinds []string
	var byKind []jsonSchema
	for _, d := range definitions {
		kinds = append(kinds, d.kind)
		byKind = append(byKind, jsonSchema{
			"if":   jsonSchema{"properties": jsonSchema{"kind": jsonSchema{"const": d.kind}}, "required": []string{"kind"}},
			"then": types.of(d.typ, ""),
		})
		top := types[d.typ.Name()]
		top["description"] = d.text
		for name := range ignoredOnInput {
			top["properties"].(jsonSchema)[name] = jsonSchema{"description": "Set by the server. It is ignored in a definition."}
		}
	}

	return jsonSchema{
		"$schema": "http://json-schema.org/draft-07/schema#", "title": "supd definition",
		"type": "object", "required": []string{"apiVersion", "kind", "metadata"},
		"properties": jsonSchema{"apiVersion": jsonSchema{"const": spec.APIVersion}, "kind": jsonSchema{"enum": kinds}},
		"allOf":      byKind, "definitions": types,
	}
}

// schemaTypes holds the schemas of structs, by the name of the type.
type schemaTypes map[string]jsonSchema

// orNull allows values of the given types. The decoder treats null as an omitted value.
func orNull(types ...string) jsonSchema { return jsonSchema{"type": append(types, "null")} }

// of returns the schema of a value of type t. name is the nearest field's name.
func (s schemaTypes) of(t reflect.Type, name string) jsonSchema {
	t = elem(t)
	switch {
	case t == typeEnv:
		out := orNull("array", "object")
		out["items"], out["additionalProperties"] = s.of(t.Elem(), ""), orNull("string")
		return out
	case t == reflect.TypeFor[spec.Hooks]():
		return s.hooks()
	case t == reflect.TypeFor[time.Time]():
		return orNull("string")
	case t == reflect.TypeFor[spec.Duration]():
		return jsonSchema{"anyOf": []jsonSchema{orNull("string"), {"const": 0}}}
	case t.Kind() != reflect.Struct && reflect.PointerTo(t).Implements(typeUnmarshaler):
		return orNull("string", "integer")
	}

	switch t.Kind() {
	case reflect.Struct:
		s.addStruct(t)
		return jsonSchema{"allOf": []jsonSchema{{"$ref": "#/definitions/" + t.Name()}}} // siblings of $ref are ignored
	case reflect.Map:
		out := orNull("object")
		out["additionalProperties"] = s.of(t.Elem(), name)
		return out
	case reflect.Slice:
		out := orNull("array")
		out["items"] = s.of(t.Elem(), name)
		return out
	case reflect.String:
		if name == settingsField {
			return orNull("string", "number", "boolean")
		}
		if acceptsNumber(t, name) {
			return orNull("string", "number")
		}
		return orNull("string")
	case reflect.Bool:
		return orNull("boolean")
	default:
		return orNull("integer")
	}
}

func (s schemaTypes) addStruct(t reflect.Type) {
	if s[t.Name()] != nil {
		return
	}
	properties := jsonSchema{}
	s[t.Name()] = closedObject(properties)
	for _, f := range fields(t) {
		if !isIgnored(f) {
			properties[f.name] = described(s.of(f.typ, f.name), fieldText(f))
		}
	}
}

func (s schemaTypes) hooks() jsonSchema {
	properties := jsonSchema{}
	for _, name := range spec.HookNames() {
		properties[name] = described(s.of(reflect.TypeFor[spec.Hook](), ""), hookTexts()[name])
	}
	return closedObject(properties)
}

// closedObject allows an object that has no other properties.
func closedObject(properties jsonSchema) jsonSchema {
	out := orNull("object")
	out["properties"], out["additionalProperties"] = properties, false
	return out
}

func described(schema jsonSchema, text string) jsonSchema {
	if text != "" {
		schema["description"] = text
	}
	return schema
}
