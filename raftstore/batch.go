package raftstore

import (
	"sync"
	"time"
)

// batchWait bounds how long proposals wait for the batch before theirs.
const batchWait = 20 * time.Millisecond

// batcher holds proposals back while earlier ones are being committed, and then hands them to raft together. Raft
// alone would write and send each as it comes, at the cost of syncs and RPCs on every node. A lone proposal never waits.
type batcher struct {
	mu         sync.Mutex // guards what follows
	open, last *batch
}

type batch struct {
	calls            []func()
	handed, answered chan struct{}
}

// join returns after hand was called, perhaps by another goroutine. The caller must call answered when it no longer
// waits for raft.
func (b *batcher) join(hand func()) (answered func()) {
	b.mu.Lock()
	if mine := b.open; mine != nil {
		mine.calls = append(mine.calls, hand)
		b.mu.Unlock()
		<-mine.handed
		return func() {}
	}
	mine, before := &batch{calls: []func(){hand}, handed: make(chan struct{}), answered: make(chan struct{})}, b.last
	b.open, b.last = mine, mine
	b.mu.Unlock()
	if before != nil {
		select {
		case <-before.answered:
		case <-time.After(batchWait):
		}
	}
	b.mu.Lock()
	calls := mine.calls
	b.open, mine.calls = nil, nil
	b.mu.Unlock()
	for _, call := range calls {
		call()
	}
	close(mine.handed)
	return func() { close(mine.answered) }
}
