package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/test/benchtest"
	"supd/supervisor/test/waittest"
)

// BenchmarkMake plans a healthy cluster of 1000 sets and 10,000 members on 100 nodes.
func BenchmarkMake(b *testing.B) {
	v := healthyCluster(b, 1000, 10)
	now := start.Add(time.Hour)
	f := plan.Facts{Silent: func(string) bool { return false }, UID: func() string { return "u" }}
	if p := plan.Make(v, now, f); len(p.Commands) != 0 || len(p.Waits) != 0 {
		b.Fatalf("got %d commands and %d waits, want none: %v", len(p.Commands), len(p.Waits), p)
	}
	b.Run("all", func(b *testing.B) {
		for b.Loop() {
			plan.Make(v, now, f)
		}
	})
	b.Run("one-change", func(b *testing.B) { // Apply included
		var memory plan.Memory
		v := v
		memory.Make(v, now, f)
		for b.Loop() {
			v, _ = v.Apply(v.Index+1, state.Entry{At: now, Cmd: &state.Restart{Namespace: "default", Set: "s500"}})
			if p := memory.Make(v, now, f); len(p.Commands) != 1 {
				b.Fatalf("got the plan %+v, want one command", p)
			}
		}
		report(b, "Time to plan one change with 100 nodes, 1000 sets and 10,000 members")
	})
	b.Run("node-lost", func(b *testing.B) {
		for b.Loop() {
			loseNode(b, v, now, f)
		}
		report(b, "Time to plan and record the failover of a lost node's 100 members in the same cluster")
	})
}

func report(b *testing.B, what string) {
	benchtest.Compare(b, what, "ms", []float64{b.Elapsed().Seconds() * 1000 / float64(b.N)})
}

// loseNode declares a node lost, and applies plans until its members have new epochs elsewhere.
func loseNode(b *testing.B, v *state.View, now time.Time, f plan.Facts) {
	const node = "n50"
	var memory plan.Memory
	want := v.Cluster.Epoch + uint64(len(slices.Collect(v.NodeMembers(node))))
	v, _ = v.Apply(v.Index+1, state.Entry{At: now, Cmd: &state.SetNode{Name: node, State: spec.NodeSuspect, IfGeneration: v.Node(node).Generation}})
	todo := []state.Command{&state.SetNode{Name: node, State: spec.NodeLost, IfGeneration: v.Node(node).Generation}}
	for ; len(todo) > 0; todo = memory.Make(v, now, f).Commands {
		for _, c := range todo {
			var res state.Result
			if v, res = v.Apply(v.Index+1, state.Entry{At: now, Cmd: c}); res.Err != nil {
				b.Fatal(res.Err)
			}
		}
	}
	if v.Cluster.Epoch != want {
		b.Fatalf("%d members were not started", want-v.Cluster.Epoch)
	}
}

// The reservations of the largest set do not fit into one log entry. All members are assigned to nodes before any starts.
func TestLongLargestSetIsReserved(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	const members = 10_000
	v := healthyCluster(t, 100, 1)
	v, _ = v.Apply(v.Index+1, state.Entry{At: start, Cmd: &state.ScaleSet{Namespace: "default", Name: "s0", Replicas: members}})
	for _, c := range plan.Make(v, start, plan.Facts{UID: func() string { return strings.Repeat("u", 64) }}).Commands {
		e := state.Entry{At: start, Cmd: c}
		text, err := state.Encode(e)
		if _, reserves := c.(*state.Reserve); err != nil || !reserves || len(text) > spec.MaxEntry {
			t.Fatalf("got a %T of %d bytes and the error %v, want a Reserve that fits into one entry", c, len(text), err)
		}
		v, _ = v.Apply(v.Index+1, e)
	}
	if got := len(v.SetMembers("default", "s0")); got != members {
		t.Errorf("%d members are assigned to nodes, want %d", got, members)
	}
}

// healthyCluster returns a View with the given number of sets on a hundred nodes. All members are running and healthy.
func healthyCluster(tb testing.TB, sets, replicas int) *state.View {
	tb.Helper()
	const nodes = 100
	v := state.New()
	do := func(c state.Command) {
		tb.Helper()
		var r state.Result
		if v, r = v.Apply(v.Index+1, state.Entry{At: start, Cmd: c}); r.Err != nil {
			tb.Fatal(r.Err)
		}
	}
	node := func(i int) string { return fmt.Sprintf("n%d", i%nodes) }
	do(&state.InitCluster{ID: "c", Plan: "none", Zone: "cluster.local"})
	for i := range nodes {
		do(&state.RegisterNode{Node: state.Node{Name: node(i), ID: node(i) + ".1", HostIP: "127.0.0.1", Machine: "m", Run: "r", Fences: true}})
	}
	tpl := spec.Template{Processes: []spec.Process{{Name: "main", Exec: spec.Exec{Command: []string{"/bin/true"}}}}}
	reports := map[string]*state.Report{}
	for i := range sets {
		name := fmt.Sprintf("s%d", i)
		set := spec.StatefulSet{Spec: spec.StatefulSetSpec{Replicas: &replicas, ServiceName: name, Processes: tpl.Processes}}
		spec.Default(&set)
		do(&state.PutSet{Namespace: "default", Name: name, UID: name, Spec: set.Spec, Template: tpl})
		var slots []state.Slot
		for o := range replicas {
			slots = append(slots, state.Slot{Ordinal: o, UID: fmt.Sprintf("%s-%d", name, o), Node: node(i + o), IP: "127.0.0.1"})
		}
		do(&state.Reserve{Namespace: "default", Set: name, IfGeneration: 1, Slots: slots})
		for o := range replicas {
			m := v.Member("default", name, o)
			do(&state.StartMember{Namespace: "default", Set: name, Ordinal: o, Revision: tpl.Hash(), IfGeneration: m.Generation, Fence: true})
			r := reports[m.Node]
			if r == nil {
				r = &state.Report{Node: m.Node, Run: "r", Seq: 1}
				reports[m.Node] = r
			}
			r.Members = append(r.Members, state.MemberReport{Namespace: "default", Set: name, Ordinal: o, Seen: state.Observation{
				Epoch: v.Member("default", name, o).Epoch, Phase: spec.MemberRunning, Started: true, Ready: true, Steady: true,
				StartedAt: start, StartedOK: start, Fenced: true,
			}})
		}
	}
	for i := range nodes {
		do(reports[node(i)])
	}
	for range 3 { // the planner marks the healthy sets as formed
		for _, c := range plan.Make(v, start.Add(time.Minute), plan.Facts{}).Commands {
			do(c)
		}
	}
	return v
}
