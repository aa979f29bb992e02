package state

import (
	"fmt"
	"slices"
)

// Feature is behavior that all nodes must support before any node uses it. See View.Supports.
type Feature int

// The features, oldest first. They are never stored, so their numbers may change.
const (
	// FlappingStops lets a rollout stop a member in a crash loop without regard to the budget.
	FlappingStops Feature = iota
	// ReservationsBesideTrash lets a reservation go ahead while a released volume is in the trash.
	ReservationsBesideTrash
	// ZeroMinReady distinguishes a minReady of 0s from none.
	ZeroMinReady
	// ProbeRevisions gives a change of only the probes a revision of its own.
	ProbeRevisions
	// Reforming lets a set form again after all its data was lost.
	Reforming
	// AddressAtStart gives a starting member its node's new address.
	AddressAtStart
	// FreedAddresses withholds a freed address for a while, and remembers its last holder.
	FreedAddresses
	// VacatedPorts records the ports that members recently stopped using.
	VacatedPorts
	// EventTrimming trims the events of members that fail repeatedly.
	EventTrimming
	// MisplacedTakeOver moves a member off a node that its definition no longer allows.
	MisplacedTakeOver
	// ListenInTemplates provides member.listen in templates, which the built-in Programs need.
	ListenInTemplates
	// Workers marks a registration as a worker's. Fit must not drop that mark from a node's first registration.
	Workers
	// CreateOnly lets a definition only create its object.
	CreateOnly
	// RepairDuringStop keeps a set under repair while its stop waits for consent.
	RepairDuringStop
	// SharedResourceQuotas bounds shared resources, also through Entry.DefaultQuota.
	SharedResourceQuotas
	// MetricsRole allows accounts with the role metrics.
	MetricsRole
	// LimitsPerNamespace keeps events and deleted definitions for each namespace separately.
	LimitsPerNamespace
	// LastingFences lets a fence count after its set has changed to onNodeLoss Keep.
	LastingFences
	// StopsSurviveUndelete keeps a member's stop for the time after an Undelete.
	StopsSurviveUndelete
	// GroupAdoption adopts the directories of a member as a group, and cancels an adoption that cannot be completed as a whole.
	GroupAdoption
	// StaleSecretReports lets a node report that a member's secret files have changed.
	StaleSecretReports
	// PoolRecovery lets a recovered cluster get its address pool back.
	PoolRecovery
	// ChangeReports lets a node report that a member's programs have changed on disk, and follow spec.AnnotationRestartOnChange.
	ChangeReports
	// ZoneAliases matches a nodeSelector by any name of the zone.
	ZoneAliases
	// TrashSurvivesAdoption keeps an adoption from overwriting the record of a released volume.
	TrashSurvivesAdoption
	// SizeLimitReports lets a node report whether it enforces a volume's size.
	SizeLimitReports
	// SecretOverrideReports lets a node report its files that take precedence over the cluster's secrets.
	SecretOverrideReports
	// MemberUIDInTemplates provides member.uid in templates. The same release resolves services that use spec.SelectMember.
	MemberUIDInTemplates
	// MemberPaths lets a node report where a member sees a volume, and mount every later copy at that path.
	MemberPaths
	// OutsideDataAcceptance records which data outside the volumes a copy may leave out.
	OutsideDataAcceptance
	// StrictVolumeRecords is described at View.StrictRecords.
	StrictVolumeRecords
	// SecretComparisonReports lets a node report whether its secret files differ from the cluster's values.
	SecretComparisonReports
	// ArtifactChecking makes nodes perform an ArtifactCheck, and unpack all tar formats.
	ArtifactChecking
	// BackupRescheduling keeps a backup's record when its schedule changes.
	BackupRescheduling
	// ProgramReports lets a node report on a member's built-in Programs.
	ProgramReports
	// DatabaseObservation lets a member report all of Findings and DatabaseStatus.Progress, and enables the rules that use them.
	DatabaseObservation
	// ServiceForwarding lets a service have an address and node ports, and select members by role.
	ServiceForwarding
	// PulledImages lets processes run inside their images.
	PulledImages
	// MoveForecasts lets a node report a CopyForecast, and a user send SetMoveDowntime.
	MoveForecasts
	// FailoverDelayReset records when a set became Protected, so that the planner can reset its failover delay.
	FailoverDelayReset
	// ShellRecords lets a node report the Shells of a member, which its set then records.
	ShellRecords
	// RestingOpenings withholds what a service has freed for ServiceRest.
	RestingOpenings
	// ArchiveCatalogs lets a node report an archive's contents and the result of a restore, and a failed check report a window.
	ArchiveCatalogs
	// DatabaseNotices lets a node report ProgramReport.Notices.
	DatabaseNotices
	// Reloads lets running members load new files, secrets and settings.
	Reloads
	// ReplicaExclusion lets a primary refuse the acknowledgements of an unreachable replica, which then leaves the list.
	ReplicaExclusion
	// ProgressChecks lets a member report Checks, and a failover record its cause.
	ProgressChecks
	// LastingRestores protects a pending restore from other changes, and records which volumes it has not filled yet.
	LastingRestores
	// Corrections lets a node report a trial, the planner restart a member that cannot reload, and a halt end when its cause changes.
	Corrections
	// LineageExaminations lets a check report on the lineages that its set does not write.
	LineageExaminations
	// TrialRecords records where a revision has passed, whether it was applied as a repair, and when a restart became due.
	TrialRecords
	// StorageClasses lets a node keep volumes on several disks.
	StorageClasses
	// FinalPositions lets the report of a primary's stop raise the floor.
	FinalPositions
	// LeaveRecords counts a member in the budget until its leave hooks have succeeded, and records the hooks that were skipped.
	LeaveRecords
	// RollbackAcknowledgement lets any apply end the report of an automatic rollback.
	RollbackAcknowledgement
	// ImplicitUserInUndo keeps a rollback from writing the namespace's own user into a definition.
	ImplicitUserInUndo
	// IgnoredLineReports is spec.SecretIgnored, which an earlier leader would take for a change.
	IgnoredLineReports
	// RunMarks lets a node report Volume.Run, and a volume as outdated.
	RunMarks
	// HostShutdowns lets a node announce the shutdown of its host, so that its primaries switch over first.
	HostShutdowns
	// MovedDisks records Volume.Sighting, and lets an adoption follow it.
	MovedDisks
	// ReturnPositions makes a last primary report its position before it is promoted again.
	ReturnPositions
	// LastingTrials records Reload.KeepsCrashes.
	LastingTrials
	// ReservedClaims keeps the name of a member's abandoned volume for its replacement.
	ReservedClaims
	// DefinedDepartures lets a set's newest definition decide which leave hooks a member owes, and remembers across the deletion of a
	// set which members have left.
	DefinedDepartures
	// LeftTables records in an event that a promoted replica lacks tables of the former primary.
	LeftTables
	// SeparateSecretReloads records FailedReload.Scope, so that a revision whose reload has failed does not hold up new secrets.
	SeparateSecretReloads
	// HeldBackups records BackupRecord.AwaitsRequest and IsPinned.
	HeldBackups
	// CopiesOfSeveralUsers lets a move keep each file's owner. An older destination would give all files to one.
	CopiesOfSeveralUsers
	// LeftArchives records Secret.LeftArchive.
	LeftArchives
	// HeldEmptyStarts lets a node keep an empty member from starting beside its archive, and records Set.EmptyStart.
	HeldEmptyStarts
	// ReplacedDataRecords records Set.DataReplaced.
	ReplacedDataRecords

	featureCount
)

