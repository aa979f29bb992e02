package guard

import (
	"testing"
	"time"
)

// Without a keeper, the guard stops and kills on the keeper's schedule. With one, it lets the keeper act first.
func TestGuardStep(t *testing.T) {
	t.Parallel()
	const s, ms = time.Second, time.Millisecond
	const deadline, length = 100 * s, 9 * s
	for _, c := range []struct {
		name            string
		now             time.Duration
		alone, stopSent bool
		want            guardDue
	}{
		{"waits while a keeper exists", 92 * s, false, false, guardDue{next: 7250 * ms}},
		{"lets the keeper kill first", 99 * s, false, false, guardDue{next: 250 * ms}},
		{"kills when the keeper hangs", 99250 * ms, false, false, guardDue{kill: true, next: killRetry}},
		{"polls without a keeper", 92 * s, true, false, guardDue{next: s}},
		{"waits for the lapse without a keeper", 96500 * ms, true, false, guardDue{next: 500 * ms}},
		{"stops at the lapse without a keeper", 97 * s, true, false, guardDue{stop: true, next: s}},
		{"sends the stop signal only once", 98500 * ms, true, true, guardDue{next: 500 * ms}},
		{"kills without a keeper", 99 * s, true, true, guardDue{kill: true, next: killRetry}},
		{"kills when it wakes long after the deadline", time.Hour, true, false, guardDue{kill: true, next: killRetry}},
	} {
		if got := guardStep(c.now, deadline, length, c.alone, c.stopSent); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
