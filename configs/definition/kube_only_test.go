package definition

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

func TestOnlySets(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		version, kind, rest string
		objects             int
		leftOut             string // the expected warning, or "" if the document is refused even with OnlySets
	}{
		{"apps/v1", "Deployment", "", 1, "skipped Deployment y"},
		{"extensions/v1beta1", "Ingress", "", 1, "skipped Ingress y"},
		{"networking.k8s.io/v1", "NetworkPolicy", "", 1, "skipped NetworkPolicy y: supd does not translate network policies"},
		{"serving.knative.dev/v1", "Service", "", 1, "skipped Service y"},
		{"policy/v1beta1", "PodDisruptionBudget", "", 1, "skipped PodDisruptionBudget y"},
		{"v1", "ConfigMap", "binaryData: {a: AA==}", 1, "skipped ConfigMap y: no set uses it"},
		{"v1", "Service", "spec: {selector: {app: other}}", 1, "skipped Service y"},
		{"v1", "Service", "spec: {selector: {app: x}, type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.1/8]}", 2, "skipped: supd cannot enforce the source ranges"},
		{"v1", "Service", "spec: {selector: {app: x}, loadBalancerSourceRanges: [10.0.0.0/8]}", 2, "skipped: a service does not filter traffic"},
		{"v1", "Service", "spec: {selector: {app: x}, ports: [{port: 81, targetPort: 80, protocol: UDP}]}", 2, "skipped: supd does not forward port 81 to 80"},
		{"apps/v1", "Statefulset", "", 1, ""},
		{"apps/v1beta1", "StatefulSet", "", 1, ""},
		{"apps.kruise.io/v1", "StatefulSet", "", 1, ""},
		{"kustomize.config.k8s.io/v1beta1", "Kustomization", "", 1, ""},
	} {
		files := []Source{
			{Name: "y.yaml", Data: fmt.Appendf(nil, "apiVersion: %s\nkind: %s\nmetadata: {name: y}\n%s", c.version, c.kind, c.rest)},
			{Name: "x.yaml", Data: []byte(kubeBudgeted)},
		}
		if _, diags := Parse(files); !HasErrors(diags) {
			t.Errorf("%v was accepted without OnlySets, want an error", c)
		}
		defs, diags := Options{OnlySets: true}.Parse(files)
		if taken := c.leftOut != ""; len(defs) != c.objects || HasErrors(diags) == taken || strings.Contains(fmt.Sprint(diags), cmp.Or(c.leftOut, "skipped")) != taken {
			t.Errorf("%v: got %d objects and %v", c, len(defs), diags)
		}
	}
}

func TestAHeadlessServiceHasItsTargetPort(t *testing.T) {
	t.Parallel()
	objs, diags := Decode([]Source{{Name: "x.yaml", Data: []byte(kubePlaces["ServicePort"]("targetPort: 8080"))}})
	if len(diags) > 0 || objs[0].(*spec.Service).Spec.Ports[0].Port != 8080 {
		t.Errorf("got %+v and %v, want port 8080 and no diagnostics", objs[0], diags)
	}
}

func TestSecretsUseTheCallersNamespace(t *testing.T) {
	t.Parallel()
	defs, _ := Options{Namespace: "shop"}.Parse([]Source{{Name: "x.yaml", Data: []byte(kubePlaces["SecretKeySelector"]("key: y"))}})
	if got := defs[0].Object.(*spec.StatefulSet).Spec.Processes[0].Env[0].FromFile; got != "/etc/supd/secrets/shop/x/y" {
		t.Errorf("the key is read from %s, want a path in namespace shop", got)
	}
}
