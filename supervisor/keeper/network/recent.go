package network

import (
	"sync"
	"time"
)

// recentFor is how long a reading of the host serves further starts. Run repairs whatever changes in that time.
const recentFor = 100 * time.Millisecond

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
	r.value, r.until = value, now.Add(recentFor)
	if err != nil {
		r.until = time.Time{}
	}
	return value, err
}
