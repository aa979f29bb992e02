package state

import (
	"slices"

	"supd/supervisor/spec"
)

// A set that has lost its volumes, or that was recreated, would serve an empty database although its archive has the data. Clients
// would then write to that database, and a later restore would discard their writes. Only the member's node can read the repository,
// so the node refuses the start. The rules in this file record that, and let a user end it with a restore or with an empty start.

// EmptyStart says whether a set without a database may create one beside its archive. Without a value, the member's node decides.
type EmptyStart string

// The values of Set.EmptyStart.
const (
	// EmptyStartHeld means that a node has refused the start. The node keeps trying, because the repository may turn out to be empty.
	EmptyStartHeld EmptyStart = "Held"
	// EmptyStartAccepted means that a user has accepted an empty database. It lasts until a member is ready.
	EmptyStartAccepted EmptyStart = "Accepted"
)

// AwaitsRestore reports whether the set has no database, and waits for a user to restore its archive or to accept an empty start. s
// may be nil.
func (s *Set) AwaitsRestore() bool { return s != nil && s.EmptyStart == EmptyStartHeld }

// GuardsEmptyStart reports whether a member must search the set's archive before it creates a database.
func (v *View) GuardsEmptyStart(s *Set) bool {
	restoreDecides := s.Spec.Restore != nil && !s.HasServed() // the restore step fills the volumes, or fails
	return s.Archive != nil && !restoreDecides && s.EmptyStart != EmptyStartAccepted && v.Supports(HeldEmptyStarts)
}

// followEmptyStart updates Set.EmptyStart after a member's report.
//
// An acceptance outlasts a first start that fails, but ends as soon as the set serves. It would otherwise also cover a later loss
// of the new data.
func (t *tx) followEmptyStart(m *Member) {
	stored := t.Set(m.Namespace, m.Set)
	if stored == nil {
		return
	}

	isRefused := m.Seen.AwaitsRestore && m.Desired == DesiredRun && t.GuardsEmptyStart(stored)
	hasFoundData := stored.AwaitsRestore() && m.hasDatabase()
	hasUsedAcceptance := stored.EmptyStart == EmptyStartAccepted && m.Ready()
	switch {
	case isRefused:
		t.holdEmptyStart(stored, m)
	case hasFoundData:
		t.assumeFilled(slices.Collect(t.SetVolumes(m.Namespace, m.Set)))
		t.setEmptyStart(stored, "")
	case hasUsedAcceptance:
		t.setEmptyStart(stored, "")
	}
}

// holdEmptyStart records that m has no database, so that a restore can fill the set's volumes without a stop or a confirmation.
//
// With failover, the member that may create the database is the first to have one. The other members' volumes are then empty too,
// unless they have replicated before.
func (t *tx) holdEmptyStart(stored *Set, m *Member) {
	isFirstReport := !stored.AwaitsRestore()
	for _, old := range t.claimedVolumes(m.Namespace, m.Set) {
		awaitsCopy := isFirstReport && stored.Spec.Failover != nil && old.Role == VolumeRole{}
		if isEmpty := old.Ordinal == m.Ordinal || awaitsCopy; isEmpty && !old.Unfilled {
			vol := *old
			vol.Unfilled = true
			t.saveVolume(&vol)
		}
	}
	if !isFirstReport {
		return
	}

	s := *stored
	s.EmptyStart = EmptyStartHeld
	if hasArchived := s.Formed || s.Backups[s.backupIndex(spec.ArchiveBase)].LastSuccess != nil; hasArchived {
		t.beginLineage(&s, "the set has lost its data")
	}
	t.noteSet(&s)
	t.warn(m.Namespace, "statefulset/"+m.Set, "EmptyStartHeld", "%s does not start with an empty database, because the archive may have the set's data", m.Name())
}

func (t *tx) setEmptyStart(stored *Set, value EmptyStart) {
	s := *stored
	s.EmptyStart = value
	t.noteSet(&s)
}

// endEmptyStart prepares a set for the restore that a user has asked for. A set that has lost its data forms again, because a set that
// has served never runs its restore step.
func (t *tx) endEmptyStart(stored *Set) {
	if stored == nil || stored.EmptyStart == "" {
		return
	}

	s := *stored
	if s.AwaitsRestore() {
		s.RestoredInPlace = s.RestoredInPlace || s.Formed
		s.Formed, s.Restored, s.Upgrade = false, nil, nil
	}
	s.EmptyStart = ""
	t.noteSet(&s)
}

// acceptEmptyStart lets a set create a database beside its archive. A set that has data gets no acceptance, because that would stay
// unused until some later loss, which the user has not seen.
func (t *tx) acceptEmptyStart(s *Set) {
	if s.Archive == nil || !t.Supports(HeldEmptyStarts) {
		return
	}

	// The command can precede the node's first report. The directories then exist, but no member has served from them.
	members := t.SetMembers(s.Meta.Namespace, s.Meta.Name)
	hasServed := func(m *Member) bool { return m.VolumesState != VolumesNew || (m.WasAvailable && !m.Fresh) || m.Ready() }
	hasOnlyNewVolumes := len(members) > 0 && !slices.ContainsFunc(members, hasServed)
	hasNoData := !slices.ContainsFunc(t.claimedVolumes(s.Meta.Namespace, s.Meta.Name), (*Volume).mayHaveData)

	if s.AwaitsRestore() || hasNoData || hasOnlyNewVolumes {
		t.setEmptyStart(s, EmptyStartAccepted)
	}
}
