package clustertime

import "time"

// Running turns a host's monotonic clock into Local.Running. A faulty timer or hypervisor can make that clock jump by days,
// so a long gap between two readings counts only in part. If the time has really passed, the voters' clocks make up for it.
type Running struct {
	last, counted time.Duration
}

// Read returns the time that has counted until this reading of the monotonic clock.
func (r *Running) Read(monotonic time.Duration) time.Duration {
	r.counted += min(max(monotonic-r.last, 0), longestGap)
	r.last = monotonic
	return r.counted
}

// longestGap exceeds readingLife, so that no voter's clock counts after a gap.
const longestGap = readingLife + time.Second
