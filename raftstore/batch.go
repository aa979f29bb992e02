package raftstore

import (
	"sync"
	"time"
)

const (
	// batchWait bounds how long proposals wait for the batch before theirs.
	batchWait = 20 * time.Millisecond
	// A batch waits up to gatherWait longer for the writers that were just answered, if crowd or more are at work.
	gatherWait = 3 * time.Millisecond
	crowd      = 8
)

// batcher holds proposals back while earlier ones are being committed, and then hands them to raft together. Raft
// alone would write and send each as it comes, at the cost of syncs and RPCs on every node. A lone proposal never waits.
type batcher struct {
	mu         sync.Mutex // guards what follows, and the batches' calls and sizes
	open, last *batch
}

type batch struct {
	calls                  []func()
	size, expected         int
	full, handed, answered chan struct{}
}

// join returns after hand was called, perhaps by another goroutine. The caller must call answered when it no longer
// waits for raft.
func (b *batcher) join(hand func()) (answered func()) {
	b.mu.Lock()
	if mine := b.open; mine != nil {
		mine.calls = append(mine.calls, hand)
		if mine.size++; mine.size == mine.expected {
			close(mine.full)
		}
		b.mu.Unlock()
		<-mine.handed
		return func() {}
	}
	mine := &batch{calls: []func(){hand}, size: 1, full: make(chan struct{}), handed: make(chan struct{}), answered: make(chan struct{})}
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
	close(mine.handed)
	return func() { close(mine.answered) }
}

// gather waits for the answer to the batch before. Writers that were answered often come back at once, so a large batch
// waits a moment for them: that halves the syncs and RPCs.
func (b *batcher) gather(mine, before *batch) {
	overlaps := !isClosed(before.answered)
	if !closedWithin(before.answered, batchWait) {
		return
	}
	b.mu.Lock()
	expected := before.size
	if overlaps { // then the writers that are here are others
		expected += mine.size
	}
	mine.expected = expected
	enough := mine.size >= expected
	b.mu.Unlock()
	if !enough && expected >= crowd {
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
