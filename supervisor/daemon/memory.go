package daemon

import (
	"context"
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

// freeMemoryWhenIdle returns the memory of a burst of work to the system, which the runtime of an idle daemon would do
// only after minutes. It does so once each time the View stops changing, and only to gain minReclaimable or more.
func freeMemoryWhenIdle(ctx context.Context, view func() *state.View) error {
	defer runtime.KeepAlive(make([]byte, ballastSize))
	tick := time.NewTicker(idleCheckEvery)
	defer tick.Stop()

	var last, freedAt uint64
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}

		now := view().Index
		if now == last && now != freedAt {
			freedAt = now
			if reclaimable() > minReclaimable {
				debug.FreeOSMemory()
			}
		}
		last = now
	}
}

// reclaimable estimates how many bytes the heap holds beyond those that were live at the last collection.
func reclaimable() int64 {
	s := []metrics.Sample{
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(s)
	held := s[0].Value.Uint64() + s[1].Value.Uint64() + s[2].Value.Uint64()
	return int64(held) - int64(s[3].Value.Uint64())
}
