package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
	"supd/supervisor/test/servertest"
)

// For an unhealthy member, explain suggests the command that shows the cause.
func TestExplainUnhealthyMember(t *testing.T) {
	t.Parallel()
	two := []spec.ProcessStatus{{Name: "main", Ready: true}, {Name: "side"}}
	for _, c := range []struct {
		seen state.Observation
		want string
	}{
		{state.Observation{Phase: spec.MemberFailed, Reason: "InitFailed", Message: "init step fill exited with 7: no", Log: "init-fill"}, "supctl logs web-1 -c init-fill"},
		{state.Observation{Phase: spec.MemberStarting, Reason: "Init", Message: "init step fill (2 of 3) runs", Log: "init-fill"}, "supctl logs web-1 -c init-fill"},
		{state.Observation{Phase: spec.MemberStarting, Reason: "Init", Message: "hook onJoin runs", Log: "hook-onJoin"}, "supctl logs web-1 -c hook-onJoin"},
		{state.Observation{Phase: spec.MemberRunning, Reason: "CrashLoop", Message: "process side exited with 5", Processes: two}, "supctl logs web-1 -c side"},
		{state.Observation{Phase: spec.MemberRunning, Reason: "CrashLoop", Message: "process main exited with 5"}, "supctl logs web-1"},
		{state.Observation{Phase: spec.MemberFailed, Reason: "ExitedForGood", Message: "process main exited with 3"}, "supctl restart web-1"},
		{state.Observation{Phase: spec.MemberFailed, Reason: "Something", Message: "new"}, "supctl describe member web-1"},
	} {
		n := servertest.New("node-1")
		n.Form(3)
		n.Put(servertest.Web(3))
		n.Settle()
		m := n.View().Member("default", "web", 1)
		n.See(m, c.seen)
		api, _ := serve(t, n)
		for _, of := range []struct {
			kind client.Resource
			name string
		}{{client.Members, "web-1"}, {client.StatefulSets, "web"}} {
			x, err := api.Explain(t.Context(), of.kind, "default", of.name)
			if err != nil || x.Command != c.want || !strings.HasPrefix(x.Rule, c.seen.Reason+": ") {
				t.Errorf("%s: explain %s returned %q and %q, %v; want %q, and the reason %s", c.seen.Message, of.name, x.Command, x.Rule, err, c.want, c.seen.Reason)
			}
		}
	}
}

// For a set that waits for a hook, explain suggests the hook's log instead of another explain.
func TestExplainHook(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(3)
	set := servertest.Web(3)
	set.Spec.Processes[0].Hooks = spec.Hooks{spec.HookAfterLeave: {Command: []string{"after"}}}
	n.Put(set)
	n.Settle()
	two := 2
	set.Spec.Replicas = &two
	n.Sleep(n.View().Member("default", "web", 0).Node, true) // the node does not report the hook's result
	n.Put(set)
	n.Settle()
	api, _ := serve(t, n)
	x, err := api.Explain(t.Context(), client.StatefulSets, "default", "web")
	if want := "supctl logs web-0 -c hook-afterLeave"; err != nil || x.Command != want {
		t.Errorf("got %+v, %v; want the command %q", x, err, want)
	}
}

// For a member that waits for its turn, explain points at the member that it waits for.
func TestExplainOrder(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	n.Sleep("node-1", true)
	n.Put(servertest.Web(2))
	n.Settle()
	api, _ := serve(t, n)
	x, err := api.Explain(t.Context(), client.Members, "default", "web-1")
	if want := "supctl explain web-0"; err != nil || x.Command != want {
		t.Errorf("got %+v, %v; want the command %q", x, err, want)
	}
}

// Without -n, the suggested command would delete a member in the default namespace.
func TestExplainOnDeleteNamesTheNamespace(t *testing.T) {
	t.Parallel()
	n := servertest.New("node-1")
	n.Form(1)
	for _, command := range []string{"old", "new"} {
		set := servertest.Web(1)
		set.Metadata.Namespace, set.Spec.UpdateStrategy.Type = "shop", spec.OnDelete
		set.Spec.Processes[0].Command = []string{command}
		n.Put(set)
		n.Settle()
	}
	api, _ := serve(t, n)
	x, err := api.Explain(t.Context(), client.Members, "shop", "web-0")
	if want := "supctl delete member web-0 -n shop"; err != nil || x.Command != want {
		t.Errorf("got %+v, %v; want the command %q", x, err, want)
	}
}
