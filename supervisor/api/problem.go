package api

import (
	"time"

	"supd/supervisor/spec"
)

// Severities of a Problem.
const (
	SeverityCritical = "Critical" // a set has fewer ready members than it needs, or the node has no leader
	SeverityError    = "Error"    // something has failed and needs investigation
	SeverityWarning  = "Warning"  // nothing has failed, but redundancy is lost or a decision is needed
	SeverityWaiting  = "Waiting"  // work is in progress or waiting
	SeverityHeld     = "Held"     // a user put work on hold: frozen, paused, drained or cordoned
)

// Severities returns all severities, the most severe first.
func Severities() []string {
	return []string{SeverityCritical, SeverityError, SeverityWarning, SeverityWaiting, SeverityHeld}
}

// Problems is the response to GET /v1/problems.
type Problems struct {
	// Items has one entry per cause, sorted by severity, then by affected members, then by age.
	Items []Problem `json:"items"`
	// Unconfirmed is set while the responding node's state may be out of date. The first item then reports that.
	Unconfirmed *spec.Unconfirmed `json:"unconfirmed,omitempty"`
}

// Ref names an object. Kind is cluster, node, statefulset, member, volume, service or webhook. The cluster has no name.
type Ref struct {
	Kind      string `json:"kind"`
	Namespace string `json:"namespace,omitempty"`
	Name      string `json:"name"`
}

// Kinds of a Ref.
const (
	RefCluster = "cluster"
	RefNode    = "node"
	RefSet     = "statefulset"
	RefMember  = "member"
	RefVolume  = "volume"
	RefService = "service"
	RefWebhook = "webhook"
)

// Problem is one cause of a failure or a delay. Object and Reason together identify it.
type Problem struct {
	Object   Ref        `json:"object"`
	Reason   string     `json:"reason"` // one CamelCase word
	Severity string     `json:"severity"`
	Title    string     `json:"title"`   // "db-2 is not ready"
	Message  string     `json:"message"` // the cause, which may quote a probe or a user
	Next     string     `json:"next"`    // what happens if no action is taken
	Since    *time.Time `json:"since"`
	// Subjects are the members or sets that Title begins with, if it begins with a list of them. Title names at most five.
	Subjects []string `json:"subjects,omitempty"`
	// LastLogLine is the last output of the member that Object names, if it has crashed and its log could be read and redacted.
	LastLogLine string `json:"lastLogLine,omitempty"`
	// Members are all members that are unhealthy because of this problem.
	Members []Ref `json:"members"`
	// HoldsUp is the work that this problem blocks. Blocked work has no entry of its own, except for a drain.
	HoldsUp []Work `json:"holdsUp"`
	// Remedies are commands that may fix the problem, the safe ones first.
	Remedies []Remedy `json:"remedies"`
	// StorageClass is set if the entry is about the disk of a class.
	StorageClass string `json:"storageClass,omitempty"`
	// Progress is set if the entry describes a long-running operation.
	Progress *spec.Progress `json:"progress,omitempty"`
}

// NeedsAttention reports whether the problem needs an operator. Work that is in progress or on hold does not.
func (p Problem) NeedsAttention() bool {
	return p.Severity != SeverityWaiting && p.Severity != SeverityHeld
}

// Work is a pending operation on an object. What is one of the Work constants in package spec.
type Work struct {
	What   string `json:"what"`
	Object Ref    `json:"object"`
}

// String returns a phrase such as "the rollout of db".
func (w Work) String() string { return "the " + w.What + " of " + w.Object.Name }

// Remedy is a command that may fix a problem. Risk is empty if the command is safe.
type Remedy struct {
	Command string `json:"command"`
	Effect  string `json:"effect"`
	Risk    string `json:"risk"`
}
