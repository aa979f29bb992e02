package state_test

import (
	"maps"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestWorkerHasOnlyTheStandardLabels(t *testing.T) {
	t.Parallel()
	worker := state.Node{Name: "w", ID: "w.1", Run: "r", Worker: true, Level: state.OwnLevel(), Labels: map[string]string{
		spec.LabelHostname: "a", spec.LabelOS: "linux", spec.LabelArch: "arm64", "disk": "fast",
	}}
	standard := map[string]string{spec.LabelHostname: "w", spec.LabelOS: "linux", spec.LabelArch: "arm64"}
	given := maps.Clone(standard)
	given["rack"] = "r1"
	v := leveled(t, map[string]state.Level{"a": state.OwnLevel()})
	for i, step := range []struct {
		cmd  state.Command
		want map[string]string
	}{
		{&state.RegisterNode{Node: worker}, nil}, // an entry of an earlier version
		{state.Register(worker), standard},
		{&state.LabelNode{Name: "w", Set: map[string]string{"rack": "r1"}}, given},
		{state.Register(worker), given},
	} {
		var res state.Result
		v, res = v.Apply(v.Index+1, state.Entry{At: at(9), Cmd: step.cmd})
		if res.Err != nil || !maps.Equal(v.Node("w").Labels, step.want) {
			t.Fatalf("step %d: %v, node %+v, want the labels %v", i, res.Err, v.Node("w"), step.want)
		}
	}
}
