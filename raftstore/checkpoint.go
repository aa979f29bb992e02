package raftstore

import (
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/sys/wake"
)

// keptCheckpoints is the maximum number of Views kept for TakeCheckpoints.
const keptCheckpoints = 4

// checkpoints keeps the View before the first entry of each period, measured by the entries' timestamps. Every node
// picks the same log positions, so states can be compared however fast each node applies the log. The position depends
// only on the entries, never on the View, which may have diverged.
type checkpoints struct {
	every time.Duration
	// period is the period of the newest entry, if known is set. Both fields belong to Open, and then to the FSM's
	// goroutine.
	period int64
	known  bool

	some chan struct{} // signal: a View was kept

	mu   sync.Mutex // guards kept
	kept []*state.View
}

func newCheckpoints(every time.Duration) *checkpoints {
	return &checkpoints{every: every, some: make(chan struct{}, 1)}
}

// pass records that an entry with the timestamp at is about to be applied to v.
func (c *checkpoints) pass(v *state.View, at time.Time) {
	p := at.UnixNano() / int64(c.every)
	first := c.known && p != c.period
	c.period, c.known = p, true
	if !first || v.Cluster.ID == "" {
		return
	}
	c.mu.Lock()
	c.kept = append(c.kept, v)
	c.kept = c.kept[max(0, len(c.kept)-keptCheckpoints):]
	c.mu.Unlock()
	wake.Up(c.some)
}

// resetPeriod forgets the current period, because the entries before the next one were skipped.
func (c *checkpoints) resetPeriod() { c.known = false }

func (c *checkpoints) take() []*state.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := c.kept
	c.kept = nil
	return out
}

// Checkpoints returns a channel that is signalled when TakeCheckpoints has Views to return.
func (s *Store) Checkpoints() <-chan struct{} { return s.checkpoints.some }

// TakeCheckpoints returns the last few checkpoint Views since the previous call, oldest first. Every node takes its
// checkpoints at the same log positions.
func (s *Store) TakeCheckpoints() []*state.View { return s.checkpoints.take() }
