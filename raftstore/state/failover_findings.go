package state

import (
	"slices"

	"supd/supervisor/spec"
)

// ReportFindings is the field of DatabaseStatus.Findings.
const ReportFindings = "Report members.seen.replication.status.findings"

// Findings are the ways in which a database differs from what its last order intended. Each is one word, or "".
type Findings struct {
	// Weakened names a setting that a guarantee depends on, and that had another value since the previous status.
	Weakened string `json:"weakened,omitempty"`
	// Broken says why a replica cannot continue without a rejoin.
	Broken string `json:"broken,omitempty"`
	// Syncing names the work that a replica must finish before it streams.
	Syncing string `json:"syncing,omitempty"`
}

// Predicate describes a replica that is broken or syncing, in words that follow its name. It returns "" for other members.
func (f Findings) Predicate() string {
	switch {
	case f.Broken != "":
		return "cannot replicate (" + f.Broken + ")"
	case f.Syncing != "":
		return "is still synchronizing (" + f.Syncing + ")"
	}
	return ""
}

// Broken reports whether m cannot follow the present primary without a rejoin.
func (r *Replication) Broken(m *Member) bool {
	report := m.Report()
	return report.Done == r.order(spec.CommandFollow) && report.Status.Findings.Broken != ""
}

// followFindings draws the conclusions from a member's findings. before holds those of its previous report.
func (r replicated) followFindings(m *Member, before Findings) {
	found, object := m.Report().Status.Findings, "statefulset/"+m.Set

	if found.Weakened != "" && found.Weakened != before.Weakened {
		r.t.warn(m.Namespace, object, "SettingWeakened", "member %s had an unsafe value for %s, which failover depends on", m.Name(), found.Weakened)
	}
	if found.Broken != "" && found.Broken != before.Broken {
		r.t.warn(m.Namespace, object, "ReplicaBroken", "member %s %s", m.Name(), found.Predicate())
	}

	mayHaveCommittedAlone := found.Weakened != "" && m.Promoted && m.Ordinal == r.Last
	if mayHaveCommittedAlone && r.Mark != nil {
		r.unprotect()
	}

	i := slices.IndexFunc(r.Replicas, func(x Replica) bool { return x.Ordinal == m.Ordinal })
	if i >= 0 && before.Syncing != "" && found.Syncing == "" {
		r.Replicas = slices.Clone(r.Replicas)
		r.Replicas[i].SyncedAt = r.t.now
	}
}
