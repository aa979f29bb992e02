package proc

import (
	"sync"
	"sync/atomic"
)

// Scan lets concurrent callers share a search whose cost grows with the number of members. Each caller gets the result
// of a search that began after its call, and must not modify it.
type Scan[T any] struct {
	begun atomic.Uint64

	mu     sync.Mutex // held during a search, and guards what follows
	result T
	err    error
}

// Do returns what search returns. All callers must pass the same search.
func (s *Scan[T]) Do(search func() (T, error)) (T, error) {
	before := s.begun.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begun.CompareAndSwap(before, before+1) {
		s.result, s.err = search()
	}
	return s.result, s.err
}
