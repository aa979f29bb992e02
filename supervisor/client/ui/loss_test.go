package ui

import (
	"fmt"
	"testing"

	"supd/supervisor/spec"
)

func TestEffectOfLosingANode(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		nodes          string // one letter for each member's node; node a fails
		onNodeLoss     string
		needs, canLose int
	}{
		"":                                   {"bc", spec.Keep, 1, 0},
		"2 of 3 left false":                  {"abc", spec.Keep, 2, 1},
		"1 of 3 left, needs 2 true":          {"aab", spec.Keep, 2, 1},
		"no members left true":               {"aa", spec.Keep, 1, 1},
		"no members left false":              {"a", spec.Keep, 1, 1},
		"1 of 2 left, 1 can fail over false": {"ab", spec.Fence, 1, 1},
		"1 of 2 left, 1 cannot fail over: no label false": {"ac", spec.Fence, 1, 1},
		"2 of 3 left, no primary false":                   {"add", spec.Keep, 1, 1},
		"stops when quorum is lost true":                  {"bc", spec.Fence, 1, 0},
	} {
		a := answers{
			Status: spec.ClusterStatus{CanLose: c.canLose, Nodes: []spec.Node{{Metadata: spec.Meta{Name: "a"}, Status: spec.NodeStatus{Voter: true}}}},
			sets: []spec.StatefulSet{{
				Spec:   spec.StatefulSetSpec{Replicas: new(len(c.nodes)), OnNodeLoss: c.onNodeLoss},
				Status: &spec.StatefulSetStatus{ReadyReplicas: len(c.nodes), Needs: &c.needs},
			}},
		}
		for _, node := range c.nodes {
			status := spec.MemberStatus{Ready: true}
			if c.nodes == "add" {
				status.Role = map[rune]string{'a': "primary", 'd': "replica"}[node]
			}
			a.members = append(a.members, spec.Member{Spec: spec.MemberSpec{Node: string(node)}, Status: status})
		}
		a.sets[0].Status.Failover = map[string][]spec.Failover{
			"ab": {{Node: "a", Members: 1, Movable: 1}, {Node: "b", Members: 1}},
			"ac": {{Node: "a", Members: 1, Reason: "no label"}},
		}[c.nodes]
		got := ""
		for _, l := range newSnapshot(a, &measurement{}).node["a"].Losses {
			got += fmt.Sprint(l.Text, " ", l.Fatal)
		}
		if got != want {
			t.Errorf("%+v: got %q, want %q", c, got, want)
		}
	}
}

func TestLosingThePrimary(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		possible, decisive, automatic bool
		want                          string
	}{
		{true, false, true, ", a replica takes over from the primary false"},
		{true, false, false, ", no primary until you run supctl failover true"},
		{true, true, true, ", no replica can take over from the primary true"},
		{false, false, true, ", no replica can take over from the primary true"},
	} {
		l := loss{Set: &set{StatefulSet: &spec.StatefulSet{Spec: spec.StatefulSetSpec{Failover: &spec.FailoverSpec{Automatic: &c.automatic}}}}}
		l.primaryLost(&spec.ReplicationStatus{Possible: c.possible}, &node{Decisive: c.decisive})
		if got := fmt.Sprint(l.Text, " ", l.Fatal); got != c.want {
			t.Errorf("%+v: got %q, want %q", c, got, c.want)
		}
	}
}

func TestLosingTheReplicaThatCommitsNeed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		synchronous string
		nodes       string // the nodes of the primary and its streaming replicas
		want        string // the effect if node a fails
	}{
		{"", "abc", "2 of 3 left, a replica takes over from the primary false"},
		{"", "bac", "2 of 3 left, no failover until the node is back false"},
		{"", "bacde", "4 of 5 left, a failover is possible again once the replica is excluded false"},
		{"", "ab", "1 of 3 left, a replica takes over, but commits wait because no other replica is left true"},
		{"", "ba", "1 of 3 left, commits wait because no replica is left true"},
		{spec.SyncPreferred, "ab", "1 of 3 left, a replica takes over from the primary false"},
		{spec.SyncPreferred, "ba", "1 of 3 left, no failover until the node is back false"},
	} {
		r := &spec.ReplicationStatus{Primary: "db-0", Node: c.nodes[:1], Possible: true, CanExclude: true}
		a := answers{
			Status: spec.ClusterStatus{CanLose: 1, Nodes: []spec.Node{{Metadata: spec.Meta{Name: "a"}}}},
			sets: []spec.StatefulSet{{
				Spec:   spec.StatefulSetSpec{Replicas: new(max(3, len(c.nodes))), Failover: &spec.FailoverSpec{Synchronous: c.synchronous}},
				Status: &spec.StatefulSetStatus{Replication: r},
			}},
		}
		for i, node := range c.nodes {
			a.members = append(a.members, spec.Member{Spec: spec.MemberSpec{Node: string(node)}, Status: spec.MemberStatus{Ready: true}})
			if i > 0 {
				r.Replicas = append(r.Replicas, spec.ReplicaStatus{Node: string(node), Streaming: true})
			}
		}
		l := newSnapshot(a, &measurement{}).node["a"].Losses[0]
		if got := fmt.Sprint(l.Text, " ", l.Fatal); got != c.want {
			t.Errorf("%+v: got %q, want %q", c, got, c.want)
		}
	}
}
