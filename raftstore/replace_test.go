package raftstore

import (
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"supd/supervisor/test/waittest"
)

// fillingLog is a log whose next writes fail because the disk is full.
type fillingLog struct {
	raft.LogStore
	fail atomic.Int32
}

func (f *fillingLog) StoreLogs(logs []*raft.Log) error {
	if f.fail.Add(-1) >= 0 {
		return syscall.ENOSPC
	}
	return f.LogStore.StoreLogs(logs)
}

func (f *fillingLog) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

// A follower accepts the entries of a new leader, even if its disk was full just when they had to replace older ones.
func TestADiskThatFillsWhileEntriesAreReplaced(t *testing.T) {
	t.Parallel()
	store, disk := raft.NewInmemStore(), &fillingLog{LogStore: raft.NewInmemStore()}
	ins := &retrier{log: slog.New(slog.DiscardHandler), gone: make(chan struct{})}
	addr, trans := raft.NewInmemTransport("follower")
	leaderAddr, leader := raft.NewInmemTransport("leader")
	leader.Connect(addr, trans)
	trans.Connect(leaderAddr, leader)
	conf := raft.DefaultConfig()
	conf.LocalID, conf.LogOutput = "follower", io.Discard
	conf.HeartbeatTimeout, conf.ElectionTimeout = time.Hour, time.Hour // the follower never asks for votes
	snaps := raft.NewInmemSnapshotStore()
	members := raft.Configuration{Servers: []raft.Server{{ID: "follower", Address: addr}, {ID: "leader", Address: leaderAddr}}}
	if err := raft.BootstrapCluster(conf, disk, store, snaps, trans, members); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, &replacingLog{LogStore: disk, retrier: ins}, store, snaps, trans)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		ins.abort()
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	}()
	// send delivers n entries from the leader of a term, starting at index 2.
	send := func(term uint64, n int) error {
		req := &raft.AppendEntriesRequest{
			RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte(leaderAddr)},
			Term:      term, PrevLogEntry: 1, PrevLogTerm: 1,
		}
		for i := range uint64(n) {
			req.Entries = append(req.Entries, &raft.Log{Index: 2 + i, Term: term})
		}
		var resp raft.AppendEntriesResponse
		if err := leader.AppendEntries("follower", addr, req, &resp); err != nil {
			return err
		}
		if !resp.Success {
			return errors.New("the follower refuses the entries")
		}
		return nil
	}
	if err := send(2, 3); err != nil {
		t.Fatal(err)
	}
	disk.fail.Store(2)
	waittest.Until(t, "the entries of the new leader", func() error { return send(3, 1) })
	if last := r.LastIndex(); last != 2 {
		t.Errorf("the follower's last entry is %d, want 2", last)
	}
}
