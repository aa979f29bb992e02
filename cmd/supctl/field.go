package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// objectTypes are the types of the API's objects.
var objectTypes = map[client.Resource]reflect.Type{
	client.StatefulSets: reflect.TypeFor[spec.StatefulSet](), client.Members: reflect.TypeFor[spec.Member](),
	client.Volumes: reflect.TypeFor[spec.Volume](), client.Services: reflect.TypeFor[spec.Service](),
	client.Programs: reflect.TypeFor[spec.Program](), client.Revisions: reflect.TypeFor[spec.Revision](),
	client.Nodes: reflect.TypeFor[spec.Node](), client.Namespaces: reflect.TypeFor[spec.Namespace](),
	client.Events: reflect.TypeFor[spec.Event](), client.Secrets: reflect.TypeFor[spec.Secret](),
	client.Webhooks: reflect.TypeFor[spec.Webhook](),
}

// kubernetesFields maps well-known Kubernetes fields to their names in supd.
var kubernetesFields = map[string]string{
	"lastTimestamp": "at", "spec.unschedulable": "spec.cordoned",
	"spec.nodeName": "spec.node", "status.podIP": "spec.ip", "status.startTime": "status.startedAt",
	"status.containerStatuses[0].restartCount": "status.restarts",
}

// objectField is the path of a field in an object.
type objectField struct {
	text  string
	steps []pathStep
}

// parseField parses "{.a.b}", ".a.b" or "a.b".
func parseField(text string) (objectField, error) {
	path := strings.TrimPrefix(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(text), "{"), "}"), ".")
	if path == "" {
		return objectField{}, usagef("missing field path: expected a path such as .metadata.name")
	}
	steps, err := parseSteps("." + cmp.Or(kubernetesFields[path], path))
	if err != nil {
		return objectField{}, usagef("invalid field path %q: %v", text, err)
	}
	return objectField{path, steps}, nil
}

// check rejects a field that the kind does not have, because a misspelled field would select everything or nothing.
func (f objectField) check(k kindOf) error {
	t := objectTypes[k.resource]
	for _, step := range f.steps {
		for t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct || step.kind != 'f' {
			return nil
		}

		fields := reflect.VisibleFields(t)
		names := make([]string, len(fields))
		for i, in := range fields {
			names[i], _, _ = strings.Cut(in.Tag.Get("json"), ",")
		}
		i := slices.Index(names, step.field)
		if i < 0 {
			fallback := "To see the available fields, run: supctl get " + k.word + " -o yaml"
			return usagef("%s have no field %s%s", k.resource, f.text, suggestion(step.field, nil, names, fallback))
		}
		t = fields[i].Type
	}
	return nil
}

// in returns the field's values in a decoded object, with commas between them.
func (f objectField) in(object any) string {
	words := xslices.Map(follow([]any{object}, f.steps), pathWord)
	return strings.Join(words, ",")
}

func decodeAny(raw json.RawMessage) (object any, err error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if err := d.Decode(&object); err != nil {
		return nil, spec.Errorf(spec.CodeInternal, "cannot decode an object in the daemon's response: %v", err)
	}
	return object, nil
}

// compareValues orders two values of a field: as numbers, times, sizes or names with an ordinal, else as text.
func compareValues(x, y string) int {
	if c, ok := compareAs(x, y, func(s string) (float64, error) { return strconv.ParseFloat(s, 64) }, cmp.Compare); ok {
		return c
	}
	if c, ok := compareAs(x, y, func(s string) (time.Time, error) { return time.Parse(time.RFC3339, s) }, time.Time.Compare); ok {
		return c
	}
	if c, ok := compareAs(x, y, func(s string) (int64, error) { return spec.Quantity(s).Bytes() }, cmp.Compare); ok {
		return c
	}
	return cmp.Or(cmp.Compare(stem(x), stem(y)), cmp.Compare(len(x), len(y)), cmp.Compare(x, y))
}

func compareAs[T any](x, y string, parse func(string) (T, error), compare func(T, T) int) (int, bool) {
	a, errA := parse(x)
	b, errB := parse(y)
	return compare(a, b), errA == nil && errB == nil
}

// stem is a name without the number at its end.
func stem(name string) string { return strings.TrimRight(name, "0123456789") }
