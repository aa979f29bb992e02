package raftstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

var errHung = errors.New("the disk is not responding")

// diskTrouble records whether the last write of the log, or of the term and vote, failed, and whether a write hangs.
type diskTrouble struct {
	writeTimer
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

// text describes the failed or hung write, or returns "".
func (d *diskTrouble) text() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.log
	if err == nil {
		err = d.votes
	}
	if waiting, _ := d.delays(); waiting >= hungAfter {
		err = errHung
	}
	if err == nil {
		return ""
	}
	return fmt.Sprintf(
		"this node cannot write its Raft log in %s (%v). "+
			"Until the disk is writable again, the node cannot lead or vote, and its copy of the cluster state may be out of date",
		d.dir, err)
}

// DiskTrouble returns why this node cannot write its log, term or vote, or "". Such a node cannot be elected, because a
// candidate must store its own vote. Raft deposes a leader whose write fails. A leader whose write hangs must Resign.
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
	err := w.disk.timed(func() error { return w.LogStore.StoreLogs(logs) })
	if err != nil {
		err = fmt.Errorf("cannot write the Raft log in %s: %w", w.disk.dir, err)
	}
	w.disk.wrote(&w.disk.log, err)
	return err
}

// reserveSpace allocates blocks beyond the end of the log, so that a node with a full disk still receives the commands that free space.
func reserveSpace(path string) error {
	const reserve = 4 << 20
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	size, err := file.Seek(0, io.SeekEnd)
	return errors.Join(err, unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size+reserve), file.Close())
}
