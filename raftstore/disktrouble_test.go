package raftstore

import (
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// fullLog is a log whose writes fail with err, if that is set.
type fullLog struct {
	*raft.InmemStore
	err error
}

func (f *fullLog) StoreLogs(logs []*raft.Log) error {
	if f.err != nil {
		return f.err
	}
	return f.InmemStore.StoreLogs(logs)
}

// A failed write is reported with its directory and cause, until a write succeeds.
func TestDiskTroubleIsReported(t *testing.T) {
	t.Parallel()
	s := &Store{disk: &diskTrouble{dir: "/data/raft"}}
	disk := &fullLog{InmemStore: raft.NewInmemStore()}
	log := watchedLog{disk, s.disk}
	entry := &raft.Log{Index: 1, Term: 1}
	if err := log.StoreLog(entry); err != nil || s.DiskTrouble() != "" {
		t.Fatalf("with a working disk: got %v and the trouble %q, want neither", err, s.DiskTrouble())
	}
	disk.err = syscall.ENOSPC
	err := log.StoreLog(entry)
	for _, text := range []string{err.Error(), s.DiskTrouble()} {
		if !strings.Contains(text, "/data/raft") || !strings.Contains(text, "no space left") {
			t.Errorf("a full disk is reported as %q, want the directory and the cause", text)
		}
	}
	disk.err = nil
	if err := log.StoreLog(entry); err != nil || s.DiskTrouble() != "" {
		t.Errorf("after space was freed: got %v and the trouble %q, want neither", err, s.DiskTrouble())
	}
}
