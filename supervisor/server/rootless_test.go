package server_test

import (
	"strings"
	"testing"

	"supd/raftstore/state"
)

func TestAClusterWithoutRootSaysWhatNeedsIt(t *testing.T) {
	t.Parallel()
	g := newTeams(t)
	g.n.Do(&state.SetRestricted{})
	g.changeNodes(func(n *state.Node) { n.Root = false })
	g.reports(g.admin, app(`volume "data" { mount_path = "/data" }`, ""), "no member can start: mounting volume data at /data requires root")

	_, err := g.applyTogether(g.admin, "statefulset \"cache\" {\nprocess \"main\" { image = \"redis\" }\n}\n")
	if err == nil || !strings.Contains(err.Error(), "image: run supd as root") || strings.Contains(err.Error(), "--images pull") {
		t.Errorf("got %v, want the advice to run supd as root, and none that needs root too", err)
	}
}
