package meter

import (
	"context"
	"time"
)

// tick is the unit of CPU times in /proc.
const tick = time.Second / 100

// cpuCounter turns CPU time readings into a rate and a total that never decreases. A reading drops when a process
// restarts.
type cpuCounter struct {
	at      time.Time
	reading time.Duration
	total   time.Duration
	milli   int64 // millicores used between the last two readings
}

func (c cpuCounter) add(reading time.Duration, now time.Time) cpuCounter {
	next := cpuCounter{at: now, reading: reading, total: c.total}
	if used := reading - c.reading; used > 0 && !c.at.IsZero() && now.After(c.at) {
		next.total += used
		next.milli = int64(1000 * used.Seconds() / now.Sub(c.at).Seconds())
	}
	return next
}

// The minimum and maximum interval over which a rate is computed.
const (
	shortestWindow = 250 * time.Millisecond
	longestWindow  = 30 * time.Second
)

// withBaseline measures twice if the last measurement is too old to take a rate from.
func withBaseline[T any](measure func(context.Context) (T, error)) func(context.Context) (T, error) {
	var last time.Time
	return func(ctx context.Context) (T, error) {
		if time.Since(last) > longestWindow {
			if first, err := measure(ctx); err != nil {
				return first, err
			}
			select {
			case <-ctx.Done():
			case <-time.After(shortestWindow):
			}
		}
		last = time.Now()
		return measure(ctx)
	}
}
