package definition

import (
	"testing"

	"supd/supervisor/spec"
)

// TestEveryFieldIsExplained: each field of each definition has a sentence, and is found by its own path and by HCL's.
func TestEveryFieldIsExplained(t *testing.T) {
	t.Parallel()
	for _, d := range definitions {
		var walk func(path string, f Field)
		walk = func(path string, f Field) {
			for _, in := range f.inner() {
				if in.Text == "" {
					t.Errorf("%s has no sentence", in.Path)
				}
				at := join(path, in.Name())
				for _, spelt := range []string{at, snake(at)} {
					if got, err := Explain(d.kind, spelt); err != nil || got.Text != in.Text || got.Path != in.Path {
						t.Errorf("%s is explained as %+v, %v", spelt, got, err)
					}
				}
				walk(at, in)
			}
		}
		f, err := Explain(d.kind, "")
		if err != nil {
			t.Fatal(err)
		}
		walk("", f)
	}
}

func TestExplain(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"updateStrategy.rollingUpdate":          "statefulset.spec.updateStrategy.rollingUpdate", // without spec, as in HCL
		"spec.processes[0].readiness":           "statefulset.spec.processes.readiness",
		"process.hook.pre_stop.timeout":         "statefulset.spec.processes.hooks.preStop.timeout",
		"labels":                                "statefulset.metadata.labels",
		"spec.processes.hooks.onJoin.http.port": "statefulset.spec.processes.hooks.onJoin.http.port",
	} {
		f, err := Explain(spec.KindStatefulSet, in)
		if f.Path != want {
			t.Errorf("%s: got %q, %v; want %q", in, f.Path, err, want)
		}
	}
	for in, want := range map[string]string{
		"spec.network.mod":       `statefulset.spec.network has no field "mod". Did you mean "mode"? Valid fields: mode, resolve`,
		"spec.network.mode.x":    `statefulset.spec.network.mode has no field "x" because its type is string`,
		"spec.placement.colours": `statefulset.spec.placement has no field "colours". Valid fields: nodeSelector, nodeAffinity, spread, maxPerNode, onePer`,
	} {
		if _, err := Explain(spec.KindStatefulSet, in); err == nil || err.Error() != want || spec.CodeOf(err) != spec.CodeNotFound {
			t.Errorf("%s: got %v, want %s", in, err, want)
		}
	}
	if _, err := Explain(spec.KindMember, "spec"); err == nil {
		t.Error("a member is explained as a definition")
	}
}