// features gives each Feature its threshold: a node supports the feature if it knows that row of addedFields. A feature
// without a field of its own uses a field that was added at the same time. Apply consults some features, so a released
// threshold never changes. since is the first version that has the feature.
var features = [featureCount]struct {
	field string
	since string
}{
	FlappingStops:           {"StopMember shaky", "0.2.0"},
	ReservationsBesideTrash: {"Reserve aside", "0.2.0"},
	ZeroMinReady:            {"PutSet keepReplicas", "0.2.0"},
	ProbeRevisions:          {"PutSet probeRevisions", "0.2.0"},
	Reforming:               {"Restart anew", "0.2.0"},
	AddressAtStart:          {"StartHeld ip", "0.2.0"},
	FreedAddresses:          {"Reserve rest", "0.2.0"},
	VacatedPorts:            {"Reserve rest", "0.2.0"},
	EventTrimming:           {"Reserve rest", "0.2.0"},
	MisplacedTakeOver:       {"TakeOver misplaced", "0.2.0"},
	ListenInTemplates:       {"PutSet template.pool", "0.2.0"},
	Workers:                 {"RegisterNode node.worker", "0.2.0"},
	CreateOnly:              {"PutProgram ifAbsent", "0.2.0"},
	RepairDuringStop:        {"StopMember stopPending", "0.3.0"},
	SharedResourceQuotas:    {"PutNamespace spec.quota.events", "0.3.0"},
	MetricsRole:             {"PutNamespace spec.quota.events", "0.3.0"},
	LimitsPerNamespace:      {"PutNamespace spec.quota.events", "0.3.0"},
	LastingFences:           {"DropMember stillFenced", "0.3.0"},
	StopsSurviveUndelete:    {"DropMember keepStop", "0.3.0"},
	GroupAdoption:           {"AdoptVolume together", "0.3.0"},
	StaleSecretReports:      {"Report members.seen.staleSecrets", "0.3.0"},
	PoolRecovery:            {"SetAddressPool adopted", "0.3.0"},
	ChangeReports:           {"Report members.seen.changesSettled", "0.3.0"},
	ZoneAliases:             {"Report members.seen.changesSettled", "0.3.0"},
	TrashSurvivesAdoption:   {"DrainNode move", "0.3.0"},
	SizeLimitReports:        {"Report volumes.limit", "0.3.0"},
	SecretOverrideReports:   {"Report members.seen.secretOverrides", "0.3.0"},
	MemberUIDInTemplates:    {"PutSet template.processes.mounts.subPathExpr", "0.3.0"},
	MemberPaths:             {"Report volumes.memberPath", "0.4.0"},
	OutsideDataAcceptance:   {"BeginRestore acceptOutside", "0.4.0"},
	StrictVolumeRecords:     {"BeginRestore resize", "0.4.0"},
	SecretComparisonReports: {"Report members.seen.secretComparisons", "0.4.0"},
	ArtifactChecking:        {"Report members.seen.secretComparisons", "0.4.0"},
	BackupRescheduling:      {"Report members.seen.secretComparisons", "0.4.0"},
	ProgramReports:          {"Report members.seen.program", "0.4.0"},
	DatabaseObservation:     {"Report members.seen.replication.status.hasReceived", "0.4.0"},
	ServiceForwarding:       {"PutService mayOpen", "0.4.0"},
	PulledImages:            {"PutSet template.images", "0.4.0"},
	MoveForecasts:           {"Report volumes.forecast", "0.4.0"},
	FailoverDelayReset:      {"SetReplication resetDelay", "0.5.0"},
	ShellRecords:            {"Report members.seen.shells", "0.5.0"},
	RestingOpenings:         {"Report members.seen.shells", "0.5.0"},
	ArchiveCatalogs:         {"Report members.seen.backups.archive.contents", "0.5.0"},
	DatabaseNotices:         {"Report members.seen.program.notices", "0.5.0"},
	Reloads:                 {"Report members.seen.reload", "0.5.0"},
	ReplicaExclusion:        {"SetReplication exclude", "0.5.0"},
	ProgressChecks:          {"Report members.seen.replication.checks", "0.6.0"},
	LastingRestores:         {"PutSet restore", "0.6.0"},
	Corrections:             {"Report members.seen.onTrial", "0.6.0"},
	LineageExaminations:     {"Report members.seen.backups.archive.predecessor", "0.6.0"},
	TrialRecords:            {"StartMember ifSet", "0.7.0"},
	StorageClasses:          {"RegisterNode node.storageClasses", "0.7.0"},
	FinalPositions:          {"RegisterNode node.storageClasses", "0.7.0"},
	LeaveRecords:            {"ConfirmMembers name", "0.8.0"},
	RollbackAcknowledgement: {"ConfirmMembers name", "0.8.0"},
	ImplicitUserInUndo:      {"ConfirmMembers name", "0.8.0"},
	IgnoredLineReports:      {"ConfirmMembers name", "0.8.0"},
	RunMarks:                {"Report volumes.run", "0.8.0"},
	HostShutdowns:           {"RegisterNode node.shutdownAt", "0.8.0"},
	MovedDisks:              {"RegisterNode node.shutdownAt", "0.8.0"},
	ReturnPositions:         {"Report members.seen.replication.status.saved", "0.8.0"},
	ReservedClaims:          {"Report members.seen.replication.status.saved", "0.8.0"},
	LastingTrials:           {"Report members.seen.replication.status.saved", "0.8.0"},
	DefinedDepartures:       {"DropMember mayReturn", "0.9.0"},
	LeftTables:              {"DropMember mayReturn", "0.9.0"},
	SeparateSecretReloads:   {"DropMember mayReturn", "0.9.0"},
	HeldBackups:             {"DropMember mayReturn", "0.9.0"},
	CopiesOfSeveralUsers:    {"DropMember mayReturn", "0.9.0"},
	LeftArchives:            {"Report members.seen.awaitsRestore", "0.10.0"},
	HeldEmptyStarts:         {"Report members.seen.awaitsRestore", "0.10.0"},
	ReplacedDataRecords:     {"Report members.seen.awaitsRestore", "0.10.0"},
}

