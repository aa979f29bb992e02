package engine

import (
	"time"

	"supd/supervisor/keeper"
)

// maxLease is the longest lease that is accepted.
const maxLease = 24 * time.Hour

// leaseTerm is the arithmetic of the node's lease. All times are on CLOCK_BOOTTIME. The zero value is a lease that
// expired long ago.
//
// A lease that is not renewed passes two points, both before the deadline after which another node may start the
// members:
//   - It lapses at keeper.StopAt. Fenced processes receive their stop signal, and none may start.
//   - It expires at killAt. Fenced processes are killed.
//
// A renewal permits new starts again, but a process that was running at the lapse still stops. If the renewal arrives
// before killAt, that process is not killed and has its whole stop timeout, because the node still holds the lease.
// The term therefore remembers the latest lapse, and each process remembers the latest lapse at the time that it joined.
type leaseTerm struct {
	deadline time.Duration
	length   time.Duration

	// lapsed is true from a lapse until a renewal moves keeper.StopAt into the future.
	lapsed bool
	// lastLapse is when the latest lapse was noticed, or when the keeper started if there was none since. It grows with
	// every lapse, so it also identifies the lapse.
	lastLapse time.Duration
	// lastExpiredLapse is the lastLapse of the latest lapse that lasted until killAt. It is never above lastLapse.
	lastExpiredLapse time.Duration
}

// killAt returns when the lease expires unless it is renewed.
func (t *leaseTerm) killAt() time.Duration { return t.deadline - keeper.KillBefore }

// lapsedSince reports whether the lease has lapsed after the given time, even if it has been renewed since.
// Everything that was running or requested at that time must stop.
func (t *leaseTerm) lapsedSince(at time.Duration) bool { return at < t.lastLapse }

// expiredSince reports whether a lapse after the given time lasted until the lease expired, even if the lease has been
// renewed since. Everything that was running at that time must be killed. It implies lapsedSince.
func (t *leaseTerm) expiredSince(at time.Duration) bool { return at < t.lastExpiredLapse }

// advance records the lapse and the expiry that are due at now. Callers call it before they read the term.
func (t *leaseTerm) advance(now time.Duration) {
	if !t.lapsed && now >= keeper.StopAt(t.deadline, t.length) {
		t.lapsed = true
		t.lastLapse = max(now, t.lastLapse+1) // two lapses differ even if the clock has not moved
	}
	if t.lapsed && now >= t.killAt() {
		t.lastExpiredLapse = t.lastLapse
	}
}

// next returns when advance will next change the term, or 0 if the lease has expired and only a renewal can.
func (t *leaseTerm) next() time.Duration {
	expired := t.lastExpiredLapse >= t.lastLapse
	switch {
	case !t.lapsed:
		return keeper.StopAt(t.deadline, t.length)
	case !expired:
		return t.killAt()
	}
	return 0
}

// renew moves the deadline forward, and never back.
func (t *leaseTerm) renew(now, deadline, length time.Duration) error {
	if length <= keeper.KillBefore || length > maxLease {
		return keeper.Invalid("lease length %s must be more than %s and at most %s", length, keeper.KillBefore, maxLease)
	}
	if deadline > now+length {
		return keeper.Invalid("a lease of length %s cannot have %s remaining", length, deadline-now)
	}

	// Record a lapse under the old deadline first. The keeper may not have noticed it, for example during a suspend.
	t.advance(now)

	if deadline > t.deadline {
		t.deadline = deadline
		t.length = length
	} else {
		// This is a delayed message, or the first after a change to a shorter lease. The shorter length applies,
		// because with the longer one the lease would lapse despite timely renewals.
		t.length = min(t.length, length)
	}

	// A renewal that arrives after its own StopAt does not end the lapse.
	if now < keeper.StopAt(t.deadline, t.length) {
		t.lapsed = false
	}
	return nil
}
