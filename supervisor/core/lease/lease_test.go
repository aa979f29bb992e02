package lease

import (
	"fmt"
	"testing"
	"time"
)

const s = time.Second

var t0 = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func at(seconds float64) time.Time { return t0.Add(time.Duration(seconds * float64(s))) }

func term(own, reported time.Duration) Term {
	return Term{Own: own, Reported: reported, Began: t0, Settled: at(2)}
}

func TestLongest(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own, reported, noted, want time.Duration
	}{
		"the default applies while the log has no lease":  {10 * s, 0, 0, 10 * s},
		"the default outlasts a shorter own lease":        {5 * s, 0, 0, 10 * s},
		"a longer own lease counts before it is recorded": {40 * s, 0, 0, 40 * s},
		"a lease that a node reports counts":              {10 * s, 40 * s, 0, 40 * s},
		"the log overrides the default":                   {10 * s, 0, 40 * s, 40 * s},
		"the log overrides a node's report":               {10 * s, 40 * s, 10 * s, 10 * s},
		"the log overrides the leader's own lease":        {40 * s, 0, 10 * s, 10 * s},
	} {
		if got := term(c.own, c.reported).Longest(c.noted); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestGrant(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own, reported, noted time.Duration
		now                  float64
		want                 time.Duration
	}{
		"the leader grants its own lease":                     {10 * s, 0, 10 * s, 5, 10 * s},
		"the leader grants its own lease if the log has none": {40 * s, 0, 0, 5, 40 * s},
		"a grant never exceeds the lease in the log":          {40 * s, 0, 10 * s, 5, 10 * s},
		"a new leader begins with the earlier, longer lease":  {10 * s, 0, 40 * s, 0, 40 * s},
		"the grant shrinks by half a second each second":      {10 * s, 0, 40 * s, 20, 30 * s},
		"the grant reaches the leader's own lease":            {10 * s, 0, 40 * s, 60, 10 * s},
		"the grant never falls below the leader's own lease":  {10 * s, 0, 40 * s, 600, 10 * s},
		"the grant shrinks from a lease that a node reports":  {10 * s, 40 * s, 0, 20, 30 * s},
		"the grant shrinks from the default":                  {4 * s, 0, 0, 4, 8 * s},
		"a short lease in the log is granted immediately":     {4 * s, 0, 4 * s, 0, 4 * s},
	} {
		if got := term(c.own, c.reported).Grant(c.noted, at(c.now)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestNote(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		own, reported, noted, want time.Duration
		from                       float64 // seconds after the term began, or negative for immediately
	}{
		"the default is not recorded":                            {10 * s, 0, 0, 0, -1},
		"a lease above the default is recorded immediately":      {40 * s, 0, 0, 40 * s, -1},
		"a lease above the recorded one is recorded immediately": {40 * s, 0, 20 * s, 40 * s, -1},
		"a lease that a node reports is recorded":                {10 * s, 40 * s, 0, 40 * s, -1},
		"an unchanged lease is not recorded again":               {20 * s, 0, 20 * s, 0, -1},
		"a shorter lease is recorded after the longer ones end":  {10 * s, 0, 40 * s, 10 * s, 60 + 48},
		"a shorter lease also waits for the term to settle":      {9800 * time.Millisecond, 0, 0, 9800 * time.Millisecond, 2 + 12.1},
	} {
		length, from := term(c.own, c.reported).Note(c.noted)
		if length != c.want || from.IsZero() != (c.from < 0) || (!from.IsZero() && !from.Equal(at(c.from))) {
			t.Errorf("%s: got %s from %s on, want %s from %v s on", name, length, from.Sub(t0), c.want, c.from)
		}
	}
}

// The test tries sequences of leaders with different leases and terms of different lengths, and a node that may be cut off
// at any second. No leader may declare the node lost while its last lease runs, and no renewal may end before the lease that
// it renews.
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

// reign simulates successive leaders with the given leases, each for the given number of seconds. It returns the first
// violation, or "".
func reign(leaders []time.Duration, seconds []int) string {
	var noted time.Duration
	var ends []time.Time // the end of the lease that was granted in each second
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
			// heard is the latest second at which a node that is declared lost now can have sent a heartbeat.
			heard := second - int(Over(l.Longest(noted))/s) - 1
			if heard < 0 || (heard < began && second < began+2+int(Over(l.Longest(noted))/s)+1) {
				continue
			}
			if slow := ends[heard].Sub(at(float64(heard))) / 100; now.Before(ends[heard].Add(slow)) {
				return fmt.Sprintf("at %d s a node is declared lost, but its lease runs for another %s", second, ends[heard].Sub(now))
			}
		}
	}
	return ""
}
