package definition

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestSecretValuesThatYAMLChangesAreReported(t *testing.T) {
	t.Parallel()
	const refused, empty, changed, accepted = "Data.password: YAML reads this value as", "is empty", "not stored exactly", "[]"
	for value, want := range map[string]string{
		"&Xy7": refused, "#Xy7": refused, "# Xy7": refused, "&Xy7 #a": refused, "null": refused, "~": refused,
		"": empty, "|": empty, "\n  # a comment": empty, "!": empty,
		"&Xy7 rest": changed, "start #Xy7": changed, "True": changed,
		`""`: accepted, `'' # none`: accepted, `"&Xy7"`: accepted, "a#Xy7&": accepted, "Xy7 # a comment": accepted, "007": accepted,
	} {
		for _, after := range []string{"", "\n", "\n  user: app\n", "\r\ntype: Opaque\r\n"} {
			text := "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\nstringData:\n  password: " + value + after
			_, diags := Options{Secrets: true}.Parse([]Source{{Name: "x.yaml", Data: []byte(text)}})
			got := fmt.Sprint(diags)
			if !strings.Contains(got, want) || HasErrors(diags) != (want == refused) || strings.Contains(got, "Xy7") {
				t.Errorf("%q: got %s, want %q without the value", value+after, got, want)
			}
		}
	}
}

func TestSwallowedSecretValuesAreRefusedInEveryNotation(t *testing.T) {
	t.Parallel()
	for body, refused := range map[string]bool{
		"data:\n  password: #Xy7\n":                   true,
		"stringData: {password: &Xy7 }\n":             true,
		"stringData: {\n  password: #Xy7\n}\n":        true,
		"stringData:\n  <<:\n    password: &Xy7\n":    true,
		"stringData: {password: a,Xy7} # comment\n":   false,
		"stringData: {\"password\": null}\n":          false,
		"data: {key: null}\nstringData: {key: set}\n": false,
	} {
		text := "apiVersion: v1\nkind: Secret\nmetadata: {name: db}\n" + body
		_, diags := Options{Secrets: true}.Parse([]Source{{Name: "x.yaml", Data: []byte(text)}})
		if HasErrors(diags) != refused || strings.Contains(fmt.Sprint(diags), "Xy7") {
			t.Errorf("%q: got %v, want refused = %v, without the value", body, diags, refused)
		}
	}
}

func TestEscapedSecretReferencesStayEscaped(t *testing.T) {
	t.Parallel()
	const set = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: db
        image: db
        args: ["$(A)", "$$(A)", "$$(B)", "$$$(A)", "echo $$(date)"]
        `
	for env, other := range map[string]string{
		"env: [{name: A, valueFrom: {secretKeyRef: {name: s, key: a}}}]": "$(B)",
		"envFrom: [{secretRef: {name: s}}]":                              `${"$"}(B)`,
	} {
		objects, diags := Decode([]Source{{Name: "x.yaml", Data: []byte(set + env)}})
		if HasErrors(diags) {
			t.Fatal(diags)
		}
		want := []string{"$(A)", `${"$"}(A)`, other, "$$(A)", "echo $(date)"}
		if got := objects[0].(*spec.StatefulSet).Spec.Processes[0].Args; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", env, got, want)
		}
	}
}
