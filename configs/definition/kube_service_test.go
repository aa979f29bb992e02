package definition

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"supd/supervisor/core/closed"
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

// servedSet has the label app=x, and the port http with the number 80.
const servedSet = `apiVersion: apps/v1
kind: StatefulSet
metadata: {name: x}
spec:
  selector: {matchLabels: {app: x}}
  template:
    metadata: {labels: {app: x}}
    spec: {containers: [{name: main, image: x, command: [x], ports: [{name: http, containerPort: 80}]}]}
---
apiVersion: v1
kind: Service
`

// decodeServed reads a service together with servedSet.
func decodeServed(o Options, metadata, body string) (*spec.Service, []Diagnostic) {
	text := servedSet + "metadata: {" + metadata + "}\nspec: {" + body + "}\n"
	defs, diags := o.Parse([]Source{{Name: "x.yaml", Data: []byte(text)}})
	return defs[len(defs)-1].Object.(*spec.Service), diags
}

func TestServicesThatForward(t *testing.T) {
	t.Parallel()
	sameNumber := []spec.Port{{Port: 80, TargetPort: 80}}
	for name, c := range map[string]struct {
		annotations, body string
		want              spec.ServiceSpec
	}{
		"a ClusterIP with a numeric target": {
			body: "ports: [{port: 81, targetPort: 80}]",
			want: spec.ServiceSpec{Type: "ClusterIP", Address: "auto", Ports: []spec.Port{{Port: 81, TargetPort: 80}}},
		},
		"a ClusterIP with a named target": {
			body: "ports: [{name: a, port: 81, targetPort: http}, {name: http, port: 82}]",
			want: spec.ServiceSpec{
				Type: "ClusterIP", Address: "auto",
				Ports: []spec.Port{{Name: "a", Port: 81, TargetPort: 80}, {Name: "http", Port: 82, TargetPort: 82}},
			},
		},
		"a NodePort": {
			body: "type: NodePort, ports: [{port: 81, targetPort: 80, nodePort: 30000}]",
			want: spec.ServiceSpec{Type: "NodePort", Ports: []spec.Port{{Port: 81, TargetPort: 80, NodePort: 30000}}},
		},
		"a LoadBalancer with an address and ranges": {
			body: "type: LoadBalancer, loadBalancerIP: 198.18.0.9, loadBalancerSourceRanges: [' 10.0.0.0/16'], ports: [{port: 80}]",
			want: spec.ServiceSpec{Type: "LoadBalancer", Address: "198.18.0.9", Allow: []string{"10.0.0.0/16"}, Ports: sameNumber},
		},
		"a LoadBalancer with ranges in an annotation": {
			annotations: rangesAnnotation + ": '10.0.0.0/16, 10.2.0.0/16'",
			body:        "type: LoadBalancer, ports: [{port: 80}]",
			want:        spec.ServiceSpec{Type: "LoadBalancer", Address: "auto", Allow: []string{"10.0.0.0/16", "10.2.0.0/16"}, Ports: sameNumber},
		},
	} {
		s, diags := decodeServed(Options{}, "name: y, annotations: {"+c.annotations+"}", "selector: {app: x}, "+c.body)
		c.want.Selector = map[string]string{spec.SelectSet: "x"}
		if d := cmp.Diff(c.want, s.Spec); d != "" || strings.Contains(fmt.Sprint(diags), "forward") || HasErrors(diags) {
			t.Errorf("%s: got the diagnostics %v, want none about forwarding. -want +got:\n%s", name, diags, d)
		}
	}
}

