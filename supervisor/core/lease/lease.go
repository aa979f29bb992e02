// Package lease computes how long leases are when nodes are configured differently, or their setting changes. It is
// plain arithmetic on the times it is given; control uses it, and sim tests it. It also holds the timings after which a
// silent node becomes Suspect.
//
// A leader declares a silent node lost only when no lease can still run there, including one from an earlier leader. So
// the log holds the longest lease that may run anywhere (Cluster.Lease). It is raised before a longer lease is granted,
// and lowered after all longer ones have ended.
package lease

import (
	"cmp"
	"time"

	"supd/raftstore/state"
)

const (
	// Default is the longest lease that may run while the log has none.
	Default = state.DefaultLease
	// Margin is added to a lease before its node is declared lost. It covers clock drift, scheduling delays, and the
	// time to kill a fenced member.
	Margin = 2 * time.Second
)

// A silent node becomes Suspect before it is declared lost.
const (
	// SuspectAfter is how long a node may send no heartbeat, while it still responds to Raft, before it becomes Suspect.
	SuspectAfter = state.SuspectAfter
	// HintAfter replaces SuspectAfter for a node that has not responded to Raft for UnresponsiveAfter either. That is the
	// usual case when a host or its network fails.
	HintAfter         = time.Second
	UnresponsiveAfter = 900 * time.Millisecond
)

// Over returns how long after its grant a lease, and every member fenced by it, has certainly ended.
//
// It adds at least a fifth of the lease. chrony may slew each of the two clocks by a twelfth, so the leader's may run
// 13/11 times as fast as the node's. For short leases Margin covers that.
func Over(length time.Duration) time.Duration { return length + max(length/100+Margin, length/5) }

// Term holds a leader's information about leases during one term.
type Term struct {
	// Own is the lease that this leader is configured to grant.
	Own time.Duration
	// Reported is the longest lease that a node has reported from an earlier leader. It counts only while the log has none,
	// because a version that records none may have led.
	Reported time.Duration
	// Began is when this leader could first grant leases. Settled is when no earlier leader can grant them any more.
	Began, Settled time.Time
}

// Longest returns the longest lease that may be active anywhere. noted is Cluster.Lease.
func (t Term) Longest(noted time.Duration) time.Duration {
	if noted > 0 {
		return noted
	}
	return max(Default, t.Own, t.Reported)
}

// Grant returns the lease to grant now, which is never longer than Longest. If that is longer than Own, the grant
// shrinks towards Own by half a second each second. A renewal must not end before the lease that it renews: the keeper
// would ignore it as late, and end fenced members by the older one.
func (t Term) Grant(noted time.Duration, now time.Time) time.Duration {
	longest := t.Longest(noted)
	return min(longest, max(t.Own, longest-now.Sub(t.Began)/2))
}

// Note returns the value that Cluster.Lease should get, or 0 if it is right, and from when that may be proposed: a
// longer one immediately, a shorter one when all longer leases have expired.
func (t Term) Note(noted time.Duration) (length time.Duration, from time.Time) {
	has, wants := cmp.Or(noted, Default), t.Own
	if noted == 0 {
		wants = max(t.Own, t.Reported)
	}
	switch {
	case wants == has:
		return 0, time.Time{}
	case wants > has:
		return wants, time.Time{}
	}
	from = t.Began.Add(2 * (has - wants)) // when Grant has shrunk to it
	if from.Before(t.Settled) {
		from = t.Settled
	}
	return wants, from.Add(Over(has))
}
