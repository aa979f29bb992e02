package daemon

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"supd/raftstore/state"
)

// idleCheckEvery is how often the View is checked for changes. Less memory than minReclaimable is not worth a
// collection.
const (
	idleCheckEvery = 2 * time.Second
	minReclaimable = 16 << 20
)

// ballastSize is memory that is never touched, and so takes no RAM. The collector counts it as live; without it, it would
// run every few dozen requests on the small heap of a usual cluster.
const ballastSize = 24 << 20

// gcPercent returns how much the heap may grow between two collections. A small heap may double, as by default. A large one
// gets only garbageAllowed, but at least a third of its size, which keeps the collector's work proportional to the allocations.
func gcPercent(live int64) int {
	const garbageAllowed = 64 << 20
	return int(max(33, 100*garbageAllowed/max(live, garbageAllowed)))
}

// freeMemoryWhenIdle returns the memory of a burst of work to the system, which the runtime of an idle daemon would do
// only after minutes. It does so once each time the View stops changing, and only to gain minReclaimable or more.
// Unless GOGC is set, it also applies gcPercent.
func freeMemoryWhenIdle(ctx context.Context, view func() *state.View) error {
	defer runtime.KeepAlive(make([]byte, ballastSize))
	tick := time.NewTicker(idleCheckEvery)
	defer tick.Stop()

	var last, freedAt uint64
	percent := gcPercent(0)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}

		held, live := heapSizes()
		if next := gcPercent(live); next != percent && os.Getenv("GOGC") == "" {
			percent = next
			debug.SetGCPercent(percent)
		}

		now := view().Index
		if now == last && now != freedAt {
			freedAt = now
			if held-live > minReclaimable {
				debug.FreeOSMemory()
			}
		}
		last = now
	}
}

// heapSizes returns how many bytes the heap holds, and how many were live at the last collection.
func heapSizes() (held, live int64) {
	s := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(s)
	return int64(s[0].Value.Uint64() + s[1].Value.Uint64() + s[2].Value.Uint64()), int64(s[3].Value.Uint64())
}
