package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/client"
	"supd/supervisor/spec"
)

func TestMovedVolumeKeepsTheMembersPath(t *testing.T) {
	t.Parallel()
	n, c := movable(t)
	first := n.View().Volume(spec.DefaultNS, "data-web-2")

	moveWeb2(t, c, client.MoveRequest{To: "node-4"})
	finishPass(n)
	finishPass(n)

	if got := n.View().Volume(spec.DefaultNS, "data-web-2"); got.UID == first.UID || got.MemberPath != first.Path {
		t.Errorf("got %+v, want a new volume with the member path %s", got, first.Path)
	}
}

func TestDryRunWarnsIfPathsWillChange(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*state.Node){
		"does not run as root on node node-4": func(n *state.Node) { n.Root = false },
		"lacks CAP_SYS_ADMIN":                 func(n *state.Node) { n.NoMounts = true },
	} {
		n, c := movable(t)
		node := *n.View().Node("node-4")
		change(&node)
		n.Do(&state.RegisterNode{Node: node})

		_, result, err := c.MoveMember(t.Context(), spec.DefaultNS, "web-2", client.MoveRequest{To: "node-4"}, client.WriteOptions{DryRun: true})
		if got := strings.Join(result.Warnings, "\n"); err != nil || !strings.Contains(got, "at new paths") || !strings.Contains(got, want) {
			t.Errorf("got the warnings %q (error %v), want one about new paths with %q", got, err, want)
		}
	}
}
