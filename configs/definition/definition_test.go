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

func TestAnErrorPointsToItsCause(t *testing.T) {
	t.Parallel()
	const service = "{apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}\n---\n"
	const process = "statefulset \"web\" {\n  process \"main\" {\n    command = [<<-EOT\n      true\n"
	for _, c := range []struct {
		file, text string
		line       int
		want       string
	}{
		{"bracket.hcl", process + "    EOT]\n  }\n}\n", 5, "must be alone on its line"},
		{"comma.hcl", process + "    EOT,\n    \"x\"]\n  }\n}\n", 5, "must be alone on its line"},
		{"removed.yaml", service + "{apiVersion: apps/v1beta1, kind: StatefulSet}", 3, "apps/v1beta1 is not supported"},
		{"missing.yaml", service + "{kind: StatefulSet}", 3, "apiVersion and kind are required"},
	} {
		_, diags := Parse([]Source{{Name: c.file, Data: []byte(c.text)}})
		if len(diags) != 1 || diags[0].Line != c.line || !strings.Contains(diags[0].Message, c.want) {
			t.Errorf("%s: got %v, want only %q on line %d", c.file, diags, c.want, c.line)
		}
	}
}
