package raftstore

import (
	"testing"
	"time"
)

func TestClockContinuesFromALogThatIsAhead(t *testing.T) {
	t.Parallel()
	actual := time.Now()
	day := 24 * time.Hour
	var c clock
	check := func(passed time.Duration, seen, want time.Time) {
		t.Helper()
		if got := c.now(actual.Add(passed), seen); !got.Equal(want) {
			t.Errorf("after %v, with entries of %v: got %v, want %v", passed, seen, got, want)
		}
	}
	past := actual.Add(-day)
	check(0, past, actual)
	check(time.Second, past, actual.Add(time.Second))

	ahead := actual.Add(400 * day) // the time of a leader whose clock was wrong
	check(2*time.Second, ahead, ahead)
	check(12*time.Second, ahead, ahead.Add(9*time.Second))
	check(12*time.Second, ahead.Add(9*time.Second), ahead.Add(9*time.Second)) // an entry was written with the time that Now returned
	check(22*time.Second, ahead.Add(9*time.Second), ahead.Add(18*time.Second))

	check(4001*day, ahead.Add(9*time.Second), actual.Add(4001*day)) // the host's clock has caught up
}

func TestClockIgnoresAWallClockSetBack(t *testing.T) {
	t.Parallel()
	var c clock
	now := time.Now()
	c.now(now, now)
	// The wall clock is set back manually, while the monotonic clock continues.
	if got, want := c.now(now.Add(10*time.Second).Round(0).Add(-time.Hour), now), now; got.Before(want) {
		t.Errorf("got %v, want no time before %v", got, want)
	}
}
