package api

import (
	"time"

	"supd/supervisor/spec"
)

// Heartbeat is the message that an agent sends to the leader every heartbeat interval
// (POST /v1/internal/heartbeat).
type Heartbeat struct {
	Node string `json:"node"`
	ID   string `json:"id"`
	Run  string `json:"run"`
	// Leaving means that supd is stopping deliberately and will be back soon. The node is not marked Suspect until its
	// lease expires.
	Leaving bool `json:"leaving,omitempty"`
	// Index is the last log index that the node has applied.
	Index uint64 `json:"index,omitempty"`
	// Seed means that the node holds the cluster secret, as every voter must.
	Seed bool `json:"seed,omitempty"`
	// Unsettled means that the agent has just started and has not yet checked its members or reported those that exited
	// while it was down.
	Unsettled bool `json:"unsettled,omitempty"`
	// NoKeeper is how long the node's keeper has been unresponsive, or 0. Only the keeper can report which members are
	// running. Release 0.1.0 does not send it.
	NoKeeper time.Duration `json:"noKeeper,omitempty"`
	// Digests are hashes of the node's state at the latest indexes at which all nodes compare states, newest last.
	Digests []spec.Digest `json:"digests,omitempty"`
	// Granted is the longest unexpired lease that the node has been granted. Release 0.1.0 does not send it.
	Granted time.Duration `json:"granted,omitempty"`
	// DiskDelay is how long a write to the node's Raft store currently takes, and DiskHung means that one is overdue.
	// Releases up to 0.5.0 send neither.
	DiskDelay time.Duration `json:"diskDelay,omitempty"`
	DiskHung  bool          `json:"diskHung,omitempty"`
	// Clock is the time of the node's host. Releases up to 0.6.0 do not send it.
	Clock time.Time `json:"clock,omitzero"`
}

// HeartbeatAnswer renews the node's lease. The node counts the lease from the time it sent the heartbeat.
type HeartbeatAnswer struct {
	Leader string        `json:"leader"`
	Term   uint64        `json:"term"`
	Index  uint64        `json:"index"` // the leader's applied index
	Lease  time.Duration `json:"lease"`
	// Seed means that the node lacks the cluster secret and must fetch it.
	Seed bool `json:"seed,omitempty"`
	// State is the result of comparing the node's digests with those of other nodes. It is zero before the first comparison.
	State spec.StateCheck `json:"state,omitzero"`
	// Unreachable lists the members whose mayStop check got no response.
	Unreachable []Unreachable `json:"mute,omitempty"`
	// Doubts lists the nodes whose members' state the leader cannot confirm.
	Doubts []Doubt `json:"doubts,omitempty"`
	// Moves lists the nodes that wait for an operator to confirm their new address.
	Moves []Move `json:"moves,omitempty"`
	// Now is the cluster's time. Releases up to 0.6.0 do not send it.
	Now time.Time `json:"now,omitzero"`
}

// Doubt identifies a node that has not confirmed the recorded state of its members since a given time.
type Doubt struct {
	Node   string    `json:"node"`
	Reason string    `json:"reason"` // one of the reasons used by package known
	Since  time.Time `json:"since"`  // in cluster time
	// DiskHung means that the node counts as silent only because it reports a hung disk.
	DiskHung bool `json:"diskHung,omitempty"`
}

// Unreachable is a member whose mayStop check could not be run, which counts as a refusal.
type Unreachable struct {
	Namespace string `json:"namespace"`
	Set       string `json:"set"`
	Ordinal   int    `json:"ordinal"`
	Epoch     uint64 `json:"epoch"`
	Why       string `json:"why"` // "node n3 has not responded since 15:04:05"
}
