package uplink

import (
	"math"
	"sync"

	"supd/raftstore/state"
	"supd/supervisor/sys/wake"
)

// Withdrawals are the services that must not lead to this node's members, whatever its View says. A node whose disk hangs cannot
// follow the log, so its View still shows a primary that has been replaced. The leader names such services whenever it refuses a lease.
type Withdrawals struct {
	changed chan struct{} // holds at most one notice

	mu       sync.Mutex // guards what follows
	services []string
	// until is the index from which a View knows as much as the last refusal. That index is unknown until the next lease.
	until uint64
}

// In returns the keys of the services that v is too old to be trusted about.
func (w *Withdrawals) In(v *state.View) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if v.Index >= w.until {
		return nil
	}
	return w.services
}

// Changed receives a value when In may have another result for the same View. It serves one reader.
func (w *Withdrawals) Changed() <-chan struct{} { return w.changed }

// noteRefusal records the services that the leader has named with its refusal of a lease.
func (w *Withdrawals) noteRefusal(services []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.services, w.until = services, math.MaxUint64
	wake.Up(w.changed)
}

// noteLease records the leader's index in a lease. The withdrawals outlast the refusals, because the node first has to catch up.
func (w *Withdrawals) noteLease(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index < w.until {
		w.until = index
		wake.Up(w.changed)
	}
}
