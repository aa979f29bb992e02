package api

import (
	"encoding/json"
	"strings"
	"time"

	"supd/supervisor/spec"
)

// Request and response headers.
const (
	// HeaderIndex is the Raft index of the state that a response was read from, or of the entry that a write created.
	HeaderIndex = "X-Supd-Index"
	// HeaderResult reports what a write did: Created, Configured or Unchanged.
	HeaderResult = "X-Supd-Result"
	// HeaderForwarded names the node that forwarded a request. Such a request is
	// never forwarded again.
	HeaderForwarded = "X-Supd-Forwarded"
	// HeaderWho names the user of a forwarded request. The next three give that user's role, account and namespaces
	// ("*" for all). They are accepted from nodes only.
	HeaderWho        = "X-Supd-Who"
	HeaderRole       = "X-Supd-Role"
	HeaderName       = "X-Supd-Name"
	HeaderNamespaces = "X-Supd-Namespaces"
	// HeaderError is the trailer of a stream that ended with an error. Its value has the same format as the body of an
	// error response.
	HeaderError = "X-Supd-Error"
	// HeaderWarning carries one warning about a definition or a read. It may be repeated.
	HeaderWarning = "X-Supd-Warning"
	// HeaderRisk carries one Risk of a dry run or of a confirmed write, as JSON. It may be repeated.
	HeaderRisk = "X-Supd-Risk"
	// HeaderTimestamps confirms that log lines have timestamps. Release 0.1.0 ignores a request for them.
	HeaderTimestamps = "X-Supd-Timestamps"
	// HeaderRedacted confirms that a log is redacted. Releases up to 0.7.0 ignore a request for that.
	HeaderRedacted = "X-Supd-Redacted"
	// HeaderUndo is the command that undoes a write, and HeaderUndoUntil the deadline for that.
	HeaderUndo      = "X-Supd-Undo"
	HeaderUndoUntil = "X-Supd-Undo-Until"
)

// CertificateRequest requests a new certificate for the sending node.
type CertificateRequest struct {
	Request string `json:"request"` // PEM
}

// Certificate is the response to a CertificateRequest.
type Certificate struct {
	Certificate string `json:"certificate"` // PEM
}

// Results of a write.
const (
	Created    = "created"
	Configured = "configured"
	Unchanged  = "unchanged"
)

// ScaleRequest is the body of PUT .../scale.
type ScaleRequest struct {
	Replicas *int `json:"replicas"`
	// CurrentReplicas makes the request conditional on the current desired replica count.
	CurrentReplicas *int     `json:"currentReplicas,omitempty"`
	AcceptUnhealthy []string `json:"acceptUnhealthy,omitempty"`
	// KeepMembership removes members without their onLeave and afterLeave hooks, because their servers return to systemd.
	KeepMembership bool `json:"keepMembership,omitempty"`
}

// Scale is the response to GET .../scale.
type Scale struct {
	Replicas      int `json:"replicas"`
	ReadyReplicas int `json:"readyReplicas"`
	Wanted        int `json:"wanted"`
}

// RestartRequest is the body of POST .../restart for a set. Without ordinals, all members are restarted.
type RestartRequest struct {
	Ordinals []int `json:"ordinals,omitempty"`
}

// BackupRequest is the body of POST .../backup. Name is one of the set's backups.
type BackupRequest struct {
	Name string `json:"name"`
	// Full makes an archive's base backup copy all files, so that it depends on no earlier backup.
	Full bool `json:"full,omitempty"`
}

// UndoRequest is the body of POST .../rollout/undo. A ToRevision of 0 means the previous revision.
type UndoRequest struct {
	ToRevision uint64 `json:"toRevision,omitempty"`
}

