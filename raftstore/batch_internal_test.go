package raftstore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestProposalsWaitForTheBatchBefore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var b batcher
		var handed atomic.Int32
		hand, began := func() { handed.Add(1) }, time.Now()
		want := func(what string, n int32, after time.Duration) {
			t.Helper()
			synctest.Wait()
			if handed.Load() != n || time.Since(began) != after {
				t.Fatalf("%s: %d are handed over after %s, want %d after %s", what, handed.Load(), time.Since(began), n, after)
			}
		}
		answered := b.join(hand)
		for range 5 {
			go b.join(hand)
		}
		want("while the first is under way", 1, 0)
		answered()
		want("after its answer", 6, 0)
		b.join(hand)
		want("behind a batch that gets no answer", 7, batchWait)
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
				t.Fatalf("%s: %d are handed over, want %d", what, handed.Load(), n)
			}
		}
		answered := b.join(func() {})
		for range minGatherWriters {
			go write()
		}
		synctest.Wait()
		answered()
		want("while the answered writer is away", 0)
		go write()
		want("when it is back", minGatherWriters+1)
		for _, wait := range []time.Duration{gatherWait, 0} {
			began := time.Now()
			if write(); time.Since(began) != wait {
				t.Fatalf("a writer that is left alone waits %s, want %s", time.Since(began), wait)
			}
		}
	})
}
