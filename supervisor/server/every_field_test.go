package server_test

import (
	"encoding/json"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"supd/configs/definition"
	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// fieldTree is a definition, or an object within one, as generic JSON.
type fieldTree = map[string]any

// fieldSamples returns a cluster, and the definitions of testdata/every_field.yaml.
func fieldSamples(t *testing.T) (*teams, []fieldTree) {
	t.Helper()
	g := newTeams(t)
	g.n.Do(&state.SetRestricted{})
	g.addPool()

	var samples []fieldTree
	for document := range strings.SplitSeq(readText(t, "testdata/every_field.yaml"), "---\n") {
		var sample fieldTree
		g.taken(yaml.Unmarshal([]byte(document), &sample))
		samples = append(samples, sample)
	}
	return g, samples
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// fieldOutcome is what a user sees of one apply. stored is nil if the definition was refused.
type fieldOutcome struct {
	object   definition.Object
	stored   fieldTree
	messages string
}

// applyFile applies the definition in a file, and gets the object unless this is a dry run.
func (g *teams) applyFile(name, text string, o client.WriteOptions) (out fieldOutcome) {
	g.Helper()
	objects, diags := definition.Decode([]definition.Source{{Name: name, Data: []byte(text)}})
	out.messages = fmt.Sprint(diags)
	if definition.HasErrors(diags) {
		return out
	}

	var item client.ApplyItem
	for _, field := range reflect.ValueOf(&item).Elem().Fields() {
		if field.Type() == reflect.TypeOf(objects[0]) {
			field.Set(reflect.ValueOf(objects[0]))
		}
	}
	_, resource, m := item.Object()
	if m.Namespace == "" && item.Namespace == nil {
		m.Namespace = spec.DefaultNS
	}
	results, err := g.admin.Apply(g.Context(), client.ApplyRequest{Items: []client.ApplyItem{item}}, o)
	if err != nil {
		return fieldOutcome{messages: err.Error()}
	}

	raw := &results[0].Object
	if !o.DryRun {
		raw, _, err = client.Get[json.RawMessage](g.Context(), g.admin, resource, m.Namespace, m.Name, client.ReadOptions{})
		g.taken(err)
	}
	out.object = reflect.New(reflect.TypeOf(objects[0]).Elem()).Interface()
	g.taken(json.Unmarshal(*raw, out.object))
	g.taken(json.Unmarshal(*raw, &out.stored))

	delete(out.stored, "status")
	for _, managed := range []string{"uid", "resourceVersion", "generation", "createdAt", "creationTimestamp"} {
		delete(out.stored["metadata"].(fieldTree), managed)
	}
	return out
}

// sameScalar compares two values as text, or as durations.
func sameScalar(a, b any) bool {
	asDuration := func(value any) (d spec.Duration, ok bool) {
		err := json.Unmarshal(fmt.Appendf(nil, "%q", fmt.Sprint(value)), &d)
		return d, err == nil
	}
	x, isDuration := asDuration(a)
	y, isDurationToo := asDuration(b)
	return fmt.Sprint(a) == fmt.Sprint(b) || (isDuration && isDurationToo && x == y)
}

// lostValues returns the values of want that got lacks.
func lostValues(path string, got, want any) (lost []string) {
	switch want := want.(type) {
	case fieldTree:
		object, _ := got.(fieldTree)
		for key, value := range want {
			lost = append(lost, lostValues(path+"."+key, object[key], value)...)
		}
		return lost
	case []any:
		if list, _ := got.([]any); len(list) == len(want) {
			for i := range want {
				lost = append(lost, lostValues(path, list[i], want[i])...)
			}
			return lost
		}
	default:
		if sameScalar(got, want) {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %v, want %v", path, got, want)}
}

func TestEveryFieldSurvivesApplyAndGet(t *testing.T) {
	t.Parallel()
	g, samples := fieldSamples(t)
	for _, sample := range samples {
		check := func(file, text string) definition.Object {
			got := g.applyFile(file, text, client.WriteOptions{})
			if got.stored == nil {
				t.Fatalf("%s of %v is refused: %s", file, sample["metadata"], got.messages)
			}
			for _, loss := range lostValues(fmt.Sprint(sample["kind"]), got.stored, sample) {
				t.Errorf("after applying %s: %s", file, loss)
			}
			return got.object
		}

		exported, err := definition.EncodeHCL(check("sample.json", jsonText(t, sample)))
		g.taken(err)
		exported, err = definition.EncodeYAML(check("export.hcl", string(exported)))
		g.taken(err)
		check("export.yaml", string(exported))
	}
}

// documentedFields returns the fields of the reference below a path. The fields of a type that several others use, such as a
// probe, share an identity.
func documentedFields(t *testing.T, kind, path string, identities map[string]string, fields map[string]definition.Field) {
	t.Helper()
	parent, err := definition.Explain(kind, path)
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range parent.Fields {
		_, below, _ := strings.Cut(f.Path, ".")
		fields[f.Path] = f
		switch {
		case path == "metadata": // each kind stores its own
			identities[f.Path] = f.Path
		case path != "":
			identities[f.Path] = f.Name() + f.Text
		}
		documentedFields(t, kind, below, identities, fields)
	}
}

// holdersOf returns the objects that may have the last field of a path.
func holdersOf(tree any, path []string) (holders []fieldTree) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			holders = append(holders, holdersOf(item, path)...)
		}
	case fieldTree:
		if len(path) == 1 {
			return []fieldTree{tree}
		}
		return holdersOf(tree[path[0]], path[1:])
	}
	return holders
}

func emptyValueOf(f definition.Field) any {
	switch kind, _, _ := strings.Cut(f.Type, " "); kind {
	case "list":
		return []any{}
	case "map", "object":
		return fieldTree{}
	case "number", "size":
		return 0
	case "duration":
		return "0s"
	case "boolean":
		return false
	}
	return ""
}

var documentedDefault = regexp.MustCompile(`Default: ([^ ,]+)\.( |$)`)

// tryEmpty returns what the empty value of a field does, in the words of testdata/empty_fields.txt. It also compares the
// stored default with the reference.
func (g *teams) tryEmpty(samples []fieldTree, f definition.Field) string {
	g.Helper()
	path := strings.Split(f.Path, ".")
	for _, sample := range samples {
		for i, holder := range holdersOf(sample, path[1:]) {
			value, isSet := holder[f.Name()]
			if !isSet || !strings.EqualFold(fmt.Sprint(sample["kind"]), path[0]) {
				continue
			}

			holder[f.Name()] = emptyValueOf(f)
			empty := g.applyFile("empty.json", jsonText(g.T, sample), client.WriteOptions{DryRun: true})
			delete(holder, f.Name())
			omitted := g.applyFile("omitted.json", jsonText(g.T, sample), client.WriteOptions{DryRun: true})
			holder[f.Name()] = value

			if want, stored := documentedDefault.FindStringSubmatch(f.Text), holdersOf(omitted.stored, path[1:]); want != nil && i < len(stored) {
				if got, isStored := stored[i][f.Name()]; isStored && !sameScalar(got, want[1]) {
					g.Errorf("%s: got the default %v, but the reference says %s", f.Path, got, want[1])
				}
			}
			return describeEmpty(empty, omitted)
		}
	}
	return "unset"
}

func describeEmpty(empty, omitted fieldOutcome) string {
	switch {
	case empty.stored == nil:
		return "refused"
	case !reflect.DeepEqual(empty.stored, omitted.stored):
		return "kept"
	case strings.Contains(empty.messages, "the value is empty"):
		return "warned"
	}
	return "omitted"
}

func TestEveryEmptyValueBehavesAsTheReferenceSays(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	g, samples := fieldSamples(t)
	identities, fields := map[string]string{}, map[string]definition.Field{}
	for _, kind := range []string{spec.KindStatefulSet, spec.KindService, spec.KindProgram, spec.KindNamespace, spec.KindWebhook} {
		documentedFields(t, kind, "", identities, fields)
	}
	_, section, _ := strings.Cut(readText(t, "../../configs/docs/reference/definition.md"), "### Empty values")
	section, _, _ = strings.Cut(section, "\n## ")

	covered := map[string]bool{}
	for line := range strings.Lines(readText(t, "testdata/empty_fields.txt")) {
		row := strings.Fields(line)
		if len(row) == 0 || row[0] == "#" {
			continue
		}
		want, f := row[0], fields[row[1]]
		covered[identities[row[1]]] = true

		if got := g.tryEmpty(samples, f); got != want {
			t.Errorf("%s: the empty value is %s, want %s", row[1], got, want)
		}
		isException := want == "warned" || (want == "kept" && f.Type != "boolean" && f.Type != "object")
		if isException && !strings.Contains(section, f.Name()+"`") {
			t.Errorf("the reference's section about empty values does not mention %s", f.Path)
		}
	}

	for path, identity := range identities {
		if !covered[identity] {
			t.Errorf("a field needs a value in every_field.yaml, and a row in empty_fields.txt: %s %s", g.tryEmpty(samples, fields[path]), path)
		}
	}
}