// Rollout is the response to GET .../rollout. It has the progress of a set's rollout and its revisions, newest first.
type Rollout struct {
	Namespace       string            `json:"namespace"`
	Name            string            `json:"name"`
	ResourceVersion uint64            `json:"resourceVersion"`
	CurrentRevision string            `json:"currentRevision"`
	UpdateRevision  string            `json:"updateRevision"`
	Paused          bool              `json:"paused"`
	Pause           *spec.Asked       `json:"pause,omitempty"`
	Rollback        *spec.Rollback    `json:"rollback,omitempty"`
	Conditions      []spec.Condition  `json:"conditions"`
	WaitsFor        []spec.Wait       `json:"waitsFor"`
	Revisions       []RolloutRevision `json:"revisions"`
}

// RolloutRevision is one template of a set. At, Who and Why describe the last request that selected it. Who and Why are
// empty if they were not recorded.
type RolloutRevision struct {
	Revision uint64 `json:"revision"`
	Name     string `json:"name"`
	// Update marks the desired revision. Current marks the last revision that all members ran.
	Update    bool      `json:"update"`
	Current   bool      `json:"current"`
	Members   []string  `json:"members"`
	CreatedAt time.Time `json:"createdAt"`
	At        time.Time `json:"at"`
	Who       string    `json:"who"`
	Why       string    `json:"why"`
	// Failed marks a revision that was replaced before it had passed on any member.
	Failed bool `json:"failed,omitempty"`
}

// ReleaseRequest is the body of POST .../volumes/NAME/release. Now bypasses the trash and requires Confirm to be the
// volume's name.
type ReleaseRequest struct {
	Now     bool   `json:"now,omitempty"`
	Confirm string `json:"confirm,omitempty"`
}

// ConfirmRequest is the body of POST .../nodes/NAME/forget and .../volumes/NAME/abandon. Confirm must be the name of
// the node or volume.
type ConfirmRequest struct {
	Confirm string `json:"confirm"`
}

// StoppingRequest is the body of POST /v1/internal/stopping.
type StoppingRequest struct {
	Stopping bool `json:"stopping"`
}

// Usage is the response to GET /v1/internal/usage.
type Usage struct {
	UsedBytes int64 `json:"usedBytes"`
}

// Probes is the response to GET /v1/internal/probes.
type Probes struct {
	Probes []spec.ProbeStatus `json:"probes"`
}

// MayStopRequest is the body of POST /v1/internal/may-stop. It runs the mayStop check of the member with this Epoch.
type MayStopRequest struct {
	Namespace string `json:"namespace"`
	Member    string `json:"member"`
	Epoch     uint64 `json:"epoch"`
}

// MayStop is the result of a mayStop check that has just run.
type MayStop struct {
	MayStop bool `json:"mayStop"`
	// Took is the duration of the probe.
	Took spec.Duration `json:"took"`
}

// KeeperUpgrade is the response to POST .../nodes/NAME/upgrade-keeper. From is the previous version. It equals Version
// if the keeper was already running the binary on disk.
type KeeperUpgrade struct {
	Node    string `json:"node"`
	From    string `json:"from"`
	Version string `json:"version"`
	PID     int    `json:"pid"`
}

// Leases is the response to GET /v1/internal/leases. It has the expiry time of each node's lease.
type Leases struct {
	Until map[string]time.Time `json:"until"`
}

// Step is one action that applying a definition would cause.
type Step struct {
	// Verb is reserve, start, stop, probe (switch probes without a restart), keep, remove, release, copy, move,
	// rebuild or restore. For records it is create or change.
	Verb    string `json:"verb"`
	Subject string `json:"subject"` // "web-3"
	Node    string `json:"node,omitempty"`
	Why     string `json:"why,omitempty"`
	// Namespace is set in plans for a node, whose members may belong to any namespace.
	Namespace string `json:"namespace,omitempty"`
}

func (s Step) String() string {
	out := s.Verb + " " + s.Subject
	if s.Node != "" {
		out += " on " + s.Node
	}
	if s.Why != "" {
		out += " (" + s.Why + ")"
	}
	return out
}

