package state

import (
	"time"

	"supd/supervisor/spec"
)

// Command is the content of a log entry: one fact or one request. It carries the state that it was computed from. Apply
// refuses it if that has changed, and the sender must recompute it. Commands marked "Planned" come from package plan.
type Command interface {
	// traits describes the command. It must also work on the zero value.
	traits() Traits
	// apply changes t, or returns a refusal. After a refusal, all changes to t are discarded.
	apply(t *tx) *spec.Error
}

// Entry is a command with its metadata. The leader's store sets At to the cluster's time. The View keeps the latest time of any entry.
type Entry struct {
	At  time.Time
	Who string // "unix:root", "plan", "agent:node-1"
	Why string // --reason
	Cmd Command
	// DefaultQuota, if not nil, makes Apply check the entry against the quota of the command's namespace. It holds the
	// limits that the quota omits, so a later version can change the defaults without changing old results.
	DefaultQuota *spec.Quota
}

// Result is the outcome of applying an entry. Err is nil or a *spec.Error. A refused entry leaves the View unchanged, except
// for the index.
type Result struct {
	Index uint64
	// Changed is false if the state was already as requested.
	Changed bool
	// Created distinguishes "created" from "configured".
	Created bool
	Err     *spec.Error
}

// Commands returns a zero value of every command. Level counts in this order, so new ones go at the end.
func Commands() []Command {
	return []Command{
		&InitCluster{},
		&RegisterNode{},
		&SetNode{},
		&CordonNode{},
		&PutSet{},
		&ScaleSet{},
		&DeleteSet{},
		&DropSet{},
		&MarkFormed{},
		&SetCurrent{},
		&Restart{},
		&DeleteMember{},
		&Reserve{},
		&Place{},
		&StartMember{},
		&StopMember{},
		&KeepMember{},
		&DropMember{},
		&Report{},
		&ReleaseVolume{},
		&EmptyVolume{},
		&UndoRelease{},
		&PutService{},
		&DeleteService{},
		&PutProgram{},
		&DeleteProgram{},
		&SetStopping{},
		&DrainNode{},
		&LabelNode{},
		&SetFrozen{},
		&AddJoinToken{},
		&RevokeJoinToken{},
		&AdmitNode{},
		&RemoveNode{},
		&PutAccount{},
		&RevokeAccount{},
		&RestoreCluster{},
		&NoteCA{},
		&RotateGossipKey{},
		&TakeOver{},
		&ForgetNode{},
		&AbandonVolume{},
		&NoteTransfer{},
		&PauseRollout{},
		&UndoRollout{},
		&AskHook{},
		&StartHeld{},
		&LetGo{},
		&NoteLease{},
		&Undelete{},
		&AdoptVolume{},
		&UnforgetNode{},
		&FollowRevision{},
		&SetAddressPool{},
		&EvictNode{},
		&BeginRotation{},
		&AdvanceRotation{},
		&PutNamespace{},
		&DeleteNamespace{},
		&SetRestricted{},
		&SetStopped{},
		&LabelSet{},
		&RequestBackup{},
		&StartBackup{},
		&FailBackup{},
		&BeginMove{},
		&SwitchVolumes{},
		&CancelCopy{},
		&BeginSnapshot{},
		&BeginRestore{},
		&PutSecret{},
		&DeleteSecret{},
		&StartElection{},
		&Promote{},
		&SetReplication{},
		&ChooseOrigin{},
		&RequestPrimary{},
		&BeginRetainedMove{},
		&CancelRetainedMove{},
		&UpgradeDatabase{},
		&SetImageMode{},
		&PutImage{},
		&DeleteImage{},
		&SetMoveDowntime{},
		&RequestReload{},
		&UndoReload{},
		&PutWebhook{},
		&DeleteWebhook{},
		&AddNotice{},
		&NoteDelivery{},
		&StepClock{},
		&ConfirmMembers{},
	}
}
