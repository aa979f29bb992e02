package raftstore

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// errAborted is returned by retry when the store stops before a write has succeeded.
var errAborted = errors.New("the Raft store is shutting down")

// retrier repeats writes that Raft cannot continue without.
type retrier struct {
	log  *slog.Logger
	once sync.Once
	gone chan struct{}
}

func (i *retrier) abort() { i.once.Do(func() { close(i.gone) }) }

// retry calls write until it succeeds or the store stops.
func (i *retrier) retry(what string, write func() error) error {
	for logged := false; ; logged = true {
		err := write()
		if err == nil {
			return nil
		}
		if !logged {
			i.log.Error("failed to write to the Raft store, will retry. This node cannot participate in Raft until the write succeeds",
				"what", what, "err", err)
		}
		select {
		case <-time.After(250 * time.Millisecond):
		case <-i.gone:
			return errAborted
		}
	}
}

// replacingLog handles a new leader replacing entries in a follower's log. Raft removes the old entries, then stores the
// new ones. If that second write fails, Raft assumes that the removed entries still exist, and rejects everything from
// the leader until supd is restarted. So the second write is retried until it succeeds.
type replacingLog struct {
	raft.LogStore
	retrier *retrier
	removed bool // the log was truncated and nothing has been stored since. Only Raft's main loop does either
}

// DeleteRange removes entries.
func (r *replacingLog) DeleteRange(low, high uint64) error {
	last, err := r.LastIndex()
	if err != nil {
		return err
	}
	if err := r.LogStore.DeleteRange(low, high); err != nil {
		return err
	}
	if high >= last { // compaction never reaches the end of the log (see Options.TrailingLogs)
		r.removed = true
	}
	return nil
}

// StoreLog stores one entry.
func (r *replacingLog) StoreLog(l *raft.Log) error { return r.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores entries.
func (r *replacingLog) StoreLogs(logs []*raft.Log) error {
	if !r.removed {
		return r.LogStore.StoreLogs(logs)
	}
	err := r.retrier.retry("replacement log entries", func() error { return r.LogStore.StoreLogs(logs) })
	if err == nil {
		r.removed = false
	}
	return err
}
