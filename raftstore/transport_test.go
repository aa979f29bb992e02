package raftstore_test

import (
	"testing"
	"time"
)

func TestAFailedReplicationIsHeldUntilItsServerReturns(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	lead := leader(t, nodes...)
	initCluster(t, lead)
	away := another(nodes, lead)
	away.end()

	reported := make(chan error, 1)
	go func() { reported <- lead.ReplicateTo(away.id, away.addr) }()
	lead.fill(t, 0, 15)
	if _, leads := lead.Leading(); leads && len(reported) > 0 {
		t.Fatal("Raft has learned of the failure, and lengthens its pause")
	}

	start(t, options(away.dir, away.id), away.addr)
	select {
	case <-reported:
	case <-time.After(time.Minute): // less than the limit of the delay
		t.Error("the replication does not continue after the server's return")
	}
}