// PreviewRequest is the body of POST .../statefulsets/NAME/plan. Programs are treated as if they were already applied.
type PreviewRequest struct {
	StatefulSet *spec.StatefulSet `json:"statefulSet"`
	Programs    []*spec.Program   `json:"programs,omitempty"`
	// Namespace replaces the stored rules of the set's namespace in this preview. It requires the admin role.
	Namespace *spec.Namespace `json:"namespace,omitempty"`
}

// Preview lists every step that a definition or an Action would cause if nothing failed.
type Preview struct {
	Result string `json:"result"` // created, configured, unchanged
	// IfVersion is the resourceVersion that the plan is based on, or 0 if the object is new.
	IfVersion uint64 `json:"ifVersion"`
	// Object is the set as it would be stored, but with that resourceVersion.
	Object   *spec.StatefulSet `json:"object"`
	Steps    []Step            `json:"steps"`
	Restarts []string          `json:"restarts"` // running members that would be restarted
	Removes  []string          `json:"removes"`  // members that would be removed
	// Notes describe the change in sentences, such as how many members restart at a time, or that none do.
	Notes []string `json:"notes"`
	// Waits are the conditions that the set would still be waiting for at the end.
	Waits    []spec.Wait `json:"waits"`
	Warnings []string    `json:"warnings"`
	// Risks must be confirmed when the change is made.
	Risks []Risk `json:"risks,omitempty"`
	// Obstacles are the reasons why a drain could never finish.
	Obstacles []string `json:"obstacles,omitempty"`
	// Truncated means that Steps was cut off at a limit.
	Truncated bool `json:"truncated"`
}

// Explanation describes why an object is in its current state.
type Explanation struct {
	Object string `json:"object"` // "statefulset/web"
	Wanted string `json:"wanted"`
	Actual string `json:"actual"`
	// Rule is the rule that keeps the object in this state, or a statement that nothing blocks it.
	Rule    string     `json:"rule"`
	Since   *time.Time `json:"since"`
	Next    string     `json:"next"`
	Command string     `json:"command"` // the exact command that would help, or ""
	// Details name other affected members or volumes, one per line.
	Details []string `json:"details"`
}

// Types of watch events.
const (
	WatchAdded    = "ADDED"
	WatchModified = "MODIFIED"
	WatchDeleted  = "DELETED"
	// WatchReset means that the client must discard its state. All objects follow as ADDED.
	WatchReset = "RESET"
	// WatchBookmark carries only the index up to which all changes have been sent.
	WatchBookmark = "BOOKMARK"
)

// WatchEvent is one line of a watch stream.
type WatchEvent struct {
	Type   string          `json:"type"`
	Index  uint64          `json:"index"`
	Object json.RawMessage `json:"object,omitempty"`
	// Unconfirmed is set in bookmarks while the stream may be out of date. A bookmark is sent whenever that condition
	// starts or ends.
	Unconfirmed *spec.Unconfirmed `json:"unconfirmed,omitempty"`
}

// AccountRequest is the body of PUT /v1/accounts/NAME. It is never retried automatically, because the response contains
// credentials that are shown only once.
type AccountRequest struct {
	Role       spec.Role `json:"role"`
	Namespaces []string  `json:"namespaces,omitempty"` // empty means all namespaces
	// ExpiresIn counts from when the leader receives the request. 0 means never.
	ExpiresIn spec.Duration `json:"expiresIn,omitempty"`
	// Request is a PEM certificate request for a key that stays with its owner. If it is empty, a token is created.
	Request string `json:"request,omitempty"`
}

// Credentials are the response to PUT /v1/accounts/NAME. The token cannot be retrieved again.
type Credentials struct {
	Account     spec.Account `json:"account"`
	Token       string       `json:"token,omitempty"`
	Certificate string       `json:"certificate,omitempty"` // PEM
	CA          string       `json:"ca"`                    // the cluster's CA certificate, PEM
}

// Whoami is the response to GET /v1/whoami: the caller's identity and permissions. Empty Namespaces means all.
type Whoami struct {
	Who        string     `json:"who"`
	Role       spec.Role  `json:"role"`
	Namespaces []string   `json:"namespaces"`
	Account    string     `json:"account"`
	Expires    *time.Time `json:"expires"`
	Node       string     `json:"node"` // the responding node
}

