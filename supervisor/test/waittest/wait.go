// Package waittest defines how long tests wait, and which tests make test leaves out. The limits are generous, because
// a busy machine completes everything, but late.
package waittest

import (
	"context"
	"testing"
	"time"
)

// Patience limits how long a test waits for a condition. A test that checks a duration must measure it itself.
const Patience = 5 * time.Minute

// Context returns a context that ends with the test, or after Patience.
func Context(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Patience)
	t.Cleanup(cancel)
	return ctx
}

// Until retries f until it returns nil, and fails the test after Patience.
func Until(t testing.TB, what string, f func() error) {
	t.Helper()
	wait := Retry
	if _, isBenchmark := t.(*testing.B); isBenchmark {
		wait = RetryOften
	}

	if err := wait(Patience, f); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

// Retry calls f until it returns nil or the limit has passed, and returns its last result.
func Retry(limit time.Duration, f func() error) error { return retry(limit, pauseAfter, f) }

// RetryOften is Retry with a fixed, short pause, for a benchmark that measures when the condition becomes true.
func RetryOften(limit time.Duration, f func() error) error {
	return retry(limit, func(_, _ time.Duration) time.Duration { return shortestPause }, f)
}

func retry(limit time.Duration, pause func(attempt, waited time.Duration) time.Duration, f func() error) error {
	for began := time.Now(); ; {
		attemptBegan := time.Now()
		err := f()
		if err == nil || time.Since(began) > limit {
			return err
		}
		<-time.After(pause(time.Since(attemptBegan), time.Since(began)))
	}
}

const (
	shortestPause = 10 * time.Millisecond
	longestPause  = 500 * time.Millisecond
)

// pauseAfter returns the pause that follows a failed attempt. An attempt that starts programs would otherwise use a whole core,
// which the cluster under test needs. The pause stays a small part of the time already waited, so short waits stay short.
func pauseAfter(attempt, waited time.Duration) time.Duration {
	return max(shortestPause, min(10*attempt, waited/4, longestPause))
}
