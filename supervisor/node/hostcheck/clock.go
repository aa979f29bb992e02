package hostcheck

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Clocks that differ by skewWarning make ages and the order of log lines misleading. At skewLimit, nodes reject each
// other's certificates.
const (
	skewWarning = 10 * time.Second
	skewLimit   = 24 * time.Hour
)

// ClockState records whether a time service synchronizes the host's clock.
type ClockState struct{ synchronized observed[bool] }

// ReadClock asks the kernel, as timedatectl does.
func ReadClock() ClockState {
	const unsynchronized = 16_000_000 // the largest estimated error, in microseconds
	var t unix.Timex
	if _, err := unix.Adjtimex(&t); err != nil {
		return ClockState{observe(false, fmt.Errorf("cannot read the kernel's clock status: %w", err))}
	}
	return ClockState{observe(t.Maxerror < unsynchronized, nil)}
}

// JudgeClock returns the findings about this host's clock, and about its difference from those of other nodes.
func JudgeClock(c ClockState, nodes []ProbedNode) []Finding {
	const fix = "timedatectl set-ntp true"
	out := c.synchronized.judge(Clock, func(synchronized bool) []Finding {
		if !synchronized {
			return []Finding{found(Clock, Warning, "The clock is not synchronized, so it may drift from the other nodes' clocks.").fixedBy(fix)}
		}
		return []Finding{found(Clock, OK, "The clock is synchronized.")}
	})

	for _, n := range nodes {
		if n.skew.Abs() < skewWarning {
			continue
		}
		direction := "ahead of"
		if n.skew < 0 {
			direction = "behind"
		}
		f := found(Clock, Warning, "The clock on node %s is %s %s this host's clock.", n.Name, n.skew.Abs().Round(time.Second), direction).fixedBy(fix)
		if n.skew.Abs() >= skewLimit {
			f.Severity = Error
			f.Message += " Nodes reject each other's certificates when their clocks differ by a day."
		}
		if c.synchronized.value {
			f.FixOn = n.Name
		}
		out = append(out, f)
	}
	return out
}