// featureFields has the least Level.Fields for each Feature. It is computed once, because the planner asks often.
var featureFields = func() (least [featureCount]int) {
	fields := Fields()
	for feature, row := range features {
		position := slices.Index(fields, row.field)
		if position < 0 {
			panic(fmt.Sprintf("feature %d needs the field %q, which is not in addedFields. Correct the table in feature.go", feature, row.field))
		}
		least[feature] = FirstFields + position + 1
	}
	return least
}()

// Supports reports whether a version of this Level supports a feature.
func (l Level) Supports(feature Feature) bool { return l.Fields >= featureFields[feature] }

// Supports reports whether all nodes of the View support a feature. During an upgrade, new behavior must wait for that, because
// an older node would apply the same entry differently, or could not decode it.
func (v *View) Supports(feature Feature) bool {
	return v.currentLevel().least.Supports(feature)
}

// levelOfNodes is the least Level in one version of the table of nodes. A command may ask for it once for each member.
type levelOfNodes struct {
	nodes table[Node]
	least Level
}

// currentLevel returns the lowest Level of all nodes. One command may ask for it once for each member, so Apply caches the
// result, and the nodes are read again only if their table has changed.
func (v *View) currentLevel() levelOfNodes {
	if v.nodes.Len() > 0 && v.level.nodes == v.nodes {
		return v.level
	}
	least, _, _ := v.Level()
	return levelOfNodes{v.nodes, least}
}

// LevelWithout returns the highest Level that lacks a feature. Tests use it to register an older node.
func LevelWithout(feature Feature) Level {
	return Level{Commands: ownLevel.Commands, Fields: featureFields[feature] - 1}
}
