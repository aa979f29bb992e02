package server

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestShapesMatchTheRoutes(t *testing.T) {
	t.Parallel()
	shapes := routeShapes()
	for _, rt := range Routes() {
		key := rt.Method + " " + rt.Pattern
		sh := shapes[key]
		delete(shapes, key)
		if rt.Does != "" && rt.Method == http.MethodGet && sh.out == nil && sh.media == "" {
			t.Errorf("%s has no response type. Add a line to routeShapes", key)
		}
		for name := range strings.FieldsSeq(sh.parameters) {
			if parameterHelp[name] == "" {
				t.Errorf("parameter %s of %s is missing from parameterHelp", name, key)
			}
		}
	}
	if len(shapes) > 0 {
		t.Errorf("routeShapes has lines without a route: %q", slices.Sorted(maps.Keys(shapes)))
	}
	for _, name := range slices.Concat(booleanParameters, valueParameters) {
		if parameterHelp[name] == "" {
			t.Errorf("parameter %s is missing from parameterHelp", name)
		}
	}
}
