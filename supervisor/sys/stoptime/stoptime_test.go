package stoptime_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"supd/supervisor/sys/stoptime"
)

var began = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestTheDefaultTimeline(t *testing.T) {
	t.Parallel()
	after := func(seconds time.Duration) time.Time { return began.Add(seconds * time.Second) }
	want := stoptime.Timeline{PositionBy: after(23), KillAt: after(30), DeposeAt: after(40), KillMax: after(300)}
	if got := stoptime.Of(began, 30*time.Second, 10*time.Second); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func FuzzTheDeadlinesKeepTheirOrder(f *testing.F) {
	edges := []time.Duration{0, 1, 3 * time.Second, stoptime.FinalStretch, time.Hour, math.MaxInt64}
	for _, timeout := range edges {
		for _, delay := range edges {
			f.Add(int64(timeout), int64(delay))
		}
	}

	f.Fuzz(func(t *testing.T, timeout, delay int64) {
		got := stoptime.Of(began, time.Duration(timeout&math.MaxInt64), time.Duration(delay&math.MaxInt64))
		if !slices.IsSortedFunc([]time.Time{began, got.PositionBy, got.KillAt, got.DeposeAt}, time.Time.Compare) || got.KillMax.Before(got.KillAt) {
			t.Errorf("the deadlines are out of order: %+v", got)
		}
		if left, want := got.DeposeAt.Sub(got.PositionBy), min(stoptime.FinalStretch, got.DeposeAt.Sub(began)/2); left < want {
			t.Errorf("got %s for the shutdown, want at least %s", left, want)
		}
	})
}
