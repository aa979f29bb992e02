package state

import (
	"cmp"
	"slices"
	"strings"

	"supd/supervisor/spec"
)

// Findings are the ways in which a database differs from what its last order intended. Each is one word, or "".
type Findings struct {
	// Weakened names a setting that a guarantee depends on, and that had another value since the previous status.
	Weakened string `json:"weakened,omitempty"`
	// Broken says why a replica cannot continue without a rejoin.
	Broken string `json:"broken,omitempty"`
	// Syncing names the work that a replica must finish before it streams.
	Syncing string `json:"syncing,omitempty"`
	// Role is spec.RolePrimary or spec.RoleReplica, according to the server itself.
	Role string `json:"role,omitempty"`
	// Unsaved means that a restart would not bring back the member's data.
	Unsaved bool `json:"unsaved,omitempty"`
	// Refusing says why a running server refuses new sessions. MessageSeparator and the server's message may follow the word.
	Refusing string `json:"refusing,omitempty"`
	// Blocked says why applications cannot commit on the primary.
	Blocked string `json:"blocked,omitempty"`
	// Notice names a condition that users should know about, and that does not affect the protection of commits.
	Notice string `json:"notice,omitempty"`
}

// RefusingBusy is the word of Findings.Refusing for a server that is running a long script.
const RefusingBusy = "busy"

// MessageSeparator stands between the word of a finding and the server's own message.
const MessageSeparator = ": "

// OutsideReplica describes the client outside the set that can acknowledge the primary's commits, or returns "". Some
// databases cannot tell which of several clients that is.
func (f Findings) OutsideReplica() string { return describeOutsider(f.Weakened) }

// ToleratedReplica is OutsideReplica for a database that does not promise to keep every write, and therefore still fails over.
func (f Findings) ToleratedReplica() string { return describeOutsider(f.Notice) }

func describeOutsider(finding string) string {
	hosts, found := strings.CutPrefix(finding, "outside-replica:")
	if !found {
		return ""
	}
	return "a replica outside the set (" + strings.ReplaceAll(hosts, ",", " or ") + ")"
}

// BrokenInexactCopy is the word of Findings.Broken for a copy that acknowledges commits only until an exact one replaces it.
const BrokenInexactCopy = "inexact-copy"

// IsInexactCopy reports whether m has reported BrokenInexactCopy.
func (m *Member) IsInexactCopy() bool { return m.Report().Status.Findings.Broken == BrokenInexactCopy }

// NoticeSlotsPending is the notice of a replica that has no usable copy of one of the primary's replication slots yet.
const NoticeSlotsPending = "slots-pending"

// NoticeLongStatement is the notice of a replica that has been applying one transaction for a second or more.
const NoticeLongStatement = "long-statement"

// LacksSlots reports whether the promotion of a replica would lose a replication slot that it is still copying.
func (m *Member) LacksSlots() bool { return m.Report().Status.Findings.Notice == NoticeSlotsPending }

// Unobserved reports whether the server refused the status command, which therefore knows only that the server is alive.
func (s DatabaseStatus) Unobserved() bool {
	return s.Findings.Refusing != "" && s == DatabaseStatus{Findings: Findings{Refusing: s.Findings.Refusing}}
}

// Fault returns why a replica cannot continue without a rejoin, or "".
func (f Findings) Fault() string {
	if f.Broken == "" && f.Role == spec.RolePrimary {
		return "promoted"
	}
	return f.Broken
}

// Predicate describes a replica that is broken, syncing or unsaved, in words that follow its name. It returns "" for
// other replicas, and has no meaning for a primary.
func (f Findings) Predicate() string {
	switch {
	case f.Fault() != "":
		return "cannot replicate (" + f.Fault() + ")"
	case f.Syncing != "":
		return "is still synchronizing (" + f.Syncing + ")"
	case f.Unsaved:
		return "has not saved its data yet"
	}
	return ""
}

// obstacle returns the finding that keeps applications from writing to a primary, or "".
func (f Findings) obstacle() string {
	if f.Role == spec.RoleReplica {
		return CauseDemoted
	}
	return cmp.Or(f.Blocked, f.Refusing)
}

// Broken reports whether m cannot follow the present primary without a rejoin.
func (r *Replication) Broken(m *Member) bool {
	report := m.Report()
	return report.Done == r.order(spec.CommandFollow) && report.Status.Findings.Fault() != ""
}

// followFindings draws the conclusions from a member's findings. before is the status in its previous report.
//
// A new fault causes one event. A weakened setting on the primary also ends the protection, because that member may have acknowledged
// commits without a replica. A replica's progress is recorded, so that the planner does not interrupt a long synchronization.
func (r replicated) followFindings(m *Member, before DatabaseStatus) {
	status, object := m.Report().Status, "statefulset/"+m.Set
	found := status.Findings

	if found.Weakened != "" && found.Weakened != before.Findings.Weakened {
		r.tx.warn(m.Namespace, object, "SettingWeakened",
			"member %s had an unsafe value for %s, which failover depends on", m.Name(), found.Weakened)
	}
	if !m.Promoted && found.Fault() != "" && found.Fault() != before.Findings.Fault() {
		r.tx.warn(m.Namespace, object, "ReplicaBroken", "member %s %s", m.Name(), found.Predicate())
	}

	mayHaveCommittedAlone := found.Weakened != "" && m.Promoted && m.Ordinal == r.Last
	if mayHaveCommittedAlone && r.Mark != nil {
		r.unprotect()
	}

	i := slices.IndexFunc(r.Replicas, func(x Replica) bool { return x.Ordinal == m.Ordinal })
	if i >= 0 && progressed(before, status) && r.tx.observesDatabases() {
		r.Replicas = slices.Clone(r.Replicas)
		r.Replicas[i].ProgressAt = r.tx.now
	}
}

// progressed reports whether a replica has done some of the work that precedes streaming or a promotion.
func progressed(before, now DatabaseStatus) bool {
	staysDisconnected := !before.Streaming && !now.Streaming
	replays := staysDisconnected && before.HasPosition && now.Position > before.Position
	return replays || now.Findings.Syncing != before.Findings.Syncing || now.Progress.Done != before.Progress.Done
}
