package control

import (
	"context"
	"time"

	"supd/supervisor/api"
	"supd/supervisor/core/lease"
	"supd/supervisor/spec"
	"supd/supervisor/sys/retry"
)

// A node whose disk hangs can neither follow the log nor start or stop a member, although its heartbeats continue. The
// cluster treats it as a dead node, provided that a majority of the voters works. Otherwise nothing could take its place,
// and the cluster would only lose its leases.

const (
	// fasterBy is how many times faster than a hung disk a voter's disk must be to count as working.
	fasterBy = 8
	// checkDiskEvery is how often the leader looks at its own disk.
	checkDiskEvery = 250 * time.Millisecond
)

// diskReport is what a node's latest heartbeat said about its disk.
type diskReport struct {
	delay time.Duration
	// rejected is the time of that heartbeat if it was rejected because of the disk, or zero.
	rejected time.Time
}

// explainsSilence reports whether the node would have a lease if its disk worked.
func (d diskReport) explainsSilence(now time.Time) bool {
	return now.Sub(d.rejected) < lease.SuspectAfter
}

// rejectsDisk records a heartbeat's report of the disk, and reports whether the heartbeat must not count.
func (c *Control) rejectsDisk(t *term, h api.Heartbeat) bool {
	report := diskReport{delay: h.DiskDelay}
	rejects := h.DiskHung && c.worksWithout(h.ID, h.DiskDelay)
	if rejects {
		report.rejected = time.Now()
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.leases.node(h.Node).disk = report
	return rejects
}

// resignIfHung ends the term when this node's disk hangs and the other voters can elect a leader.
func (c *Control) resignIfHung(ctx context.Context, number uint64) error {
	for retry.Pause(ctx, checkDiskEvery) {
		if delay, hung := c.opts.Store.DiskDelay(); hung && c.worksWithout(c.opts.ID, delay) {
			c.opts.Store.Resign(number)
			c.log.Error("resigned as leader because a write to the data directory has not returned", "term", number, "waited", delay)
			return errDeposed
		}
	}
	return ctx.Err()
}

// worksWithout reports whether a majority of the voters responds to Raft and writes clearly faster than the node with
// this ID, whose disk has that delay.
func (c *Control) worksWithout(id string, delay time.Duration) bool {
	voters, working := 0, 0
	for _, s := range c.opts.Store.Servers() {
		if !s.Voter {
			continue
		}
		voters++

		responds := s.ID == c.opts.ID || time.Since(c.opts.Store.LastResponse(ServerID(s.ID, s.Store))) < lease.SuspectAfter
		if s.ID != id && responds && c.diskDelayOf(s.ID) < delay/fasterBy {
			working++
		}
	}
	return working > voters/2
}

// diskDelayOf returns the delay that a node has last reported in this term, or 0. A leader that hangs before its
// barrier has no reports, and no leases to lose.
func (c *Control) diskDelayOf(id string) time.Duration {
	if id == c.opts.ID {
		delay, _ := c.opts.Store.DiskDelay()
		return delay
	}

	t := c.current()
	if t == nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leases.node(spec.NodeName(id)).disk.delay
}
