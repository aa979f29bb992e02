package raftstore

import (
	"time"

	"github.com/hashicorp/raft"
)

// Observer receives measurements for metrics. Its methods are called from several goroutines and must not block.
type Observer interface {
	// Committed reports the time from a proposal on this node until it was applied here.
	Committed(time.Duration)
	// Synced reports how long it took to write entries to this node's disk.
	Synced(time.Duration)
	// LeaderChanged reports that this node has learned of a different leader.
	LeaderChanged()
}

type noObserver struct{}

func (noObserver) Committed(time.Duration) {}
func (noObserver) Synced(time.Duration)    {}
func (noObserver) LeaderChanged()          {}

// timedLog times writes of the log.
type timedLog struct {
	raft.LogStore
	observer Observer
}

// StoreLogs stores entries.
func (l timedLog) StoreLogs(logs []*raft.Log) error {
	began := time.Now()
	err := l.LogStore.StoreLogs(logs)
	l.observer.Synced(time.Since(began))
	return err
}
