package engine

import (
	"time"

	"supd/supervisor/keeper"
)

// maxLease is the longest lease that is accepted.
const maxLease = 24 * time.Hour

// leaseTerm is the arithmetic of the node's lease, on CLOCK_BOOTTIME. The lease lapses when the graceful stop is due,
// and expires when the kill is due. The zero value is a lease that expired long ago.
type leaseTerm struct {
	deadline, length time.Duration
	// since is the time of the last lapse, or of the keeper's start. Anything started or decided before a lapse is
	// stopped, even if the lease is renewed afterwards.
	since  time.Duration
	lapsed bool
	// dead is the latest lapse that no renewal followed in time. Anything started before it is killed.
	dead time.Duration
}

func (t *leaseTerm) killAt() time.Duration { return t.deadline - keeper.KillBefore }

// advance brings the term up to now.
func (t *leaseTerm) advance(now time.Duration) {
	if !t.lapsed && now >= keeper.StopAt(t.deadline, t.length) {
		t.lapsed, t.since = true, max(now, t.since+1)
	}
	if t.lapsed && now >= t.killAt() {
		t.dead = t.since
	}
}

// next returns when advance will next change something; 0 = not before a renewal.
func (t *leaseTerm) next() time.Duration {
	switch {
	case !t.lapsed:
		return keeper.StopAt(t.deadline, t.length)
	case t.dead < t.since:
		return t.killAt()
	}
	return 0
}

// renew moves the deadline, but never back. A lower deadline is a delayed message, or the first after a change to a
// shorter lease. So the shorter length applies, because with the longer one the lease would lapse despite timely
// renewals.
func (t *leaseTerm) renew(now, deadline, length time.Duration) error {
	if length <= keeper.KillBefore || length > maxLease {
		return keeper.Invalid("lease length %s must be more than %s and at most %s", length, keeper.KillBefore, maxLease)
	}
	if deadline > now+length {
		return keeper.Invalid("a lease of length %s cannot have %s remaining", length, deadline-now)
	}
	t.advance(now)
	if deadline > t.deadline {
		t.deadline, t.length = deadline, length
	} else {
		t.length = min(t.length, length)
	}
	if now < keeper.StopAt(t.deadline, t.length) {
		t.lapsed = false
	}
	return nil
}
