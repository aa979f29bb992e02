package engine

import (
	"context"
	"runtime"
	"runtime/debug"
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
// the keeper's memory, and an idle keeper would keep it.
func (k *Keeper) freeMemoryWhenIdle(ctx context.Context) {
	t := time.NewTimer(idleAfter)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.busy:
			t.Reset(idleAfter)
		case <-t.C:
			runtime.GC() // pools are emptied only by the second collection
			debug.FreeOSMemory()
		}
	}
}
