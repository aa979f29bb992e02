package state

import "supd/supervisor/spec"

// The functions of this file keep a set from going backward. FAILOVER.md explains the floor.

// observesDatabases reports whether all nodes apply the rules of DatabaseObservation: the floor, tentative
// promotions, and the records of progress.
func (v *View) observesDatabases() bool { return v.Supports(DatabaseObservation) }

// Above reports whether a status is known to be behind the mark, which may be nil. Positions of different histories
// cannot be compared.
func (k *CommitMark) Above(s DatabaseStatus) bool {
	return k != nil && s.HasPosition && s.History == k.History && s.Position < k.Position
}

// LastIsBehind reports whether the last primary has lost acknowledged data, so that only a user can promote it again.
func (r *Replication) LastIsBehind() bool {
	return r.Behind || r.Surpassed || (r.Unsaved && r.Primary == nil)
}

// keepsFloor reports whether the floor applies. A set of one has no member that its primary could overwrite.
func (r replicated) keepsFloor() bool {
	return r.tx.SetSize(r.set.Meta.Namespace, r.set.Meta.Name) > 1 && r.tx.observesDatabases()
}

func (r replicated) forgetFloor() {
	r.Floor = nil
	r.Unsaved = false
	r.Behind = false
	r.Saved, r.Surpassed = 0, false
}

// raiseFloor takes the position of a listed replica into account.
func (r replicated) raiseFloor(m *Member) {
	report := m.Report()
	status := report.Status
	if status.Findings.Role == spec.RolePrimary {
		return
	}

	// A volatile database can discard a log that it has not applied. In other databases, that log may end in half a record.
	position, known := status.Position, status.HasPosition
	if r.tx.IsVolatile(r.set) {
		position, known = status.Stored()
	}
	if !known {
		return
	}

	serving := r.Primary != nil && r.Primary.Serving
	switch {
	case report.Done == r.order(spec.CommandFollow):
		r.raiseFloorToShared(CommitMark{Position: position, History: status.History})
	case report.Done == r.order(spec.CommandDetach) && !serving:
		if r.Floor != nil && r.Floor.History == status.History && r.Floor.Position < position {
			r.Floor = &CommitMark{Position: position, History: status.History}
		}
	}
}

// raiseFloorToShared raises the floor to what both a following replica and the primary have reported. Reports overtake
// each other, so a higher floor could make a healthy primary seem to be behind.
func (r replicated) raiseFloorToShared(held CommitMark) {
	primary := r.tx.PrimaryOf(r.set)
	if primary == nil || primary.Report().Process != r.Primary.Process {
		return
	}
	own := primary.Report().Status
	if !own.HasPosition || own.History != held.History {
		return
	}

	held.Position = min(held.Position, own.Position)
	if r.Floor == nil || r.Floor.History != held.History || r.Floor.Position < held.Position {
		r.Floor = &held
	}
}

// followFinalStatus lets only a replica that has a stopped primary's last write replace it. Otherwise the primary gets its role
// back. Only a database that acknowledges writes without a replica reports a status with its stop.
func (r replicated) followFinalStatus(m *Member) (changed bool) {
	endsTerm := r.Primary != nil && r.Primary.Serving && r.Last == m.Ordinal && m.Promoted && m.Down()
	if !endsTerm || !m.Seen.Replication.HasStatus || !r.keepsFloor() || !r.tx.Supports(FinalPositions) {
		return false
	}

	final := m.Seen.Replication.Status
	if !final.HasPosition && len(r.Replicas) > 0 {
		r.tx.warn(r.set.Meta.Namespace, "statefulset/"+r.set.Meta.Name, "LastWriteUnknown",
			"primary %s did not report its last write before it stopped, so no replica can replace it. It keeps its role when it starts again",
			r.name(r.Last))
	}

	canBeCompared := final.HasPosition && r.Mark != nil && r.Mark.History == final.History
	switch {
	case !canBeCompared:
		r.unprotect()
	case !r.Floor.Above(final):
		r.Floor = &CommitMark{Position: final.Position, History: final.History}
	}
	return true
}

// wentBackward reports whether a process of the primary that has not been checked yet lacks acknowledged data.
func (r replicated) wentBackward(report ReplicationReport) bool {
	return report.Process != r.Primary.Process && (r.Unsaved || r.isBelowFloor(report))
}

// isBelowFloor judges the report of a restarted primary. A status command that omits the role may count from zero after the restart
// of a volatile database. Before the promotion, it may also print only what the member once received as a replica.
func (r replicated) isBelowFloor(report ReplicationReport) bool {
	precedesPromotion := report.Done.Command == spec.CommandDetach && r.tx.Supports(ReturnPositions)
	mayCountLess := report.Status.Findings.Role == "" && (precedesPromotion || r.tx.IsVolatile(r.set))
	return !mayCountLess && r.Floor.Above(report.Status)
}

// deposeForLostData ends the term in the entry of the report, so that the replicas detach before they copy the primary.
func (r replicated) deposeForLostData(m *Member) {
	if former := r.tx.Fallback(r.set); former != nil {
		r.revertPromotion(former, m)
		return
	}

	r.Behind = true
	r.beginElection(PrimaryEnded)
	r.tx.warn(r.set.Meta.Namespace, "statefulset/"+r.set.Meta.Name, "PrimaryBehind",
		"primary %s has restarted without some acknowledged commits, so it cannot keep its role. Electing a new primary in term %d",
		r.name(r.Last), r.Term)
}

// followPrimaryData records the status of a primary that has passed the check of wentBackward.
func (r replicated) followPrimaryData(status DatabaseStatus) {
	if r.Floor.Above(status) { // its process has not changed, so only the numbering of its log has
		r.Floor = nil
		if r.Mark != nil {
			r.unprotect()
		}
	}
	r.Unsaved = status.Findings.Unsaved && r.Floor != nil
	if status.Saved > 0 && r.Floor != nil {
		r.Saved = status.Saved
	}
}
