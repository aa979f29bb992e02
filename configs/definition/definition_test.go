package definition

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// withNulls is a manifest as Helm prints it for values that are not set.
const withNulls = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {namespace: null, name: x}
spec:
  replicas: 3
  selector: {matchLabels: {app: x}}
  volumeClaimTemplates: [{metadata: {name: data}}]
  template:
    metadata: {labels: {app: x}}
    spec:
      securityContext: {fsGroup: 7}
      containers:
      - name: x
        image: x
        env: [{name: A, valueFrom: {secretKeyRef: {name: s, key: k}}}]
        securityContext: {runAsUser: null, runAsGroup: 7}
        lifecycle: {preStop: {tcpSocket: null, exec: {command: [drain]}}}
`

func TestNullEqualsAnOmittedField(t *testing.T) {
	t.Parallel()
	got, diags := Decode([]Source{{Data: []byte(withNulls)}})
	want, _ := Decode([]Source{{Data: regexp.MustCompile(`\w+: null, `).ReplaceAll([]byte(withNulls), nil)}})
	if diff := cmp.Diff(want, got); diff != "" || HasErrors(diags) {
		t.Errorf("%v\n%s", diags, diff)
	}
}

func TestChecksUseTheCallersNamespace(t *testing.T) {
	t.Parallel()
	for other, want := range map[string]string{
		strings.Replace(withNulls, "null", "shop", 1): "shop/x is already defined",
		"{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: b, namespace: shop}, spec: {minAvailable: 3, selector: {}}}": "allows no disruption",
	} {
		_, diags := Options{Namespace: "shop"}.Parse([]Source{{Data: []byte(withNulls)}, {Data: []byte(other)}})
		if HasErrors(diags) || !strings.Contains(fmt.Sprint(diags), want) {
			t.Errorf("got %v, want a warning with %q", diags, want)
		}
	}
}

func TestValidFieldsAreListedOnce(t *testing.T) {
	t.Parallel()
	_, diags := Parse([]Source{{Name: "a.hcl", Data: []byte(`statefulset "web" { colour = 1 }`)}})
	list := regexp.MustCompile(`Valid fields: (\w+(?:, \w+)*)`).FindStringSubmatch(fmt.Sprint(diags))
	if list == nil {
		t.Fatalf("got %v, want a list of valid fields", diags)
	}
	names := strings.Split(list[1], ", ")
	if once := slices.Compact(slices.Sorted(slices.Values(names))); len(once) != len(names) || !slices.Contains(names, "init") {
		t.Errorf("got %q, want every field once, including init", names)
	}
}

func TestHCLIsDetectedWithoutAFileName(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"\ufeff", "/* rules */\n"} {
		if _, diags := Parse([]Source{{Data: []byte(start + `namespace "shop" {}`)}}); len(diags) > 0 {
			t.Errorf("HCL that starts with %q: got %v, want no diagnostics", start, diags)
		}
	}
}
