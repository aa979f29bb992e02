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

	featureCount
)

// release names the first released commit that has a feature.
type release string

const (
	withAddressPool release = "9afc05b"
	withFailover    release = "c4f07b1"
	withServices    release = "51a01025"
	withReloads     release = "ceedfa67"
	withChecks      release = "de65b335"
	unreleased      release = ""
)

// features gives each Feature its threshold: a node supports the feature if it knows that row of addedFields. A feature
// without a field of its own uses a field that was added at the same time. Apply consults some features, so a released
// threshold never changes.
var features = [featureCount]struct {
	field string
	since release
}{
	FlappingStops:           {"StopMember shaky", withAddressPool},
	ReservationsBesideTrash: {"Reserve aside", withAddressPool},
	ZeroMinReady:            {"PutSet keepReplicas", withAddressPool},
	ProbeRevisions:          {"PutSet probeRevisions", withAddressPool},
	Reforming:               {"Restart anew", withAddressPool},
	AddressAtStart:          {"StartHeld ip", withAddressPool},
	FreedAddresses:          {"Reserve rest", withAddressPool},
	VacatedPorts:            {"Reserve rest", withAddressPool},
	EventTrimming:           {"Reserve rest", withAddressPool},
	MisplacedTakeOver:       {"TakeOver misplaced", withAddressPool},
	ListenInTemplates:       {"PutSet template.pool", withAddressPool},
	Workers:                 {"RegisterNode node.worker", withAddressPool},
	CreateOnly:              {"PutProgram ifAbsent", withAddressPool},
	RepairDuringStop:        {"StopMember stopPending", withFailover},
	SharedResourceQuotas:    {"PutNamespace spec.quota.events", withFailover},
	MetricsRole:             {"PutNamespace spec.quota.events", withFailover},
	LimitsPerNamespace:      {"PutNamespace spec.quota.events", withFailover},
	LastingFences:           {"DropMember stillFenced", withFailover},
	StopsSurviveUndelete:    {"DropMember keepStop", withFailover},
	GroupAdoption:           {"AdoptVolume together", withFailover},
	StaleSecretReports:      {"Report members.seen.staleSecrets", withFailover},
	PoolRecovery:            {"SetAddressPool adopted", withFailover},
	ChangeReports:           {"Report members.seen.changesSettled", withFailover},
	ZoneAliases:             {"Report members.seen.changesSettled", withFailover},
	TrashSurvivesAdoption:   {"DrainNode move", withFailover},
	SizeLimitReports:        {"Report volumes.limit", withFailover},
	SecretOverrideReports:   {"Report members.seen.secretOverrides", withFailover},
	MemberUIDInTemplates:    {"PutSet template.processes.mounts.subPathExpr", withFailover},
	MemberPaths:             {"Report volumes.memberPath", withServices},
	OutsideDataAcceptance:   {"BeginRestore acceptOutside", withServices},
	StrictVolumeRecords:     {"BeginRestore resize", withServices},
	SecretComparisonReports: {"Report members.seen.secretComparisons", withServices},
	ArtifactChecking:        {"Report members.seen.secretComparisons", withServices},
	BackupRescheduling:      {"Report members.seen.secretComparisons", withServices},
	ProgramReports:          {"Report members.seen.program", withServices},
	DatabaseObservation:     {"Report members.seen.replication.status.hasReceived", withServices},
	ServiceForwarding:       {"PutService mayOpen", withServices},
	PulledImages:            {"PutSet template.images", withServices},
	MoveForecasts:           {"Report volumes.forecast", withServices},
	FailoverDelayReset:      {"SetReplication resetDelay", withReloads},
	ShellRecords:            {"Report members.seen.shells", withReloads},
	RestingOpenings:         {"Report members.seen.shells", withReloads},
	ArchiveCatalogs:         {"Report members.seen.backups.archive.contents", withReloads},
	DatabaseNotices:         {"Report members.seen.program.notices", withReloads},
	Reloads:                 {"Report members.seen.reload", withReloads},
	ReplicaExclusion:        {"SetReplication exclude", withReloads},
	ProgressChecks:          {"Report members.seen.replication.checks", withChecks},
	LastingRestores:         {"PutSet restore", withChecks},
	Corrections:             {"Report members.seen.onTrial", withChecks},
	LineageExaminations:     {"Report members.seen.backups.archive.predecessor", withChecks},
	TrialRecords:            {"StartMember ifSet", unreleased},
	StorageClasses:          {"RegisterNode node.storageClasses", unreleased},
	FinalPositions:          {"RegisterNode node.storageClasses", unreleased},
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

// Supports reports whether all nodes of the View support a feature.
func (v *View) Supports(feature Feature) bool {
	return v.currentLevel().least.Supports(feature)
}

// levelOfNodes is the least Level in one version of the table of nodes. A command may ask for it once for each member.
type levelOfNodes struct {
	nodes table[Node]
	least Level
}

// currentLevel reads the nodes only if they have changed since Apply last did.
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
