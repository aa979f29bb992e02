// Package garbage limits the garbage of a large heap. By default, Go lets the garbage grow as large as the live data.
package garbage

import (
	"runtime/debug"
	"runtime/metrics"
)

// Limit changes the target of the garbage collector. Its zero value has changed nothing.
type Limit struct{ current, usual int }

// Set allows about that many bytes of garbage beside the present live data.
func (l *Limit) Set(bytes uint64) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	l.apply(percentFor(bytes, live[0].Value.Uint64()))
}

// Remove restores the original target.
func (l *Limit) Remove() { l.apply(usualPercent) }

// usualPercent stands for the collector's setting at the program's start.
const usualPercent = 0

// percentFor returns the collector's target that allows about that much garbage. It changes in large steps, because each
// change stops all goroutines, and is at least 25, because lower values cost much processor time.
func percentFor(garbage, live uint64) int {
	const step = 25
	if garbage >= live {
		return usualPercent
	}
	return max(int(100*garbage/live)/step*step, step)
}

func (l *Limit) apply(percent int) {
	switch {
	case percent == l.current:
	case percent == usualPercent:
		debug.SetGCPercent(l.usual)
	case l.current == usualPercent:
		l.usual = debug.SetGCPercent(percent)
	default:
		debug.SetGCPercent(percent)
	}
	l.current = percent
}
