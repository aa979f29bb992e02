package engine

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"supd/supervisor/sys/wake"
)

// idleAfter is how long after the last start memory is returned to the system.
const idleAfter = time.Second

// noteAllocations notifies freeMemoryWhenIdle of a start or a checkpoint.
func (k *Keeper) noteAllocations() {
	wake.Up(k.busy)
}

// freeMemoryWhenIdle returns the garbage of a burst of starts to the system. With many members that is about half of
// the keeper's memory, and an idle keeper would keep it. Until the next start, it also collects sooner, so that the garbage
// of the periodic checks does not take that memory back.
func (k *Keeper) freeMemoryWhenIdle(ctx context.Context) {
	resume := func() {}
	defer func() { resume() }()
	t := time.NewTimer(idleAfter)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.busy:
			t.Reset(idleAfter)
			resume()
		case <-t.C:
			runtime.GC() // pools are emptied only by the second collection
			debug.FreeOSMemory()
			resume = collectSooner()
		}
	}
}

// idleGarbage is how much garbage an idle keeper with many members aims to keep.
const idleGarbage = 2 << 20

// collectSooner lowers the garbage collector's target for a large heap, until resume is first called.
func collectSooner() (resume func()) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := 100 * idleGarbage / max(live[0].Value.Uint64(), 1)
	if percent >= 100 {
		return func() {}
	}
	usual := debug.SetGCPercent(int(max(percent, 25)))
	return sync.OnceFunc(func() { debug.SetGCPercent(usual) })
}
