// Package clustertime decides what time it is in a cluster whose hosts may disagree. It is pure, and has four rules:
//
//  1. The time advances with the monotonic clock, and is never before the newest log entry.
//  2. The leader moves it forward only as far as the clocks of a majority of the voters have come.
//  3. While it is ahead of a majority, the leader lets it run at 90% of its speed. It does not step back, because every
//     wait would then last until the wrong date arrives.
//  4. The other nodes take it from the leader.
package clustertime

import (
	"slices"
	"time"

	"supd/supervisor/spec"
)

const (
	// LoggedStep is the smallest step that needs a log entry, which postpones what the step would delete.
	LoggedStep = time.Minute
	// readingLife is how long a voter's clock counts after it was read. It may have been corrected since.
	readingLife = 10 * time.Second
	// tolerance is the difference within which a clock confirms the leader's. It hides the delay of the messages.
	tolerance = time.Second
	// leaderLimit is just below the difference at which nodes can reject each other's certificates.
	leaderLimit = 23 * time.Hour
)

// Local is what a node can read without asking another.
type Local struct {
	Wall    time.Time     // the host's clock
	Running time.Duration // a monotonic clock without jumps. See Running
	Log     time.Time     // of the newest entry
}

// reading is a time that was current at a value of Local.Running.
type reading struct {
	time    time.Time
	running time.Duration
}

func (r reading) at(l Local) time.Time { return r.time.Add(l.Running - r.running) }

// Clock is the cluster's time on one node. The zero value is ready for use, but not for concurrent use.
type Clock struct {
	// RanUntil is the last cluster time that an earlier daemon on this node saw, or zero. An idle cluster writes no
	// entries, so the log alone would make every restart look like a step.
	RanUntil time.Time

	base reading
	// excess is how much time the clock has to lose after base.
	excess time.Duration
	// agreed means that base comes from the voters, and not only from the log.
	agreed bool
	hosts  map[string]reading // by node
}

// Agreed returns the cluster's time. Before Lead or Follow has set it, ok is false, and the result is the log's time.
func (c *Clock) Agreed(l Local) (now time.Time, ok bool) {
	if !c.agreed {
		return l.Log, false
	}
	return c.advance(l), true
}

// Now returns the cluster's time, or a guess from the host's clock while that is unknown. No entry may carry a guess.
func (c *Clock) Now(l Local) time.Time {
	if now, ok := c.Agreed(l); ok {
		return now
	}
	return spec.Later(l.Wall, c.advance(l))
}

func (c *Clock) advance(l Local) time.Time {
	lost := min(c.excess, (l.Running-c.base.running)/10)
	now := c.base.at(l).Add(-lost)
	if l.Log.After(now) {
		c.base = reading{l.Log, l.Running}
		return l.Log
	}
	return now
}

// Follow adopts the cluster's time from another node. A leader before 0.7.0 sends none, which leaves only the guess.
func (c *Clock) Follow(l Local, now time.Time) {
	c.agreed = !now.IsZero()
	if c.agreed {
		c.base, c.excess = reading{now, l.Running}, 0
	}
}

// Hear records the clock of another node's host. It ignores the zero time.
func (c *Clock) Hear(l Local, node string, wall time.Time) {
	if wall.IsZero() {
		return
	}
	if c.hosts == nil {
		c.hosts = map[string]reading{}
	}
	c.hosts[node] = reading{wall, l.Running}
}

// Lead compares the time with the clocks of this host and the other voters. It makes small corrections itself. It returns
// the end of a step of at least LoggedStep, or zero. The clock makes that step once the log has it.
func (c *Clock) Lead(l Local, otherVoters []string) (stepTo time.Time) {
	reached, notPassed := c.majority(l, otherVoters)
	now, ok := c.Agreed(l)
	switch {
	case l.Log.IsZero() && reached.IsZero():
		now = l.Wall // a new cluster has nothing else to start from
	case l.Log.IsZero():
		now = reached
	case !ok && c.RanUntil.Before(reached): // a file's time is not trusted beyond the majority either
		now = spec.Later(now, c.RanUntil)
	}

	if reached.Sub(now) >= LoggedStep {
		stepTo = reached
	} else {
		now = spec.Later(now, reached)
	}

	c.Follow(l, now)
	if !notPassed.IsZero() {
		c.excess = max(0, now.Sub(notPassed))
	}
	return stepTo
}

// LeadAlone is Lead for a cluster with nodes before 0.7.0. They neither report their clocks nor know the entry for a
// step, so this host's clock decides, as it does when they lead.
func (c *Clock) LeadAlone(l Local) {
	if to := c.Lead(l, nil); !to.IsZero() {
		c.Follow(l, to)
	}
}

// IsOutvoted reports whether this host's clock is too far from those of a majority for the node to lead.
func (c *Clock) IsOutvoted(l Local, otherVoters []string) bool {
	reached, notPassed := c.majority(l, otherVoters)
	return !reached.IsZero() && max(reached.Sub(l.Wall), l.Wall.Sub(notPassed)) > leaderLimit
}

// majority returns the latest time that a majority of the voters' clocks has reached, and the earliest that a majority
// has not passed. Both are zero if too few clocks are known.
func (c *Clock) majority(l Local, otherVoters []string) (reached, notPassed time.Time) {
	clocks := []time.Time{l.Wall}
	for _, voter := range otherVoters {
		r, heard := c.hosts[voter]
		isOutdated := c.agreed && l.Running-r.running > readingLife // the first election may come long after the connections
		switch {
		case !heard, isOutdated:
		case r.at(l).Sub(l.Wall).Abs() < tolerance:
			clocks = append(clocks, l.Wall)
		default:
			clocks = append(clocks, r.at(l))
		}
	}

	quorum := (len(otherVoters)+1)/2 + 1
	if len(clocks) < quorum {
		return time.Time{}, time.Time{}
	}
	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[len(clocks)-quorum], clocks[quorum-1]
}
