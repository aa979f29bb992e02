package state_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// A member counts as fenced only if its node has reported that for the present epoch, or has promised it.
func TestFenceIsReportedOrPromised(t *testing.T) {
	t.Parallel()
	m := state.Member{Epoch: 5, Fence: true}
	if !m.Fenced() {
		t.Error("the member is not fenced, although its node has promised it and has not reported yet")
	}
	m.Seen = state.Observation{Epoch: 5}
	if m.Fenced() {
		t.Error("the member is fenced, although its node has reported that it is not")
	}
	m.Seen.Fenced = true
	if !m.Fenced() {
		t.Error("the member is not fenced, although its node has reported that it is")
	}
	m.Epoch, m.Fence = 6, false
	if m.Fenced() {
		t.Error("the member is fenced by the report of an earlier epoch")
	}
}

// If a node registers without the promise to fence, its members no longer count as fenced.
func TestOlderAgentWithdrawsTheFence(t *testing.T) {
	t.Parallel()
	v := state.New()
	var res state.Result
	for i, c := range append([]state.Command{&state.InitCluster{ID: "c1", Incarnation: "i1", Plan: "loopback", PlanCIDR: "127.64.0.0/20", Zone: "cluster.local"}}, lossStory(1, 0)[:9]...) {
		if v, res = v.Apply(uint64(i+1), state.Entry{At: at(i), Cmd: c}); res.Err != nil {
			t.Fatalf("%s: %v", state.Kind(c), res.Err)
		}
	}
	m := v.Member("default", "job", 0)
	if !m.Fence || !m.Fenced() {
		t.Fatalf("job-0 is not fenced: %+v", m)
	}
	older := *v.Node("n3")
	older.Run, older.Fences = "r2", false
	v, res = v.Apply(v.Index+1, state.Entry{At: at(99), Cmd: &state.RegisterNode{Node: older}})
	if m := v.Member("default", "job", 0); res.Err != nil || m.Fence || m.Fenced() {
		t.Errorf("job-0 still counts as fenced: %+v, %v", m, res.Err)
	}
}

// The members of a rebooted host are no longer ready. A restart of supd within the same boot changes nothing.
func TestBootEndsReadiness(t *testing.T) {
	t.Parallel()
	v := state.New()
	story := append([]state.Command{&state.InitCluster{ID: "c1", Incarnation: "i1", Plan: "loopback", PlanCIDR: "127.64.0.0/20", Zone: "cluster.local"}}, lossStory(1, 0)[:9]...)
	for i, c := range story {
		if r, ok := c.(*state.RegisterNode); ok {
			r.Node.Boot = "b1"
		}
		v, _ = v.Apply(uint64(i+1), state.Entry{At: at(i), Cmd: c})
	}
	for _, c := range []struct {
		run, boot string
		ready     bool
	}{{"r2", "b1", true}, {"r3", "b2", false}} {
		n := *v.Node("n3")
		n.Run, n.Boot = c.run, c.boot
		v, _ = v.Apply(v.Index+1, state.Entry{At: at(99), Cmd: &state.RegisterNode{Node: n}})
		if got := v.Member("default", "job", 0).Ready(); got != c.ready {
			t.Errorf("run %s, boot %s: got ready=%v, want %v", c.run, c.boot, got, c.ready)
		}
	}
	if _, reason, _ := v.Healthy(v.Member("default", "job", 0)); reason != "HostRebooted" {
		t.Errorf("got the reason %s, want HostRebooted", reason)
	}
}

// Forgetting a node and abandoning a volume free their names. The abandoned volume keeps its record under another name.
func TestForgetAndAbandon(t *testing.T) {
	t.Parallel()
	v := state.New()
	story := append([]state.Command{&state.InitCluster{ID: "c1", Incarnation: "i1", Plan: "loopback", PlanCIDR: "127.64.0.0/20", Zone: "cluster.local"}}, lossStory(1, 0)...)
	for i, c := range story[:len(story)-1] {
		v, _ = v.Apply(uint64(i+1), state.Entry{At: at(i), Cmd: c})
	}
	old, vol := v.Volume("default", "data-store-0.store-v1"), v.Volume("default", "data-store-0")
	if old == nil || old.Phase != spec.VolumeAbandoned || old.Node != "n3.1" || vol == nil || vol.UID != "store-v2" || vol.Node != "n4" {
		t.Fatalf("got the old volume %+v and the new volume %+v, want the old one abandoned on n3.1 and store-v2 on n4", old, vol)
	}
	if m := v.Member("default", "store", 0); m.Node != "n4" || !m.MayStart() || !m.Fresh {
		t.Errorf("store-0 is %+v, want it fresh and ready to start on n4", m)
	}
	if v.Node("n3") != nil || v.Cluster.Forgot("n3.1") == nil {
		t.Error("n3 is not forgotten")
	}
	machine := state.Node{Name: "n3", ID: "n3.2", Machine: "m", Run: "r1"}
	v, res := v.Apply(v.Index+1, state.Entry{At: at(200), Cmd: &state.RegisterNode{Node: machine}})
	if res.Err != nil {
		t.Fatalf("cannot register another machine under the same name: %v", res.Err)
	}
	for m := range v.NodeMembers("n3") {
		t.Errorf("the new machine has inherited member %s from the old one", m.Name())
	}
	v, res = v.Apply(v.Index+1, state.Entry{At: at(201), Cmd: &state.ReleaseVolume{Namespace: "default", Name: "data-store-0.store-v1"}})
	if res.Err != nil || v.Volume("default", "data-store-0.store-v1") != nil {
		t.Errorf("releasing the abandoned volume: got %v, want its record removed", res.Err)
	}
}

// The list of forgotten nodes is limited, so that the View stays small.
func TestForgottenAreBounded(t *testing.T) {
	t.Parallel()
	v := state.New()
	v, _ = v.Apply(1, state.Entry{At: at(0), Cmd: &state.InitCluster{ID: "c1", Incarnation: "i1", Plan: "none", Zone: "cluster.local"}})
	for range state.MaxForgotten + 5 {
		id := "n1." + strings.Repeat("x", 1) + at(int(v.Index)).Format("150405")
		v, _ = v.Apply(v.Index+1, state.Entry{At: at(0), Cmd: &state.RegisterNode{Node: state.Node{Name: "n1", ID: id, Run: "r"}}})
		v, _ = v.Apply(v.Index+1, state.Entry{At: at(0), Cmd: &state.CordonNode{Name: "n1", Cordon: true}})
		v, _ = v.Apply(v.Index+1, state.Entry{At: at(0), Cmd: &state.ForgetNode{Name: "n1", ID: id}})
	}
	if n := len(v.Cluster.Forgotten); n != state.MaxForgotten {
		t.Errorf("got %d forgotten nodes, want %d", n, state.MaxForgotten)
	}
}
