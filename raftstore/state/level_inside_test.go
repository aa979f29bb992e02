package state

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestCut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		in, path, want string
		found          bool
	}{
		{`{"a":1,"b":2}`, "a", `{"b":2}`, true},
		{`{"b":2}`, "a", `{"b":2}`, false},
		{`{"a":[{"b":1,"c":1},{"c":2}]}`, "a.b", `{"a":[{"c":1},{"c":2}]}`, true},
		{`{"a":{"x":{"b":1},"y":{"b":2,"c":3}}}`, "a.*.b", `{"a":{"x":{},"y":{"c":3}}}`, true},
		{`{"a":1}`, "a.b", `{"a":1}`, false},
	} {
		var tree any
		if err := json.Unmarshal([]byte(c.in), &tree); err != nil {
			t.Fatal(err)
		}
		found := cut(tree, strings.Split(c.path, "."))
		got, err := json.Marshal(tree)
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != c.want || found != c.found {
			t.Errorf("cutting %s from %s: got %s, %v, want %s, %v", c.path, c.in, got, found, c.want, c.found)
		}
	}
}

func TestUnknownFieldsAreDroppedOrRefused(t *testing.T) {
	t.Parallel()
	old := &Node{Name: "b", Version: "1"}
	added := []addedField{{"RegisterNode node.dns", droppable}, {"ScaleSet silent", required}}
	c, err := fitFields(&RegisterNode{Node: Node{Name: "a", DNS: "x", API: "y"}}, old, added)
	if r, ok := c.(*RegisterNode); err != nil || !ok || r.Node.DNS != "" || r.Node.API != "y" {
		t.Errorf("with a droppable field: got %+v, %v, want the registration without DNS", c, err)
	}
	if _, err := fitFields(&ScaleSet{Name: "web", Silent: []string{"web-1"}}, old, added); err == nil || !strings.Contains(err.Message, "ScaleSet.silent") {
		t.Errorf("with a required field: got %v, want a refusal that names ScaleSet.silent", err)
	}
	if c, err := fitFields(&ScaleSet{Name: "web"}, old, added); err != nil || c == nil {
		t.Errorf("without the required field: got %v, want no error", err)
	}
}

// A definition that uses a field which an older node lacks is refused, and the field is never dropped.
func TestDefinitionWithANewerFieldIsRefused(t *testing.T) {
	t.Parallel()
	p := []spec.Process{{Name: "main", Hooks: spec.Hooks{spec.HookPreStop: {HTTP: &spec.HTTPGet{Port: "80"}}}}}
	_, err := fitFields(&PutSet{Spec: spec.StatefulSetSpec{Processes: p}}, &Node{Name: "b"}, []addedField{{"PutSet spec.processes.hooks.*.http", required}})
	if err == nil || err.Reason != spec.ReasonNodeTooOld || !strings.Contains(err.Message, "hooks.*.http") {
		t.Errorf("with a hook that an older node does not know: got %v, want NodeTooOld", err)
	}
}

// A definition loses a field only if an older node does the same without it.
func TestDroppableFieldsOfDefinitions(t *testing.T) {
	t.Parallel()
	var got []string
	for _, f := range addedFields {
		if f.droppable && strings.HasPrefix(f.name, "Put") {
			got = append(got, f.name)
		}
	}
	want := []string{"PutSet keepReplicas", "PutSet probeRevisions", "PutSet spec.isolation", "PutService mayOpen", "PutSet spec.images", "PutService annotations", "PutProgram annotations", "PutSecret annotations"}
	if !slices.Equal(got, want) {
		t.Errorf("droppable fields of definitions: %q, want %q", got, want)
	}
}
