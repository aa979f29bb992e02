package main

import (
	"strings"
	"testing"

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
