package raftstore

import (
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// diskTrouble records whether the last write of the log, or of the term and vote, failed.
type diskTrouble struct {
	dir string

	mu    sync.Mutex // guards the fields below
	log   error
	votes error
}

// wrote records the result of a write in d.log or d.votes.
func (d *diskTrouble) wrote(what *error, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	*what = err
}

// text describes the failed write, or returns "".
func (d *diskTrouble) text() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.log
	if err == nil {
		err = d.votes
	}
	if err == nil {
		return ""
	}
	return fmt.Sprintf(
		"this node cannot write its Raft log in %s (%v). "+
			"Until the disk is writable again, the node cannot lead or vote, and its copy of the cluster state may be out of date",
		d.dir, err)
}

// DiskTrouble returns why the last write of this node's log, term or vote failed, or "". Such a node cannot lead,
// because Raft deposes a leader that cannot write, and a candidate must store its own vote.
func (s *Store) DiskTrouble() string { return s.disk.text() }

// watchedLog records the result of each log write.
type watchedLog struct {
	raft.LogStore
	disk *diskTrouble
}

// StoreLog stores one entry.
func (w watchedLog) StoreLog(l *raft.Log) error { return w.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores entries.
func (w watchedLog) StoreLogs(logs []*raft.Log) error {
	err := w.LogStore.StoreLogs(logs)
	if err != nil {
		err = fmt.Errorf("cannot write the Raft log in %s: %w", w.disk.dir, err)
	}
	w.disk.wrote(&w.disk.log, err)
	return err
}
