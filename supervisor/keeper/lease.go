package keeper

import "time"

// Lease is the node's lease: until Deadline no other node starts a member that is fenced here. Deadline is on
// CLOCK_BOOTTIME, which counts suspend and cannot be set. It is valid only in the boot named by Boot.
type Lease struct {
	Version  int           `json:"version,omitempty"` // of the file
	Boot     string        `json:"boot"`
	Deadline time.Duration `json:"deadline"`
	Length   time.Duration `json:"length"`
}

// KillBefore is how long before the deadline of the lease all fenced processes are killed.
const KillBefore = time.Second

// StopAt is when the graceful stop of fenced processes begins for a lease that is not renewed: when a third of it is
// left.
func StopAt(deadline, length time.Duration) time.Duration {
	return deadline - max(length/3, KillBefore)
}
