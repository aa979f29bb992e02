package meter

import (
	"context"
	"errors"
	"sync"
	"time"
)

// pace limits how often a sampler measures.
type pace struct {
	// A result is reused for rest, and for at least restFactor times as long as it took.
	rest, restFactor time.Duration
	// keep is how long an old result is returned in place of a late measurement.
	keep time.Duration
}

var (
	cheap    = pace{rest: time.Second, keep: time.Minute}
	moderate = pace{rest: time.Second, restFactor: 20, keep: 24 * time.Hour}
	costly   = pace{rest: 5 * time.Second, restFactor: 50, keep: 24 * time.Hour}
)

var errLate = errors.New("measurement in progress")

// sampler runs one measurement at a time, and shares the result between callers.
type sampler[T any] struct {
	pace    pace
	measure func(context.Context) (T, error)
	asked   chan struct{}

	mu           sync.Mutex    // guards what follows
	done         chan struct{} // closed by the measurement in progress; nil if there is none
	began, ended time.Time
	value        T
	err          error
}

func newSampler[T any](p pace, measure func(context.Context) (T, error)) *sampler[T] {
	return &sampler[T]{pace: p, measure: measure, asked: make(chan struct{}, 1)}
}

func (s *sampler[T]) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.asked:
		}
		value, err := s.measure(ctx)
		s.mu.Lock()
		close(s.done)
		s.done = nil
		s.value, s.err = value, err
		s.ended = time.Now()
		s.mu.Unlock()
	}
}

// refresh starts a measurement, unless one is in progress or the last is recent.
func (s *sampler[T]) refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done == nil && time.Since(s.ended) >= max(s.pace.rest, s.pace.restFactor*s.ended.Sub(s.began)) {
		s.done, s.began = make(chan struct{}), time.Now()
		s.asked <- struct{}{} // empty while done was nil
	}
}

// result returns the newest result, which the caller must not change. Call refresh first.
func (s *sampler[T]) result(ctx context.Context) (T, error) {
	s.mu.Lock()
	done, began := s.done, s.began
	s.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-ctx.Done():
		case <-time.After(time.Until(began.Add(patience))):
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.done != nil && time.Since(s.ended) > s.pace.keep {
		var none T
		return none, errLate
	}
	return s.value, s.err
}
