package raftstore

import (
	"sync"
	"time"
)

const (
	// batchWait limits how long proposals wait for the previous batch.
	batchWait = 20 * time.Millisecond
	// With at least minGatherWriters active writers, a batch waits up to gatherWait longer for those that just got a result.
	gatherWait       = 3 * time.Millisecond
	minGatherWriters = 8
)

// batcher holds proposals back while earlier ones are being committed, and then submits them to Raft together. Raft
// would otherwise write and send each one separately, which costs syncs and RPCs on every node. A lone proposal never waits.
type batcher struct {
	mu         sync.Mutex // guards the fields below, and the batches' calls and sizes
	open, last *batch
}

type batch struct {
	calls                     []func()
	size, expected            int
	full, submitted, answered chan struct{}
}

// join returns after submit has been called, possibly by another goroutine. The caller must call answered when it has
// finished waiting for Raft.
func (b *batcher) join(submit func()) (answered func()) {
	b.mu.Lock()
	if mine := b.open; mine != nil {
		mine.calls = append(mine.calls, submit)
		mine.size++
		if mine.size == mine.expected {
			close(mine.full)
		}
		b.mu.Unlock()
		<-mine.submitted
		return func() {}
	}

	// This caller opens a new batch, and later submits the calls of all its members.
	mine := &batch{calls: []func(){submit}, size: 1, full: make(chan struct{}), submitted: make(chan struct{}), answered: make(chan struct{})}
	before := b.last
	b.open, b.last = mine, mine
	b.mu.Unlock()
	if before != nil {
		b.gather(mine, before)
	}

	b.mu.Lock()
	calls := mine.calls
	b.open, mine.calls = nil, nil
	b.mu.Unlock()
	for _, call := range calls {
		call()
	}
	close(mine.submitted)
	return func() { close(mine.answered) }
}

// gather waits for the result of the previous batch. Its writers often propose again immediately, so a large batch
// waits briefly for them, which halves the syncs and RPCs.
func (b *batcher) gather(mine, before *batch) {
	overlaps := !isClosed(before.answered)
	if !closedWithin(before.answered, batchWait) {
		return
	}
	b.mu.Lock()
	expected := before.size
	if overlaps { // the writers in this batch are not those of the previous one
		expected += mine.size
	}
	mine.expected = expected
	enough := mine.size >= expected
	b.mu.Unlock()
	if !enough && expected >= minGatherWriters {
		closedWithin(mine.full, gatherWait)
	}
}

func closedWithin(c <-chan struct{}, d time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(d):
		return false
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
