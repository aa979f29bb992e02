package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// If a definition no longer allows the nodes of running members, plan, apply and explain all report this, and describe what
// happens to those members.
func TestForbiddenNodes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name               string
		volumes            bool
		note, rule, advice string
	}{
		{"without data", false, "web-0, web-1 will move to an allowed node when restarted (supctl restart web)", "a running member stays on its node", "supctl restart web-1"},
		{"with data", true, "stay on the nodes that hold their data until you move them (supctl move web-0)", "supd moves data only on request", "supctl move web-1"},
	} {
		n := servertest.New("node-1")
		n.Form(3)
		set := servertest.Web(3)
		if !c.volumes {
			set.Spec.Volumes = nil
			set.Spec.Processes = []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"sleep", "inf"}}}}
		}
		n.Put(set)
		n.Settle()
		n.Do(&state.LabelNode{Name: "node-3", Set: map[string]string{"disk": "ssd"}})
		api, _ := serve(t, n)
		set.Spec.Placement.NodeSelector = map[string]string{"disk": "ssd"}
		p, err := api.Preview(t.Context(), client.PreviewRequest{StatefulSet: set}, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		_, res, err := api.PutStatefulSet(t.Context(), set, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for of, warnings := range map[string][]string{"plan": p.Warnings, "apply": res.Warnings} {
			if all := strings.Join(warnings, "\n"); !strings.Contains(all, c.note) || !strings.Contains(all, "node node-1 does not have the label disk=ssd") {
				t.Errorf("%s: %s warns of %q, want %q", c.name, of, all, c.note)
			}
		}
		x, err := api.Explain(t.Context(), client.Members, spec.DefaultNS, "web-1")
		if err != nil || !strings.Contains(x.Rule, c.rule) || x.Command != c.advice || !strings.Contains(strings.Join(x.Details, "\n"), "node node-2 does not have the label disk=ssd") {
			t.Errorf("%s: explain web-1: %+v, %v; want the rule %q and the command %q", c.name, x, err, c.rule, c.advice)
		}
		if x, err = api.Explain(t.Context(), client.Members, spec.DefaultNS, "web-2"); err != nil || x.Rule != "the actual state matches the desired state" {
			t.Errorf("%s: explain web-2, on an allowed node: got %+v, %v, want no problem", c.name, x, err)
		}
		if x, err = api.Explain(t.Context(), client.StatefulSets, spec.DefaultNS, "web"); err != nil || !strings.Contains(strings.Join(x.Details, "\n"), "web-0 is on a node that the definition does not allow") {
			t.Errorf("%s: explain web: got %+v, %v, want a detail about the node of web-0", c.name, x, err)
		}
	}
}

// A template may refer to a label that every node has. If a node lacks the label, apply warns about it.
func TestNodeLabelsInTemplates(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(2)
	api, _ := serve(t, n)
	set := &spec.StatefulSet{Metadata: spec.Meta{Namespace: spec.DefaultNS, Name: "w"}, Spec: spec.StatefulSetSpec{
		Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"x", "${node.labels.rack}"}}}},
	}}
	warned := func() string {
		t.Helper()
		_, res, err := api.PutStatefulSet(t.Context(), set, client.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(res.Warnings, "\n")
	}
	n.Do(&state.LabelNode{Name: "node-1", Set: map[string]string{"rack": "a"}})
	if got := warned(); !strings.Contains(got, "node.labels.rack, but node node-2 does not have that label") || !strings.Contains(got, `lookup(node.labels, "rack", "")`) {
		t.Errorf("while node-2 lacks the label: got %q, want a warning that suggests lookup", got)
	}
	n.Do(&state.LabelNode{Name: "node-2", Set: map[string]string{"rack": "b"}})
	if got := warned(); got != "" {
		t.Errorf("when all nodes have the label: got %q, want no warning", got)
	}
}

func TestApplyWarnsOfASetThatNoNodeCanTake(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	api, _ := serve(t, n)
	set := servertest.Web(1)
	set.Spec.Placement.NodeSelector = map[string]string{"disk": "ssd"}
	_, res, err := api.PutStatefulSet(t.Context(), set, client.WriteOptions{})
	if err != nil || !strings.Contains(strings.Join(res.Warnings, "\n"), "no node has the required labels") {
		t.Errorf("got %v, %v, want a warning that no node has the labels", res.Warnings, err)
	}
}
