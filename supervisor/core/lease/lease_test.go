package lease

import (
	"fmt"
	"testing"
	"time"
)

const s = time.Second

var t0 = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func at(seconds float64) time.Time { return t0.Add(time.Duration(seconds * float64(s))) }

func term(own, told time.Duration) Term {
	return Term{Own: own, Told: told, Began: t0, Settled: at(2)}
}

func TestLongest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own, told, noted, want time.Duration
	}{
		"nothing is known":                      {10 * s, 0, 0, 10 * s},
		"a short one, where others have more":   {5 * s, 0, 0, 10 * s},
		"a long one that can't be noted":        {40 * s, 0, 0, 40 * s},
		"an earlier leader's, by a node's word": {10 * s, 40 * s, 0, 40 * s},
		"the log knows better":                  {10 * s, 0, 40 * s, 40 * s},
		"the log knows better than a node":      {10 * s, 40 * s, 10 * s, 10 * s},
		"the log knows better than the leader":  {40 * s, 0, 10 * s, 10 * s},
	} {
		if got := term(c.own, c.told).Longest(c.noted); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestGrant(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own, told, noted time.Duration
		now              float64
		want             time.Duration
	}{
		"its own":                               {10 * s, 0, 10 * s, 5, 10 * s},
		"its own, where nothing is noted":       {40 * s, 0, 0, 5, 40 * s},
		"never longer than the log has":         {40 * s, 0, 10 * s, 5, 10 * s},
		"after longer ones, as long at first":   {10 * s, 0, 40 * s, 0, 40 * s},
		"and then shorter":                      {10 * s, 0, 40 * s, 20, 30 * s},
		"down to its own":                       {10 * s, 0, 40 * s, 60, 10 * s},
		"and no further":                        {10 * s, 0, 40 * s, 600, 10 * s},
		"after longer ones that nobody noted":   {10 * s, 40 * s, 0, 20, 30 * s},
		"a short one, after the default lease":  {4 * s, 0, 0, 4, 8 * s},
		"a short one that was noted from first": {4 * s, 0, 4 * s, 0, 4 * s},
	} {
		if got := term(c.own, c.told).Grant(c.noted, at(c.now)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestNote(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own, told, noted, want time.Duration
		from                   float64 // seconds after the term began; < 0: at once
	}{
		"the default needs no note":            {10 * s, 0, 0, 0, -1},
		"a longer one at once":                 {40 * s, 0, 0, 40 * s, -1},
		"a longer one than was noted":          {40 * s, 0, 20 * s, 40 * s, -1},
		"what a node had of an earlier leader": {10 * s, 40 * s, 0, 40 * s, -1},
		"as it is":                             {20 * s, 0, 20 * s, 0, -1},
		"a shorter one when 40 s are over":     {10 * s, 0, 40 * s, 10 * s, 60 + 48},
		"and not before the term is settled":   {9800 * time.Millisecond, 0, 0, 9800 * time.Millisecond, 2 + 12.1},
	} {
		length, from := term(c.own, c.told).Note(c.noted)
		if length != c.want || from.IsZero() != (c.from < 0) || (!from.IsZero() && !from.Equal(at(c.from))) {
			t.Errorf("%s: got %s from %s on, want %s from %v s on", name, length, from.Sub(t0), c.want, c.from)
		}
	}
}

// TestNoLeaseOutlivesLost walks through leaders with different leases that end at any moment, and a node that may be
// cut off at any moment. No later leader may call it lost while its last lease runs, and a renewal never ends before
// the lease that it renews.
func TestNoLeaseOutlivesLost(t *testing.T) {
	t.Parallel()
	owns := []time.Duration{5 * s, 10 * s, 20 * s, 40 * s}
	last := []int{1, 7, 30, 61, 103, 150} // how many seconds a leader leads
	for n := range len(owns) * len(owns) * len(owns) * len(last) * len(last) {
		pick := func(of int) int { defer func() { n /= of }(); return n % of }
		leaders := []time.Duration{owns[pick(len(owns))], owns[pick(len(owns))], owns[pick(len(owns))]}
		if err := reign(leaders, []int{last[pick(len(last))], last[pick(len(last))], 400}); err != "" {
			t.Fatalf("leaders that grant %v: %s", leaders, err)
		}
	}
}

// reign has leaders with these leases lead one after the other, each for so many seconds,
// and says what went wrong.
func reign(leaders []time.Duration, seconds []int) string {
	var noted time.Duration
	var ends []time.Time // by second, of the lease that was granted then
	for i, own := range leaders {
		began := len(ends)
		l := Term{Own: own, Began: at(float64(began)), Settled: at(float64(began + 2))}
		for range seconds[i] {
			second := len(ends)
			now := at(float64(second))
			if length, from := l.Note(noted); length > 0 && (second == 0 || !now.Before(from)) {
				noted = length
			}
			end := now.Add(l.Grant(noted, now))
			if second > 0 && end.Before(ends[second-1]) {
				return fmt.Sprintf("at %d s a lease ends %s before the one it renews", second, ends[second-1].Sub(end))
			}
			ends = append(ends, end)
			// A node that was last heard at that second is called lost now.
			heard := second - int(Over(l.Longest(noted))/s) - 1
			if heard < 0 || (heard < began && second < began+2+int(Over(l.Longest(noted))/s)+1) {
				continue
			}
			if slow := ends[heard].Sub(at(float64(heard))) / 100; now.Before(ends[heard].Add(slow)) {
				return fmt.Sprintf("at %d s a node is lost that has a lease for %s", second, ends[heard].Sub(now))
			}
		}
	}
	return ""
}
