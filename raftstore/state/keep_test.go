package state_test

import (
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A definition that omits replicas keeps the number that the set has when the entry is applied, even if the number was
// different when the definition was sent.
func TestDefinitionWithoutReplicasKeepsTheCount(t *testing.T) {
	t.Parallel()
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel()})
	do := func(c state.Command) {
		t.Helper()
		var res state.Result
		if v, res = v.Apply(v.Index+1, state.Entry{At: at(int(v.Index)), Cmd: c}); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	put := func(word string, replicas int) *state.PutSet {
		p := []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{word}}}}
		return &state.PutSet{
			Namespace: "default", Name: "web", UID: "u", Rules: state.RulesNow, KeepReplicas: true,
			Spec: spec.StatefulSetSpec{Replicas: &replicas, ServiceName: "web", Processes: p}, Template: spec.Template{Processes: p},
		}
	}
	do(put("a", 7)) // 7 is the size of a set that has been deleted since
	if n := v.Set("default", "web").Replicas(); n != 1 {
		t.Errorf("a new set has %d members, want 1", n)
	}
	do(&state.ScaleSet{Namespace: "default", Name: "web", Replicas: 4})
	do(put("b", 1)) // sent before the scale command was applied
	if s := v.Set("default", "web"); s.Replicas() != 4 || s.Spec.Processes[0].Command[0] != "b" {
		t.Errorf("%d members of %v, want 4 of b", s.Replicas(), s.Spec.Processes[0].Command)
	}
}

// While the cluster has an older node, a definition carries the number of replicas that was known when it was sent, and
// loses a minReady of zero, which that node would drop.
func TestDefinitionIsFittedToOlderNodes(t *testing.T) {
	t.Parallel()
	own := state.OwnLevel()
	older := own
	older.Fields = state.FirstFields + slices.Index(state.Fields(), "PutSet keepReplicas")
	replicas := 4
	c := &state.PutSet{
		Namespace: "default", Name: "web", UID: "u", Rules: state.RulesNow, KeepReplicas: true,
		Spec: spec.StatefulSetSpec{Replicas: &replicas, MinReady: new(spec.Duration)},
	}
	got, err := leveled(t, map[string]state.Level{"a": own, "b": older}).Fit(c)
	if p, ok := got.(*state.PutSet); err != nil || !ok || p.KeepReplicas || p.Spec.MinReady != nil || *p.Spec.Replicas != 4 {
		t.Errorf("with an older node: got %+v, %v, want 4 replicas without KeepReplicas and MinReady", got, err)
	}
	if got, err := leveled(t, map[string]state.Level{"a": own}).Fit(c); err != nil || got != state.Command(c) {
		t.Errorf("without an older node: got %+v, %v, want the command unchanged", got, err)
	}
}