// Version is the response to GET /v1/version.
type Version struct {
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"` // the commit that the daemon was built from
	Node    string `json:"node"`
}

// Reasons of errors with CodeNoLeader.
const (
	// ReasonNoDaemon means that nothing is listening at the address.
	ReasonNoDaemon = "NoDaemon"
	// ReasonNoLeader means that the cluster has no leader. Nothing was changed.
	ReasonNoLeader = "NoLeader"
	// ReasonUnknown means that the connection or leadership was lost before the outcome was known. The write may or may
	// not have been applied.
	ReasonUnknown = "OutcomeUnknown"
)

// Labels holds the labels to set and the keys to remove.
type Labels struct {
	Set    map[string]string `json:"set,omitempty"`
	Remove []string          `json:"remove,omitempty"`
}

// TransferRequest names the next leader. An empty Node means any other voter.
type TransferRequest struct {
	Node string `json:"node,omitempty"`
}

// Transferred names the previous and the current leader.
type Transferred struct {
	From   string `json:"from"`
	Leader string `json:"leader"`
}

// Trouble describes a fault that keeps a node from taking part in replication. It is empty if there is none.
type Trouble struct {
	Trouble string `json:"trouble"`
	// Votes is true if the node can vote despite the fault.
	Votes *bool `json:"votes,omitempty"`
	// Rejoin is true if the node's log or state has diverged from the cluster's. Releases before 0.3.0 omit it.
	Rejoin *bool `json:"rejoin,omitempty"`
	// Clock is the time of the node's host. Releases up to 0.6.0 omit it.
	Clock time.Time `json:"clock,omitzero"`
}

// TroubleTooOld begins the trouble of a node that cannot decode an entry of a newer version.
const TroubleTooOld = "supd on this node is too old for the cluster's Raft log and has stopped applying entries"

// NeedsRejoin reports whether the node must discard its log and fetch the cluster's. Versions without the field Rejoin
// only name the command in their text, which can no longer change.
func (t Trouble) NeedsRejoin() bool {
	if t.Rejoin != nil {
		return *t.Rejoin
	}
	return strings.Contains(t.Trouble, "supd recover --rejoin")
}

// Reasons of errors about access and streams.
const (
	// ReasonUnauthenticated means that the caller's credentials are missing or invalid.
	ReasonUnauthenticated = "Unauthenticated"
	// ReasonTooMany means that the caller exceeded a limit and should try again later.
	ReasonTooMany = "TooManyRequests"
	// ReasonUntrusted means that one side does not trust the other's certificate.
	ReasonUntrusted = "Untrusted"
	// ReasonAccessEnded means that the account was revoked or expired during the request.
	ReasonAccessEnded = "AccessEnded"
	// ReasonLogRemoved means that the member is running but its log is missing.
	ReasonLogRemoved = "LogRemoved"
	// ReasonUnknownRoute means that this version of the API does not have the requested method and path.
	ReasonUnknownRoute = "UnknownRoute"
)

// Deleted is a deleted definition that can be restored before Until.
type Deleted struct {
	Kind      string    `json:"kind"`
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       string    `json:"uid"`
	DeletedAt time.Time `json:"deletedAt"`
	Who       string    `json:"who,omitempty"`
	Why       string    `json:"why,omitempty"`
	Until     time.Time `json:"until"`
	// Retained lists the directories that are restored with a set. Those in InTrash are restored only before TrashUntil.
	Retained   []string   `json:"retained"`
	InTrash    []string   `json:"inTrash"`
	TrashUntil *time.Time `json:"trashUntil,omitempty"`
}

// UndeleteRequest is the body of POST .../undelete. UID selects one of several deleted objects with the same name.
type UndeleteRequest struct {
	Kind string `json:"kind,omitempty"` // default: StatefulSet
	Name string `json:"name"`
	UID  string `json:"uid,omitempty"`
}
