package raftstore_test

import (
	"errors"
	"testing"

	"supd/raftstore"
	"supd/supervisor/test/waittest"
)

func TestAWriteLearnsItsOutcomeAfterABriefLossOfQuorum(t *testing.T) {
	t.Parallel()
	nodes := three(t)
	lead := leader(t, nodes...)
	initCluster(t, lead)
	for _, n := range nodes {
		if n != lead {
			n.end()
		}
	}

	outcome := make(chan error, 1)
	go func() {
		_, err := lead.Propose(testContext(t), register(1))
		outcome <- err
	}()
	waittest.Until(t, "the leader has stepped down", func() error {
		if _, leads := lead.Leading(); leads {
			return errors.New("it still leads")
		}
		return nil
	})
	away := another(nodes, lead)
	start(t, options(away.dir, away.id), away.addr)

	err := <-outcome
	applied := lead.View().Node("node-1") != nil
	if errors.Is(err, raftstore.ErrOutcomeUnknown) || applied != (err == nil) {
		t.Errorf("got the error %v while applied is %t, want a definite outcome that matches the View", err, applied)
	}
}

func TestAWriteWhoseEntryWasReplacedCanBeRepeated(t *testing.T) {
	t.Parallel()
	a := alone(t, t.TempDir())
	if _, err := a.Settle(testContext(t), a.View().Index, []byte("another entry")); !errors.Is(err, raftstore.ErrNotLeader) {
		t.Errorf("got %v, want %v", err, raftstore.ErrNotLeader)
	}
}
