package waittest

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyCostlyAttemptsOfLongWaitsSlowDown(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]struct{ attempt, waited, want time.Duration }{
		"a cheap attempt":              {ms / 10, time.Minute, shortestPause},
		"a program, early in the wait": {20 * ms, 100 * ms, 25 * ms},
		"a program, late in the wait":  {20 * ms, time.Minute, 200 * ms},
		"an attempt that times out":    {5 * time.Second, time.Minute, longestPause},
	} {
		if got := pauseAfter(c.attempt, c.waited); got != c.want {
			t.Errorf("%s: got a pause of %s, want %s", name, got, c.want)
		}
	}
}

func TestRetryReturnsTheLastErrorAtItsLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		never := errors.New("never")
		began := time.Now()
		err := Retry(time.Minute, func() error { return never })
		if took := time.Since(began); !errors.Is(err, never) || took.Round(time.Second) != time.Minute {
			t.Errorf("got the error %v after %s, want %v after a minute", err, took, never)
		}
	})
}
