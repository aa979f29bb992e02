package spec

import (
	"strconv"
	"time"
)

// Conditions that only sets with failover have, and only while they are supposed to run. FailoverPossible also needs
// more than one desired member.
const (
	ConditionHasPrimary       = "HasPrimary"
	ConditionFailoverPossible = "FailoverPossible"
)

// ReplicationStatus is the state of a set with failover.
type ReplicationStatus struct {
	// Term grows with each election.
	Term uint64 `json:"term"`
	// Primary and Node are empty while the set has no primary. Since is when the primary was promoted.
	Primary string     `json:"primary,omitempty"`
	Node    string     `json:"node,omitempty"`
	Since   *time.Time `json:"since,omitempty"`
	// PrimaryReady means that the primary was last reported as ready.
	PrimaryReady bool `json:"primaryReady"`
	// Writable says whether applications can commit, and is absent if that is unknown. Unless it is true, WriteProblem
	// describes the cause, and WriteCause names it in one word.
	Writable     *bool  `json:"writable,omitempty"`
	WriteProblem string `json:"writeProblem,omitempty"`
	WriteCause   string `json:"writeCause,omitempty"`
	// Protection is Async, CatchingUp or Protected. It is empty until the first primary has been chosen.
	Protection string `json:"protection,omitempty"`
	// Possible means that a replica could take over now without losing an acknowledged commit. Message says why or why not.
	Possible bool   `json:"possible"`
	Message  string `json:"message"`
	// NeedsPrimaryHost means that a replica could take over only if the primary's host kept running. Possible is then true
	// if that is by design, because the cluster has fewer than three voters or a replica shares the primary's node.
	NeedsPrimaryHost bool `json:"needsPrimaryHost,omitempty"`
	// FailoverAt is when supd will replace a primary that is down. RecentFailovers counts the automatic failovers that
	// delay the next one: those of the last hour, unless the set has since been protected for five minutes.
	FailoverAt      *time.Time `json:"failoverAt,omitempty"`
	RecentFailovers int        `json:"recentFailovers,omitempty"`
	// LagUnit is bytes or transactions. It is empty if the set has its own status command.
	LagUnit string `json:"lagUnit,omitempty"`
	// Notes are sentences about a coming failover, the progress of members, and the database's notices.
	Notes []string `json:"notes,omitempty"`
	// Requested means that a switchover or failover was requested, and has neither completed nor expired.
	Requested bool            `json:"requested,omitempty"`
	Replicas  []ReplicaStatus `json:"replicas"`
	// Excluded names the members that are no longer replicas because they were unreachable or hung. CanExclude means that all nodes and
	// members support that.
	Excluded   []string `json:"excluded,omitempty"`
	CanExclude bool     `json:"canExclude,omitempty"`
}

// The units of a replica's lag.
const (
	LagBytes        = "bytes"
	LagTransactions = "transactions"
)

// WritesText says whether the set accepts writes, and if not, why. It is "" for the status from an earlier release.
func (r *ReplicationStatus) WritesText() string {
	switch {
	case r.Writable == nil && r.WriteProblem == "":
		return ""
	case r.Writable == nil:
		return "it is unknown whether the set accepts writes, because " + r.WriteProblem
	case *r.Writable:
		return "the set accepts writes"
	}
	return "the set accepts no writes, because " + r.WriteProblem
}

// LagText formats a replica's lag with its unit, such as "42B", "16MiB" or "3tx". It is "-" if the lag is unknown.
func (r *ReplicationStatus) LagText(replica ReplicaStatus) string {
	if replica.Lag == nil {
		return "-"
	}
	const mebibyte = 1 << 20
	if r.LagUnit == LagBytes && *replica.Lag >= mebibyte {
		return strconv.FormatFloat(float64(*replica.Lag)/mebibyte, 'f', 0, 64) + "MiB"
	}
	return strconv.FormatInt(*replica.Lag, 10) + map[string]string{LagBytes: "B", LagTransactions: "tx"}[r.LagUnit]
}

// ReplicaStatus is the state of a member that may replicate from the primary.
type ReplicaStatus struct {
	Name      string `json:"name"`
	Node      string `json:"node,omitempty"`
	Streaming bool   `json:"streaming"`
	// Lag is the primary's position minus the replica's, as last reported. It is absent if either is unknown.
	Lag *int64 `json:"lag,omitempty"`
}
