package engine

import (
	"math/rand/v2"
	"time"
)

// Default backoff, for Settings that specify none.
const (
	DefaultBackoffFirst = time.Second
	DefaultBackoffMax   = time.Minute
)

// A process is restarted without delay if it ran long enough: at least inProportion times the previous pause and
// uptimeFactor times the first pause. An uptime of stableUptime is always long enough.
const (
	inProportion = 10
	uptimeFactor = 60
	stableUptime = 5 * time.Minute
)

// backoff counts the exits that came too soon.
type backoff struct {
	streak int           // early exits in a row
	pause  time.Duration // the pause before the latest start
}

// next returns the backoff after the process has run for lived. Retries are unlimited.
//   - A long uptime resets the streak, with no pause.
//   - The first early exit gets no pause either.
//   - An uptime of inProportion times the previous pause keeps that pause.
//   - Otherwise the pause doubles, from first up to limit.
//
// spread, in [0,1), adds up to 20% of jitter either way, so that members that died together do not restart together.
func (b backoff) next(lived, first, limit time.Duration, spread float64) backoff {
	if first <= 0 {
		first = DefaultBackoffFirst
	}
	limit = longestPause(limit)

	longEnough := min(max(inProportion*b.pause, uptimeFactor*first), stableUptime)
	switch {
	case lived >= longEnough:
		return backoff{}
	case b.streak == 0:
		return backoff{streak: 1}
	case b.pause > 0 && lived >= inProportion*b.pause:
		return b
	}

	pause := first
	for i := 1; i < b.streak && pause < limit; i++ {
		pause *= 2
	}
	pause = min(pause, limit)
	pause = min(time.Duration(float64(pause)*(0.8+0.4*spread)), limit)
	return backoff{streak: b.streak + 1, pause: pause}
}

func longestPause(limit time.Duration) time.Duration {
	if limit <= 0 {
		return DefaultBackoffMax
	}
	return limit
}

func jitter() float64 { return rand.Float64() }
