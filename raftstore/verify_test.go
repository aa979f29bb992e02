package raftstore_test

import "testing"

// Responses from non-voters do not verify a leader, because the voters may have elected another one.
func TestOnlyVotersVerifyALeader(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	lead := leader(t, nodes...)
	initCluster(t, lead)
	for _, id := range []string{"more-a", "more-b"} {
		n := start(t, options(t.TempDir(), id), "127.0.0.1:0")
		if err := lead.AddNonvoter(testContext(t), id, n.addr); err != nil {
			t.Fatal(err)
		}
		waitIndex(t, n, lead.View().Index)
	}
	if err := lead.Verify(testContext(t)); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if n != lead {
			n.end()
		}
	}
	if err := lead.Verify(testContext(t)); err == nil {
		t.Error("the leader is verified while no other voter runs")
	}
}
