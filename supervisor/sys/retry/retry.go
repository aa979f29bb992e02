// Package retry spaces the attempts of an operation that fails.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Pause waits for d. It returns false if ctx ends first.
func Pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}

// Backoff returns the delay after the n-th consecutive failure. It doubles from first up to most, with 25% jitter in
// either direction.
func Backoff(n int, first, most time.Duration) time.Duration {
	d := first
	for i := 1; i < n && d < most; i++ {
		d *= 2
	}
	d = min(d, most)
	return d - d/4 + rand.N(d/2+1)
}
