package network

import (
	"sync"
	"time"
)

// recentFor is how long a reading of the host serves further starts. Run repairs whatever changes in that time.
// A slow reading, as of thousands of interfaces, serves longer, so that the readings take a fixed share of the time.
func recentFor(took time.Duration) time.Duration {
	return min(max(100*time.Millisecond, 50*took), 2*time.Second)
}

// recent lets members that start in a burst share a reading of the host. Reading it for each would make the cost of a
// start grow with the number of links. The zero value is ready for use.
type recent[T any] struct {
	mu    sync.Mutex // held during a reading, and guards the fields below
	value T
	until time.Time
}

// get returns the last successful result of read if it is recent and fits, and otherwise a new one. The caller must not
// modify it.
func (r *recent[T]) get(fits func(T) bool, read func() (T, error)) (T, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	if now.Before(r.until) && fits(r.value) {
		return r.value, nil
	}
	value, err := read()
	r.value, r.until = value, now.Add(recentFor(time.Since(now)))
	if err != nil {
		r.until = time.Time{}
	}
	return value, err
}
