package keeper

import (
	"time"
)

// StopTurns divides a member's stop time among its processes. timeouts are their stop timeouts, in stop order. whole is
// the longest of them, and bounds the entire stop.
//
// Each process is signalled when those before it are gone, but no later than its turn, an offset from the beginning of
// the stop. At its turn the last process has half of whole left, or its own timeout if that is shorter.
func StopTurns(timeouts []time.Duration) (turns []time.Duration, whole time.Duration) {
	for _, t := range timeouts {
		whole = max(whole, t)
	}
	turns = make([]time.Duration, len(timeouts))
	next := whole
	for i := len(timeouts) - 1; i > 0; i-- {
		next = min(next, max(whole/2*time.Duration(i)/time.Duration(len(timeouts)-1), whole-timeouts[i]))
		turns[i] = next
	}
	return turns, whole
}
