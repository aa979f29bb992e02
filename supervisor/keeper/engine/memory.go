package engine

import (
	"context"
	"runtime"
	"runtime/debug"
	"time"

	"supd/supervisor/sys/garbage"
	"supd/supervisor/sys/wake"
)

// idleAfter is how long after the last start memory is returned to the system.
const idleAfter = time.Second

// noteAllocations notifies freeMemoryWhenIdle of a start or a checkpoint.
func (k *Keeper) noteAllocations() {
	wake.Up(k.busy)
}

// How much garbage a keeper with many members aims to keep.
const (
	idleGarbage = 2 << 20
	busyGarbage = 16 << 20
)

// freeMemoryWhenIdle returns the garbage of a burst of starts to the system, because an idle keeper would keep it. Until
// the next start, it also collects sooner, so that the garbage of the periodic checks does not take that memory back.
func (k *Keeper) freeMemoryWhenIdle(ctx context.Context) {
	var limit garbage.Limit
	defer limit.Remove()
	t := time.NewTimer(idleAfter)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.busy:
			t.Reset(idleAfter)
			limit.Set(busyGarbage)
		case <-t.C:
			runtime.GC() // pools are emptied only by the second collection
			debug.FreeOSMemory()
			limit.Set(idleGarbage)
		}
	}
}