func TestServicesThatStayNames(t *testing.T) {
	t.Parallel()
	const nodePort = "type: NodePort, selector: {app: x}, "
	for _, c := range []struct {
		onlySets                bool
		metadata, body, warning string
	}{
		{false, "name: y", "selector: {app: x}, ports: [{port: 80, targetPort: http}]", "has no cluster IP"},
		{true, "name: y", "selector: {app: x}, ports: [{port: 81, targetPort: 80}]", "skipped: supd does not forward port 81 to 80"},
		{false, "name: y", nodePort + "ports: []", "lists no ports"},
		{false, "name: y", nodePort + "clusterIP: None, ports: [{port: 80}]", "clusterIP is None"},
		{false, "name: y", nodePort + "ports: [{name: a, port: 53}, {name: b, port: 53, protocol: UDP}]", "port 53 uses UDP"},
		{false, "name: y", nodePort + "ports: [{port: 80, nodePort: 70000}]", "must be between 1 and 65535"},
		{false, "name: y", nodePort + "ports: [{port: 80, nodePort: any}]", "is not a port number"},
		{false, "name: y", nodePort + "ports: [{port: 80, targetPort: other}]", `target port "other"`},
		{false, "name: x", "type: NodePort, selector: {app: x, role: master}, ports: [{port: 80}]", "members that its selector does not match"},
		{true, "name: y", nodePort + "clusterIP: 10.96.0.9, ports: [{port: 80}]", "fixed clusterIP"},
		{true, "name: y", nodePort + "ports: [{port: 80}], loadBalancerSourceRanges: ['::/0']", "not an IPv4 range"},
		{false, "name: y, annotations: {" + rangesAnnotation + ": 10.0.0.1/8}", nodePort + "ports: [{port: 80}]", "not the start of a range"},
	} {
		s, diags := decodeServed(Options{OnlySets: c.onlySets}, c.metadata, c.body)
		if s.Spec.Forwards() || s.Spec.Type != "" || HasErrors(diags) || !strings.Contains(fmt.Sprint(diags), c.warning) {
			t.Errorf("%s: got %+v and %v, want only a DNS name and the warning %q", c.body, s.Spec, diags, c.warning)
		}
	}
}

// The wanted ports are those that release c4f07b1 stores.
func TestTheClosedFormIsWhatEarlierVersionsStore(t *testing.T) {
	t.Parallel()
	for ports, want := range map[string][]spec.Port{
		"{port: 81, targetPort: 80, nodePort: 30000}":                                  {{Port: 80}},
		"{name: a, port: 81, targetPort: http, protocol: TCP}, {name: b, port: 82}":    {{Name: "a", Port: 80, Protocol: "TCP"}, {Name: "b", Port: 82}},
		"{name: a, port: 81, targetPort: 80}, {name: b, port: 82, targetPort: 80}":     {{Name: "a", Port: 80}},
		"{name: a, port: 81, targetPort: http}, {name: b, port: 82, targetPort: http}": {{Name: "a", Port: 80}, {Name: "b", Port: 82}},
		"{name: a, port: 81, targetPort: http}, {name: b, port: 80}":                   {{Name: "a", Port: 81}, {Name: "b", Port: 80}},
	} {
		s, diags := decodeServed(Options{}, "name: y", "type: LoadBalancer, selector: {app: x}, ports: ["+ports+"]")
		if !s.Spec.Forwards() {
			t.Fatalf("%s: got %+v and %v, want a service that forwards", ports, s.Spec, diags)
		}
		got, err := closed.Spec(s)
		if d := cmp.Diff(spec.ServiceSpec{Selector: map[string]string{spec.SelectSet: "x"}, Ports: want}, got); err != nil || d != "" {
			t.Errorf("%s: got the error %v. -want +got:\n%s", ports, err, d)
		}
	}
}

func TestOnlyTheRoleKeySelectsARole(t *testing.T) {
	t.Parallel()
	want := map[string]string{spec.SelectSet: "x", spec.SelectRole: "primary"}
	for _, o := range []Options{{}, {OnlySets: true}} {
		if s, diags := decodeServed(o, "name: y", "selector: {app: x, supd/role: primary}"); HasErrors(diags) || !maps.Equal(s.Spec.Selector, want) {
			t.Errorf("got the selector %v and %v, want %v", s.Spec.Selector, diags, want)
		}
	}
	if s, diags := decodeServed(Options{}, "name: y", "selector: {app: x, role: primary}"); !HasErrors(diags) {
		t.Errorf("got the selector %v for the label role, want an error", s.Spec.Selector)
	}
}
