package state_test

import (
	"encoding"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// pathsOf lists the JSON paths of a type: through lists, and "*" for a map's keys.
func pathsOf(t reflect.Type, prefix string, into map[string]bool) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	switch {
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()), reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return
	case t.Kind() == reflect.Map:
		pathsOf(t.Elem(), prefix+"*.", into)
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			f := t.Field(i)
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			switch {
			case !f.IsExported() || name == "-":
			case f.Anonymous && name == "":
				pathsOf(f.Type, prefix, into)
			default:
				if name == "" {
					name = f.Name
				}
				into[prefix+name] = true
				pathsOf(f.Type, prefix+name+".", into)
			}
		}
	}
}

// Every field that was added to a released command must be listed in addedFields. Otherwise an older node could
// receive the field, and would stop applying the log.
func TestNewFieldsAreCounted(t *testing.T) {
	t.Parallel()
	path := filepath.Join("testdata", "fields")
	b, err := os.ReadFile(path)
	if err != nil && !*update {
		t.Fatal(err)
	}
	released, kinds := map[string]bool{}, map[string]bool{}
	for l := range strings.Lines(string(b)) {
		released[strings.TrimSpace(l)] = true
		kind, _, _ := strings.Cut(l, " ")
		kinds[kind] = true
	}
	added := map[string]bool{}
	for _, f := range state.Fields() {
		added[f] = true
	}
	all := map[string]bool{}
	for _, c := range state.Commands() {
		paths := map[string]bool{}
		pathsOf(reflect.TypeOf(c).Elem(), "", paths)
		for p := range paths {
			f := state.Kind(c) + " " + p
			all[f] = true
			counted := released[f]
			for path := f; path != "" && !counted; path = path[:max(0, strings.LastIndexByte(path, '.'))] {
				counted = added[path]
			}
			if kinds[state.Kind(c)] && !counted {
				t.Errorf("%q is new in a command that older versions know: put it at the end of addedFields", f)
			}
		}
	}
	for f := range added {
		if !all[f] {
			t.Errorf("state.Fields has %q, which no command has", f)
		}
	}
	if *update && len(released) == 0 {
		out := slices.Sorted(maps.Keys(all))
		if err := os.WriteFile(path, []byte(strings.Join(out, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// leveled returns a View with nodes of these levels.
func leveled(t *testing.T, levels map[string]state.Level) *state.View {
	t.Helper()
	v := state.New()
	add := func(c state.Command) {
		var res state.Result
		v, res = v.Apply(v.Index+1, state.Entry{At: at(int(v.Index)), Cmd: c})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	add(&state.InitCluster{ID: "c", Incarnation: "i", Zone: "z", Plan: "none"})
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		add(&state.RegisterNode{Node: state.Node{Name: name, ID: name + ".1", Run: "r", Version: "v" + name, Level: levels[name]}})
	}
	return v
}

func TestNothingIsProposedThatANodeDoesNotUnderstand(t *testing.T) {
	t.Parallel()
	own := state.OwnLevel()
	cmds := state.Commands()
	newest := cmds[len(cmds)-1]
	before := own
	before.Commands--
	v := leveled(t, map[string]state.Level{"a": own, "b": before})
	if _, err := v.Fit(newest); err == nil || err.Reason != "NodeTooOld" || !strings.Contains(err.Message, "node b (supd vb)") {
		t.Errorf("the newest command with an older node: got %v, want NodeTooOld for node b", err)
	}
	if _, err := v.Fit(&state.SetStopping{}); err != nil {
		t.Error(err)
	}
	if _, err := leveled(t, map[string]state.Level{"a": own, "b": own}).Fit(newest); err != nil {
		t.Error(err)
	}
	// A node that registers no level has the level of the first release.
	if l, who, _ := leveled(t, map[string]state.Level{"a": own, "b": {}}).Level(); l.Commands != state.FirstCommands || who.Name != "b" {
		t.Errorf("got the least level %+v from node %v, want that of the first release from b", l, who)
	}
}

// The first release applies a definition by other rules unless the entry sets Rules, so Fit must keep that field.
func TestDefinitionIsFittedToTheFirstRelease(t *testing.T) {
	t.Parallel()
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel(), "b": {Commands: 48, Fields: 49}})
	p := []spec.Process{{Name: "main", Hooks: spec.Hooks{spec.HookPreStop: {HTTP: &spec.HTTPGet{Port: "80"}}}}}
	got, err := v.Fit(&state.PutSet{Name: "web", Rules: state.RulesNow, ProbeRevisions: true, Spec: spec.StatefulSetSpec{Processes: p}})
	if c, ok := got.(*state.PutSet); err != nil || !ok || c.Rules != 1 || c.ProbeRevisions || len(c.Spec.Processes[0].Hooks) != 1 {
		t.Errorf("Fit = %+v, %v, want the definition with Rules and its hook, and without ProbeRevisions", got, err)
	}
	if least, _, _ := v.Level(); least.Fields != state.FirstFields || v.Supports(state.FlappingStops) {
		t.Errorf("got the level %+v, want that of the first release, which has no feature", least)
	}
}

// A node that does not know all commands in use could not follow the log, and would limit the other nodes to its level.
func TestANodeTooOldForTheLogIsRefused(t *testing.T) {
	t.Parallel()
	own := state.OwnLevel()
	v := leveled(t, map[string]state.Level{"a": own})
	v.Cluster.Commands = 30
	_, res := v.Apply(v.Index+1, state.Entry{At: at(9), Cmd: &state.RegisterNode{Node: state.Node{Name: "b", ID: "b.1", Run: "r", Version: "0.1", Level: state.Level{Commands: 29}}}})
	if res.Err == nil || res.Err.Reason != "NodeTooOld" {
		t.Errorf("got %v, want NodeTooOld", res.Err)
	}
	_, res = v.Apply(v.Index+1, state.Entry{At: at(9), Cmd: &state.RegisterNode{Node: state.Node{Name: "b", ID: "b.1", Run: "r", Level: state.Level{Commands: 30}}}})
	if res.Err != nil {
		t.Error(res.Err)
	}
}
