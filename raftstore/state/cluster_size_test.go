package state_test

import (
	"fmt"
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

func TestSetsAndNodesAreLimited(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for kind, c := range map[string]struct {
		most int
		add  func(name string) state.Command
		room func(v *state.View, name string) *spec.Error
	}{
		"sets": {
			state.MaxSets,
			func(name string) state.Command {
				return &state.PutSet{Namespace: "default", Name: name, UID: name, Spec: spec.StatefulSetSpec{Replicas: new(0), ServiceName: name}}
			},
			func(v *state.View, name string) *spec.Error { return v.CheckSetLimit("default", name) },
		},
		"nodes": {
			state.MaxNodes,
			func(name string) state.Command {
				return &state.RegisterNode{Node: state.Node{Name: name, ID: name + ".1", Run: "r"}}
			},
			(*state.View).CheckNodeLimit,
		},
	} {
		v, res := state.New().Apply(1, state.Entry{At: at(1), Cmd: &state.InitCluster{ID: "c", Plan: "none", Zone: "cluster.local"}})
		for i := range c.most {
			name := fmt.Sprintf("x%d", i)
			refusal := c.room(v, name)
			if v, res = v.Apply(v.Index+1, state.Entry{At: at(1), Cmd: c.add(name)}); refusal != nil || res.Err != nil {
				t.Fatalf("%s: %s: %v, %v", kind, name, refusal, res.Err)
			}
		}
		if err := c.room(v, "more"); err == nil || !strings.Contains(err.Message, fmt.Sprintf("the limit of %d %s", c.most, kind)) {
			t.Errorf("exceeding the limit of %s: got %v, want a refusal that names the limit", kind, err)
		}
		if err := c.room(v, "x0"); err != nil {
			t.Errorf("an existing object at the limit: got %v, want no error", err)
		}
	}
}
