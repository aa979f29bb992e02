// Package client is the Go client for supd's API. It is used by supctl, and by nodes to call each other.
package client

import "supd/supervisor/api"

// The request and response types. Package api documents them.
type (
	CertificateRequest = api.CertificateRequest
	Certificate        = api.Certificate
	ScaleRequest       = api.ScaleRequest
	Scale              = api.Scale
	RestartRequest     = api.RestartRequest
	BackupRequest      = api.BackupRequest
	SwitchoverRequest  = api.SwitchoverRequest
	FailoverRequest    = api.FailoverRequest
	UpgradeRequest     = api.UpgradeRequest
	UndoRequest        = api.UndoRequest
	Rollout            = api.Rollout
	RolloutRevision    = api.RolloutRevision
	ReleaseRequest     = api.ReleaseRequest
	Risk               = api.Risk
	RiskReason         = api.RiskReason
	ConfirmRequest     = api.ConfirmRequest
	StoppingRequest    = api.StoppingRequest
	Usage              = api.Usage
	Probes             = api.Probes
	MayStopRequest     = api.MayStopRequest
	MayStop            = api.MayStop
	KeeperUpgrade      = api.KeeperUpgrade
	Leases             = api.Leases
	Step               = api.Step
	PreviewRequest     = api.PreviewRequest
	Preview            = api.Preview
	Explanation        = api.Explanation
	WatchEvent         = api.WatchEvent
	AccountRequest     = api.AccountRequest
	Credentials        = api.Credentials
	Whoami             = api.Whoami
	Version            = api.Version
	Labels             = api.Labels
	SecretChange       = api.SecretChange
	SecretValues       = api.SecretValues

	MemberCertificateRequest = api.MemberCertificateRequest
	MemberCertificate        = api.MemberCertificate

	TransferRequest    = api.TransferRequest
	Transferred        = api.Transferred
	Trouble            = api.Trouble
	Deleted            = api.Deleted
	UndeleteRequest    = api.UndeleteRequest
	Heartbeat          = api.Heartbeat
	HeartbeatAnswer    = api.HeartbeatAnswer
	Doubt              = api.Doubt
	Unreachable        = api.Unreachable
	Problems           = api.Problems
	WebhookAnswer      = api.WebhookAnswer
	WebhookMessage     = api.WebhookMessage
	Ref                = api.Ref
	Problem            = api.Problem
	Work               = api.Work
	Remedy             = api.Remedy
	Stats              = api.Stats
	NodeStats          = api.NodeStats
	DiskStats          = api.DiskStats
	MemberStats        = api.MemberStats
	VolumeStats        = api.VolumeStats
	Measured           = api.Measured
	Start              = api.Start
	Move               = api.Move
	ConfirmMoveRequest = api.ConfirmMoveRequest
	CopyAcceptance     = api.CopyAcceptance
	MoveLimits         = api.MoveLimits
	MoveRequest        = api.MoveRequest
	RebuildRequest     = api.RebuildRequest
	MovePlan           = api.MovePlan
	DrainPlan          = api.DrainPlan
	SetCopyRequest     = api.SetCopyRequest
	SetCopyBegun       = api.SetCopyBegun
	Resource           = api.Resource
	LogOptions         = api.LogOptions
	ExecOptions        = api.ExecOptions
	ExecResult         = api.ExecResult
	Seed               = api.Seed
)

// The constants of the API. Package api documents them.
const (
	HeaderIndex           = api.HeaderIndex
	HeaderResult          = api.HeaderResult
	HeaderForwarded       = api.HeaderForwarded
	HeaderWho             = api.HeaderWho
	HeaderRole            = api.HeaderRole
	HeaderName            = api.HeaderName
	HeaderNamespaces      = api.HeaderNamespaces
	HeaderError           = api.HeaderError
	HeaderRisk            = api.HeaderRisk
	HeaderWarning         = api.HeaderWarning
	HeaderTimestamps      = api.HeaderTimestamps
	HeaderUndo            = api.HeaderUndo
	HeaderUndoUntil       = api.HeaderUndoUntil
	Created               = api.Created
	Configured            = api.Configured
	Unchanged             = api.Unchanged
	WatchAdded            = api.WatchAdded
	WatchModified         = api.WatchModified
	WatchDeleted          = api.WatchDeleted
	WatchReset            = api.WatchReset
	WatchBookmark         = api.WatchBookmark
	ReasonNoDaemon        = api.ReasonNoDaemon
	ReasonNoLeader        = api.ReasonNoLeader
	ReasonUnknown         = api.ReasonUnknown
	ReasonUnauthenticated = api.ReasonUnauthenticated
	ReasonTooMany         = api.ReasonTooMany
	ReasonUntrusted       = api.ReasonUntrusted
	ReasonAccessEnded     = api.ReasonAccessEnded
	ReasonLogRemoved      = api.ReasonLogRemoved
	ReasonUnknownRoute    = api.ReasonUnknownRoute
	SeverityCritical      = api.SeverityCritical
	SeverityError         = api.SeverityError
	SeverityWarning       = api.SeverityWarning
	SeverityWaiting       = api.SeverityWaiting
	SeverityHeld          = api.SeverityHeld
	RefCluster            = api.RefCluster
	RefNode               = api.RefNode
	RefSet                = api.RefSet
	RefMember             = api.RefMember
	RefVolume             = api.RefVolume
	RefService            = api.RefService
	RefWebhook            = api.RefWebhook
	DiskVolumes           = api.DiskVolumes
	DiskState             = api.DiskState
	StatefulSets          = api.StatefulSets
	Members               = api.Members
	Volumes               = api.Volumes
	Services              = api.Services
	Programs              = api.Programs
	Secrets               = api.Secrets
	Webhooks              = api.Webhooks
	Revisions             = api.Revisions
	Namespaces            = api.Namespaces
	Nodes                 = api.Nodes
	Events                = api.Events
	ExecProtocol          = api.ExecProtocol
	ReasonNotExecuted     = api.ReasonNotExecuted
	ReasonNoCommand       = api.ReasonNoCommand
)

// Severities returns the severities of a Problem, the most severe first.
func Severities() []string { return api.Severities() }
