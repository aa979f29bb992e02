package raftstore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestProposalsWaitForThePreviousBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b batcher
		var handed atomic.Int32
		hand, began := func() { handed.Add(1) }, time.Now()
		want := func(what string, n int32, after time.Duration) {
			t.Helper()
			synctest.Wait()
			if handed.Load() != n || time.Since(began) != after {
				t.Fatalf("%s: %d proposals are submitted after %s, want %d after %s", what, handed.Load(), time.Since(began), n, after)
			}
		}
		answered := b.join(hand)
		for range 5 {
			go b.join(hand)
		}
		want("while the first batch is in progress", 1, 0)
		answered()
		want("after the first batch has a result", 6, 0)
		b.join(hand)
		want("behind a batch that gets no result", 7, batchWait)
	})
}

func TestALargeBatchWaitsForItsWriters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b batcher
		var handed atomic.Int32
		write := func() { b.join(func() { handed.Add(1) })() }
		want := func(what string, n int32) {
			t.Helper()
			synctest.Wait()
			if handed.Load() != n {
				t.Fatalf("%s: %d proposals are submitted, want %d", what, handed.Load(), n)
			}
		}
		answered := b.join(func() {})
		for range minGatherWriters {
			go write()
		}
		synctest.Wait()
		answered()
		want("before the first writer proposes again", 0)
		go write()
		want("after the first writer has proposed again", minGatherWriters+1)
		for _, wait := range []time.Duration{gatherWait, 0} {
			began := time.Now()
			if write(); time.Since(began) != wait {
				t.Fatalf("a lone writer waits %s, want %s", time.Since(began), wait)
			}
		}
	})
}
