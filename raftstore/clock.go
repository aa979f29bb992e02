package raftstore

import (
	"sync"
	"time"
)

// Now returns the cluster's time, which is this host's time but never earlier than the newest entry. If a leader's clock
// was ahead, Now continues from the log's time at 90% of normal speed until the host catches up. Waits that are measured
// by entry timestamps then take about 10% longer, instead of lasting until the incorrect date arrives.
func (s *Store) Now() time.Time { return s.clock.now(s.opts.Now(), s.View().Cluster.Now) }

// clock holds the state for Store.Now.
type clock struct {
	mu sync.Mutex // guards the fields below
	// seen is the last log time that was ahead of this clock, and at is when it was first seen.
	seen, at time.Time
}

// now returns the cluster's time, given the host's wall-clock time and the timestamp of the newest log entry.
func (c *clock) now(wall, seen time.Time) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	slow := c.seen.Add(max(0, wall.Sub(c.at)) * 9 / 10) // by the monotonic clock
	if c.at.IsZero() || seen.After(slow) {
		c.seen = seen
		c.at = wall
		slow = seen
	}
	if wall.After(slow) {
		return wall.Round(0).UTC()
	}
	return slow.UTC()
}
