package lease

import (
	"testing"
	"time"
)

// slewed returns how long d on the node's clock lasts on the leader's, if chrony slows the one and speeds up the other
// as much as it can.
func slewed(d time.Duration) time.Duration { return d * 13 / 11 }

func TestFencedMembersEndBeforeLostWhileClocksAreSlewed(t *testing.T) {
	t.Parallel()
	for length := 3 * time.Second; length <= time.Hour; length += time.Second {
		killed := slewed(length - time.Second) // the keeper kills a second before the end
		if Over(length) < slewed(length) || Over(length) < killed+time.Second {
			t.Fatalf("a lease of %s counts as over after %s, but its members may run for %s", length, Over(length), killed)
		}
	}
}

func TestShorterLeaseIsNotedAfterSlewedLongOnesHaveEnded(t *testing.T) {
	t.Parallel()
	const long = 2 * time.Minute
	began := time.Unix(1000, 0)
	term := Term{Own: long - time.Second, Began: began, Settled: began}
	if _, from := term.Note(long); from.Before(began.Add(slewed(long))) {
		t.Errorf("the shorter lease is recorded after %s, but a lease granted at the start may last %s", from.Sub(began), slewed(long))
	}
}
