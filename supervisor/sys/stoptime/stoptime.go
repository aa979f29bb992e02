// Package stoptime derives the deadlines of a stop. The agent, the keeper, the leader and the database manager each time a part
// of it. raftstore/state/FAILOVER.md shows them in one table.
package stoptime

import "time"

const (
	// LeastGrace is the time between the stop signal and the kill after a hook has used up the stop timeout.
	LeastGrace = 2 * time.Second
	// StatusLimit is the time limit of one attempt to read a database's position.
	StatusLimit = 5 * time.Second
	// replicaWait is how long Redis waits for its replicas in a shutdown, by default.
	replicaWait = 10 * time.Second

	// FinalStretch is the longest time from the last request for a primary's position until its exit.
	FinalStretch = StatusLimit + replicaWait + LeastGrace
)

const (
	extensionFactor = 10
	longestExtended = 1000 * time.Hour // a longer timeout would overflow in that multiplication
)

// Timeline has the deadlines of one stop. The first three are in chronological order.
type Timeline struct {
	// PositionBy is when the agent stops asking a primary for the position of its last write.
	PositionBy time.Time
	// KillAt is the end of the stop timeout. From then on, the leader counts a primary as down.
	KillAt time.Time
	// DeposeAt is the earliest time at which the leader turns the stop of a primary into a failover.
	DeposeAt time.Time
	// KillMax is the latest time to which a program can postpone KillAt through its notify socket.
	KillMax time.Time
}

// Of returns the timeline of a stop. failoverDelay is 0 for a caller that only times the kill.
func Of(began time.Time, stopTimeout, failoverDelay time.Duration) Timeline {
	t := Timeline{KillAt: began.Add(stopTimeout)}
	t.DeposeAt = t.KillAt.Add(failoverDelay)
	t.KillMax = began.Add(max(stopTimeout, extensionFactor*min(stopTimeout, longestExtended)))

	// A failover can lose writes, so even a server that never answers must have time to exit before DeposeAt. If the timeouts are
	// too short for that, the wait and the shutdown share the time equally.
	whole := t.DeposeAt.Sub(began)
	t.PositionBy = began.Add(min(stopTimeout, max(whole-FinalStretch, whole/2)))
	return t
}
