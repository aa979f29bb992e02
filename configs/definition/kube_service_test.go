package definition

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"supd/supervisor/spec"
)

// decodeService reads a service together with set x, whose template has the label app=x.
func decodeService(o Options, body string) (*spec.Service, []Diagnostic) {
	text := inPod("os: @", "")("name: linux") + "---\napiVersion: v1\nkind: Service\nmetadata: {name: y}\nspec: {" + body + "}\n"
	defs, diags := o.Parse([]Source{{Name: "x.yaml", Data: []byte(text)}})
	s, _ := defs[len(defs)-1].Object.(*spec.Service)
	return s, diags
}

func TestServiceOfOneMember(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		"selector: {" + podNameLabel + ": x-0}":                             "x-0",
		"selector: {app: x, " + podNameLabel + ": x-2}":                     "x-2",
		"clusterIP: None, selector: {app: x, " + podIndexLabel + ": '1'}":   "x-1",
		"selector: {app: other, " + podNameLabel + ": x-0}":                 "",
		"selector: {" + podNameLabel + ": x-0, " + podIndexLabel + ": '1'}": "",
		"selector: {" + podNameLabel + ": x}":                               "",
	} {
		s, diags := decodeService(Options{}, body)
		if want == "" {
			if !HasErrors(diags) {
				t.Errorf("%s: got the selector %v, want an error", body, s.Spec.Selector)
			}
			continue
		}
		if len(diags) > 0 || !maps.Equal(s.Spec.Selector, map[string]string{spec.SelectMember: want}) || s.Spec.PublishNotReadyAddresses == strings.Contains(body, "None") {
			t.Errorf("%s: got %+v and %v, want a service for member %s", body, s.Spec, diags, want)
		}
		if s, diags := decodeService(Options{OnlySets: true}, body); s == nil {
			t.Errorf("%s: skipped by OnlySets: %v", body, diags)
		}
	}
}

func TestExternalServicesBecomeNames(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"NodePort", "LoadBalancer"} {
		s, diags := decodeService(Options{}, "type: "+kind+", externalTrafficPolicy: Local, selector: {app: x}, ports: [{name: a, port: 8080, targetPort: 80, nodePort: 30000}]")
		if HasErrors(diags) || s.Spec.Selector[spec.SelectSet] != "x" || s.Spec.Ports[0].Port != 80 {
			t.Fatalf("%s: got %+v and %v, want a service for port 80 of set x", kind, s.Spec, diags)
		}
		for _, want := range []string{kind + " service is only a DNS name", "does not forward port 8080 to 80"} {
			if !strings.Contains(fmt.Sprint(diags), want) {
				t.Errorf("%s: no warning %q in %v", kind, want, diags)
			}
		}
	}
}
