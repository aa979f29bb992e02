package raftstore

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestTransfersAreTriedOneAtATime(t *testing.T) {
	t.Parallel()
	at := func(s int) time.Time { return time.Unix(1000+int64(s), 0) }
	tr := newTransfers()
	if err := tr.begin("b", at(0)); err != nil {
		t.Fatal(err)
	}
	if tr.begin("c", at(1)) == nil {
		t.Error("a second transfer began while the first was in progress")
	}
	tr.end("b", errors.New("timeout"), at(2))
	if tr.begin("b", at(12)) == nil {
		t.Error("a transfer was retried while Raft may still be waiting for the previous attempt")
	}
	if err := tr.begin("c", at(12)); err != nil {
		t.Errorf("another server is refused: %v", err)
	}
	tr.end("c", nil, at(12))
	for _, id := range []raft.ServerID{"b", "c"} {
		if err := tr.begin(id, at(13)); err != nil {
			t.Errorf("%s: %v", id, err)
		}
		tr.end(id, nil, at(13))
	}
}

func TestATransferThatHangsIsNoticed(t *testing.T) {
	t.Parallel()
	at := func(s int) time.Time { return time.Unix(1000+int64(s), 0) }
	tr := newTransfers()
	refused := raft.ErrLeadershipTransferInProgress
	for i, err := range []error{refused, refused, nil, refused, refused} {
		tr.answered(err, at(6*i)) // one entry is accepted in between
	}
	if len(tr.stuck) != 0 {
		t.Fatal("a transfer counts as stuck although Raft has accepted an entry")
	}
	if tr.answered(refused, at(30)); len(tr.stuck) != 1 {
		t.Error("no transfer counts as stuck although Raft refuses every entry")
	}
}
