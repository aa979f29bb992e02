package definition

import (
	"testing"

	"supd/supervisor/spec"
)

// TestEveryFieldIsExplained checks that every field has a description, and that Explain finds it by its JSON path and by its
// HCL path.
func TestEveryFieldIsExplained(t *testing.T) {
	t.Parallel()
	for _, d := range definitions {
		var walk func(path string, f Field)
		walk = func(path string, f Field) {
			for _, in := range f.inner() {
				if in.Text == "" {
					t.Errorf("%s has no description", in.Path)
				}
				at := join(path, in.Name())
				for _, spelt := range []string{at, snake(at)} {
					if got, err := Explain(d.kind, spelt); err != nil || got.Text != in.Text || got.Path != in.Path {
						t.Errorf("Explain(%s) = %+v, %v; want the description of %s", spelt, got, err, in.Path)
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
		"spec.network.mod":       `statefulset.spec.network has no field "mod". Did you mean "mode"?`,
		"spec.network.mode.x":    `statefulset.spec.network.mode has no field "x" because its type is string`,
		"spec.placement.colours": `statefulset.spec.placement has no field "colours". Valid fields: nodeSelector, nodeAffinity, spread, maxPerNode, onePer`,
	} {
		if _, err := Explain(spec.KindStatefulSet, in); err == nil || err.Error() != want || spec.CodeOf(err) != spec.CodeNotFound {
			t.Errorf("%s: got %v, want %s", in, err, want)
		}
	}
	if _, err := Explain(spec.KindMember, "spec"); err == nil {
		t.Error("Explain accepted the kind Member, which is not a definition")
	}
}

func TestOnlyAServiceHasNodePorts(t *testing.T) {
	t.Parallel()
	for _, field := range []string{"nodePort", "targetPort"} {
		if _, err := Explain(spec.KindService, "spec.ports."+field); err != nil {
			t.Errorf("got %v for a service, want the description of %s", err, field)
		}
		if f, err := Explain(spec.KindStatefulSet, "spec.processes.ports."+field); err == nil {
			t.Errorf("got a description of %s, want an error", f.Path)
		}
	}
}
