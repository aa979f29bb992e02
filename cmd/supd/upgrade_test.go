package main

import (
	"strings"
	"testing"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// An upgrade that went wrong on one host must not reach the next: its daemon is not restarted where that would cost the quorum.
func TestUpgradeWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	three := []string{"n1", "n2", "n3"}
	for _, c := range []struct {
		what, node string
		st         spec.ClusterStatus
		want       string // in the reason; "": go on
	}{
		{"all are there", "n2", spec.ClusterStatus{Leader: "n1", Voters: three, CanLose: 1}, ""},
		{"one did not come back", "n2", spec.ClusterStatus{Leader: "n3", Voters: three, VotersGone: []string{"n1"}}, "n1 cannot vote"},
		{"it is this one", "n1", spec.ClusterStatus{Leader: "n3", Voters: three, VotersGone: []string{"n1"}}, ""},
		{"this node has no vote", "n4", spec.ClusterStatus{Leader: "n3", Voters: three, VotersGone: []string{"n1"}}, ""},
		{"five can lose two", "n2", spec.ClusterStatus{Leader: "n3", Voters: append(three, "n4", "n5"), VotersGone: []string{"n1"}, CanLose: 1}, ""},
		{"a cluster of one", "n1", spec.ClusterStatus{Leader: "n1", Voters: []string{"n1"}}, ""},
		{"one of two did not come back", "n2", spec.ClusterStatus{Voters: []string{"n1", "n2"}, VotersGone: []string{"n1"}}, "no leader"},
		{"in no cluster yet", "n1", spec.ClusterStatus{Waits: "to be taken into a cluster"}, ""},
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
