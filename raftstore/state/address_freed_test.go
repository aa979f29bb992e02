package state_test

import (
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A freed address remembers its holder, and other sets cannot reserve it for a while. If the cluster has an older node,
// all nodes forget the address immediately, as that node does.
func TestFreedAddressIsWithheld(t *testing.T) {
	t.Parallel()
	older := state.OwnLevel()
	older.Fields = state.LevelWithout(state.FreedAddresses).Fields
	for _, level := range []state.Level{state.OwnLevel(), older} {
		now, v := at(0), state.New()
		try := func(c state.Command) *spec.Error {
			var res state.Result
			v, res = v.Apply(v.Index+1, state.Entry{At: now, Cmd: c})
			return res.Err
		}
		do := func(c state.Command) {
			t.Helper()
			if err := try(c); err != nil {
				t.Fatalf("%s: %v", state.Kind(c), err)
			}
		}
		put := func(name string) {
			t.Helper()
			p := []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"a"}}}}
			one := 1
			do(&state.PutSet{
				Namespace: "default", Name: name, UID: name, Rules: state.RulesNow,
				Spec: spec.StatefulSetSpec{Replicas: &one, ServiceName: name, Processes: p}, Template: spec.Template{Processes: p},
			})
		}
		reserve := func(name string) *spec.Error {
			return try(&state.Reserve{
				Namespace: "default", Set: name, IfGeneration: v.Set("default", name).Meta.Generation, Rest: spec.Duration(state.AddressRest),
				Slots: []state.Slot{{UID: name, Node: "a", IP: "127.64.0.16"}},
			})
		}
		gone := func(name string) {
			t.Helper()
			do(&state.DeleteSet{Namespace: "default", Name: name})
			do(&state.StopMember{Namespace: "default", Set: name, Gone: true, Why: "SetDeleted", IfGeneration: v.Member("default", name, 0).Generation})
			do(&state.DropMember{Namespace: "default", Set: name, IfGeneration: v.Member("default", name, 0).Generation})
			do(&state.DropSet{Namespace: "default", Name: name, IfGeneration: v.Set("default", name).Meta.Generation})
		}
		do(&state.InitCluster{ID: "c", Plan: "loopback", PlanCIDR: "127.64.0.0/24", Zone: "z"})
		do(&state.RegisterNode{Node: state.Node{Name: "a", ID: "a.1", Run: "r", Machine: "m", Level: level}})
		put("web")
		if err := reserve("web"); err != nil {
			t.Fatal(err)
		}
		gone("web")
		put("other")
		err := reserve("other")
		if level == older {
			if err != nil || len(slices.Collect(v.FreedIdentities())) > 0 {
				t.Errorf("with an older node: got %v, want a reservation and no freed identity", err)
			}
			continue
		}
		if err == nil {
			t.Fatal("another set got the address immediately")
		}
		put("web")
		if err := reserve("web"); err != nil {
			t.Errorf("the previous holder cannot reserve its own address: %v", err)
		}
		gone("web")
		now = now.Add(state.AddressRest)
		if err := reserve("other"); err != nil {
			t.Errorf("reserving after %s: got %v, want no error", state.AddressRest, err)
		}
		if n := len(slices.Collect(v.Identities())); n != 1 {
			t.Errorf("%d identities have an address, want 1", n)
		}
		gone("other")
		now = now.Add(2 * time.Hour)
		put("last")
		if err := reserve("last"); err != nil || len(slices.Collect(v.FreedIdentities())) > 0 {
			t.Errorf("after two hours: got %v and the freed identities %v, want neither", err, slices.Collect(v.FreedIdentities()))
		}
	}
}
