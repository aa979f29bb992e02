package api

import "time"

// Start is one start of a member, including any in-place restarts.
type Start struct {
	Epoch    uint64     `json:"epoch"`
	Node     string     `json:"node"`
	Revision string     `json:"revision"`
	At       *time.Time `json:"at"`
	Restarts int        `json:"restarts"`
	// EndedAt is null for the current start. Ended is the reason why it ended, such as Rollout, Restart, Drain or TakenOver.
	EndedAt *time.Time `json:"endedAt"`
	Ended   string     `json:"ended"`
}
