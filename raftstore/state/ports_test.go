package state_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// The refusal also becomes an event (NotAdopted), so every node must produce the same text.
func TestTheSameTakenPortIsNamedEveryTime(t *testing.T) {
	t.Parallel()
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel()})
	v, _ = v.Apply(v.Index+1, state.Entry{At: at(9), Cmd: &state.PutSet{
		Namespace: "default", Name: "web", UID: "u", Spec: spec.StatefulSetSpec{Replicas: new(2)},
	}})
	ports := map[string]int{"client": 2379, "metrics": 2381, "peer": 2380}
	reserve := &state.Reserve{Namespace: "default", Set: "web", IfGeneration: 1, Slots: []state.Slot{
		{Ordinal: 0, UID: "u0", Node: "a", IP: "10.0.0.1", Ports: ports},
		{Ordinal: 1, UID: "u1", Node: "a", IP: "10.0.0.1", Ports: ports},
	}}
	for range 100 {
		_, res := v.Apply(v.Index+1, state.Entry{At: at(10), Cmd: reserve})
		if res.Err == nil || !strings.Contains(res.Err.Message, "port 2379 (client)") {
			t.Fatalf("got %v, want the first port by name", res.Err)
		}
	}
}
