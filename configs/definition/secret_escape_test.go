package definition

import (
	"slices"
	"testing"

	"supd/supervisor/spec"
)

func TestNativeContainersKeepEscapedReferences(t *testing.T) {
	t.Parallel()
	const set = `
apiVersion: supd/v1
kind: StatefulSet
metadata: {name: db}
spec:
  processes:
  - name: db
    image: db
    args: ["$(A)", "x $$(A) $(A)", '${"$"}(A)']
    env: `
	unchanged := []string{"$(A)", "x $$(A) $(A)", `${"$"}(A)`}
	rewritten := []string{"$(A)", `x ${"$"}(A) $(A)`, `${"$"}(A)`}

	for env, want := range map[string][]string{
		"[{name: A, fromFile: /etc/supd/secrets/default/s/a, inArgs: true}]": rewritten,
		"[{fromDir: /etc/supd/secrets/default/s, inArgs: true}]":             rewritten,
		"[{name: A, fromFile: /etc/supd/secrets/default/s/a}]":               unchanged,
		"[{name: A, fromFile: /srv/a, inArgs: true}]":                        unchanged,
		"[{name: A, fromSecret: s/a, inArgs: true}]":                         unchanged,
	} {
		objects, diags := Decode([]Source{{Name: "x.yaml", Data: []byte(set + env)}})
		if HasErrors(diags) {
			t.Fatal(diags)
		}

		process := objects[0].(*spec.StatefulSet).Spec.Processes[0]
		if !slices.Equal(process.Args, want) {
			t.Errorf("%s: got %q, want %q", env, process.Args, want)
		}
		if process.Env[0].InArgs && process.ResemblesManifest() && slices.Equal(want, unchanged) {
			t.Errorf("%s: a node would replace $$(A) with the secret", env)
		}
	}
}
