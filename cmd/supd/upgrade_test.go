package main

import (
	"strings"
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// A failed upgrade must not spread to the next host, so a daemon is not restarted if the cluster would lose its quorum.
func TestUpgradeWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	three := []string{"n1", "n2", "n3"}
	for _, c := range []struct {
		what, node string
		st         spec.ClusterStatus
		want       string // part of the reason, or "" if the restart is allowed
	}{
		{"all voters are available", "n2", spec.ClusterStatus{Leader: "n1", Voters: three, CanLose: 1}, ""},
		{"another voter is down", "n2", spec.ClusterStatus{Leader: "n3", Voters: three, VotersGone: []string{"n1"}}, "n1 cannot vote"},
		{"the view is old", "n2", spec.ClusterStatus{Leader: "n1", Voters: three, VotersGone: []string{"n1"}, Unconfirmed: new(spec.Unconfirmed)}, "out of date"},
		{"this node is the voter that is down", "n1", spec.ClusterStatus{Leader: "n3", Voters: three, VotersGone: []string{"n1"}}, ""},
		{"this node has no vote", "n4", spec.ClusterStatus{Leader: "n3", Voters: three, VotersGone: []string{"n1"}}, ""},
		{"one of five voters is down", "n2", spec.ClusterStatus{Leader: "n3", Voters: append(three, "n4", "n5"), VotersGone: []string{"n1"}, CanLose: 1}, ""},
		{"a single-node cluster", "n1", spec.ClusterStatus{Leader: "n1", Voters: []string{"n1"}}, ""},
		{"one of two voters is down", "n2", spec.ClusterStatus{Voters: []string{"n1", "n2"}, VotersGone: []string{"n1"}}, "no leader"},
		{"the node is not in a cluster yet", "n1", spec.ClusterStatus{Waits: "to be taken into a cluster"}, ""},
	} {
		if got := restartBlocker(&c.st, c.node); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q in it", c.what, got, c.want)
		}
	}
}

func TestUpgradeReportsFencedMembers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*keeper.Status)
		want   int
	}{
		"still running":         {func(*keeper.Status) {}, 0},
		"crashed":               {func(p *keeper.Status) { p.PID, p.Restarts = 8, 1 }, 0},
		"being stopped":         {func(p *keeper.Status) { p.Fenced = true }, 1},
		"already started again": {func(p *keeper.Status) { p.PID = 8 }, 1},
		"moved to another node": {func(p *keeper.Status) { *p = keeper.Status{} }, 1},
	} {
		process := keeper.Status{Member: "default/web-0", Epoch: 1, PID: 7, State: keeper.Running, Fence: true}
		before := []keeper.Status{process, {Member: "default/db-0", PID: 9, State: keeper.Running}}
		c.change(&process)
		if got := fencedBetween(before, []keeper.Status{process}); len(got) != c.want {
			t.Errorf("%s: got %v, want %d members", name, got, c.want)
		}
	}
}
