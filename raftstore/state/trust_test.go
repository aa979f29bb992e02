package state_test

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// trustStory evicts a node and changes the CA.
func trustStory() []state.Command {
	return []state.Command{
		&state.EvictNode{Name: "n5", ID: "n5.2"}, // refused: stale
		&state.EvictNode{Name: "n5", ID: "n5.1"},
		&state.EvictNode{Name: "n5", ID: "n5.1"},                          // again: nothing changes
		&state.RegisterNode{Node: plainNode("n5")},                        // refused: the node was evicted
		&state.Report{Node: "n5", Run: "r1", Seq: 2000},                   // refused: the node was evicted
		&state.UnforgetNode{Node: "n5"},                                   // refused: the node was not forgotten
		&state.BeginRotation{IfCA: "another", CA: "second", Lineage: "l"}, // refused: stale
		&state.BeginRotation{IfCA: "a certificate", CA: "lost", Lineage: "l"},
		&state.BeginRotation{IfCA: "a certificate", CA: "second", Lineage: "l"},
		&state.AdvanceRotation{CA: "lost", Completed: state.RotationPrepare}, // refused: that rotation was replaced
		&state.AdvanceRotation{CA: "second", Completed: state.RotationPrepare},
		&state.AdvanceRotation{CA: "second", Completed: state.RotationPrepare}, // refused: stale
		&state.BeginRotation{IfCA: "a certificate", CA: "third", Lineage: "l"}, // refused: the rotation is past its first phase
		&state.RegisterNode{Node: plainNode("late")},                           // refused: the node would miss a phase
		&state.AdvanceRotation{CA: "second", Completed: state.RotationSwitch},
		&state.AdvanceRotation{CA: "second", Completed: state.RotationRetire},
	}
}

// withNodes returns the View of a cluster after these registrations.
func withNodes(t *testing.T, nodes ...state.Node) *state.View {
	t.Helper()
	v := formed(t)
	for _, n := range nodes {
		var res state.Result
		if v, res = v.Apply(v.Index+1, state.Entry{At: at(1), Cmd: &state.RegisterNode{Node: n}}); res.Err != nil {
			t.Fatal(res.Err)
		}
	}
	return v
}

func TestOldNodeCannotPreventItsEviction(t *testing.T) {
	t.Parallel()
	good, old := plainNode("n1"), plainNode("n2")
	good.Level, old.Level = state.OwnLevel(), state.Level{}
	v := withNodes(t, good, old)
	for _, c := range []state.Command{&state.EvictNode{Name: "n1", ID: good.ID}, &state.AddJoinToken{Worker: true}, &state.BeginRotation{}} {
		if _, err := v.Fit(c); err == nil || err.Reason != spec.ReasonNodeTooOld {
			t.Errorf("%s with an old node: %v; want NodeTooOld", state.Kind(c), err)
		}
	}
	c, err := v.Fit(&state.EvictNode{Name: "n2", ID: old.ID})
	if err != nil {
		t.Fatal(err)
	}
	v, _ = v.Apply(v.Index+1, state.Entry{At: at(2), Cmd: c})
	if n := v.Node("n2"); n.State != spec.NodeSuspect {
		t.Errorf("the evicted node is %s; want Suspect until its lease is over", n.State)
	}
	if !v.Knows(&state.BeginRotation{}) {
		t.Error("the evicted node still limits the other nodes to its level")
	}
}

func TestWorkerCannotChangeItsRoleOrLabels(t *testing.T) {
	t.Parallel()
	first, again := plainNode("n1"), plainNode("n1")
	first.Worker, again.Labels = true, map[string]string{"team": "bank"}
	if n := withNodes(t, first, again).Node("n1"); !n.Worker || len(n.Labels) > 0 {
		t.Errorf("worker: %v, labels %v; want a worker without labels", n.Worker, n.Labels)
	}
}

func plainNode(name string) state.Node {
	return state.Node{Name: name, ID: name + ".1", Run: "r1", Machine: "m"}
}
