package control

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
)

// A refused node gets the reason. A node on another host is refused while some members can be reached only from their own
// host.
func TestMayNotJoin(t *testing.T) {
	t.Parallel()
	v := state.New()
	do := func(c state.Command) {
		t.Helper()
		var r state.Result
		if v, r = v.Apply(v.Index+1, state.Entry{At: time.Unix(1e9, 0), Cmd: c}); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	do(&state.InitCluster{ID: "c", Plan: "none", Zone: "cluster.local"})
	first := state.Node{Name: "n1", ID: "n1.1", Run: "r", Machine: "m1", Raft: "10.0.0.1:7951", HostIP: "127.0.0.1", Level: state.OwnLevel()}
	do(&state.RegisterNode{Node: first})
	other := Peer{ID: "n2.1", Name: "n2", Machine: "m2"}
	check := func(p Peer, want string) {
		t.Helper()
		if got := mayNotJoin(v, "m1", p); (want == "" && got != "") || !strings.Contains(got, want) {
			t.Errorf("for %+v, got %q, want %q", p, got, want)
		}
	}
	check(other, "Set host_ip: 10.0.0.1 in that node's configuration")
	check(Peer{ID: "n2.1", Name: "n2", Machine: "m1"}, "")
	first.HostIP = "10.0.0.1"
	do(&state.RegisterNode{Node: first})
	check(other, "")
	check(Peer{ID: "n1.2", Name: "n1", Machine: "m2"}, "the node's name is already used by node ID n1.1")
	check(Peer{ID: "n2.1", Name: "n2", ClusterID: "another"}, "the node belongs to cluster another")
}
