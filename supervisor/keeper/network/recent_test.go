package network

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestRecentReadingsAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recent[int]
		readings := 0
		for _, step := range []struct {
			what  string
			after time.Duration
			unfit bool
			err   error
			want  int
		}{
			{what: "the first reading", want: 1},
			{what: "a recent reading", after: recentFor(0) - 1, want: 1},
			{what: "an expired reading", after: 1, want: 2},
			{what: "a reading that does not fit", unfit: true, err: errors.New("failed"), want: 3},
			{what: "a reading after a failure", want: 4},
		} {
			<-time.After(step.after)
			got, err := r.get(func(int) bool { return !step.unfit }, func() (int, error) { readings++; return readings, step.err })
			if got != step.want || !errors.Is(err, step.err) {
				t.Errorf("%s: got reading %d and error %v, want %d and %v", step.what, got, err, step.want, step.err)
			}
		}
	})
}
