// Package plan decides the next commands for each set, and explains what a set is waiting for. It is pure: the same
// View, time and facts give the same plan. Apply checks every command again, so a plan may safely be shown, discarded
// or computed twice.
package plan

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// Facts are the information that the leader has besides the View.
type Facts struct {
	// NameOthers lets a wait name the sets of other namespaces. It is for readers who may see all namespaces.
	NameOthers bool
	// Silent reports whether a node has not answered within the last second.
	Silent func(node string) bool
	// Unsettled reports whether the log may be wrong about what runs on a node, because the node is silent or its agent
	// has just started. Nil means never.
	Unsettled func(node string) bool
	// Impaired reports whether a node answers but has been unable to report its members for several seconds. Such a
	// node gets no new members. Nil means never.
	Impaired func(node string) bool
	// Unconfirmed returns a clause that says why the members that the log shows on a node may not be running, or "". If
	// it is nil, only Silent is used.
	Unconfirmed func(node string) string
	// UID returns a unique ID for a new member or volume. It is passed in to keep planning pure.
	UID func() string
	// Since is when this leader began to plan, or resumed after a freeze. Time before that does not count towards a
	// rollback. Zero counts all time.
	Since time.Time
	// MayStop returns a member's fresh answer to the leader (see Plan.Asks). If it is nil, as for a plan that is only
	// shown, the answer in the log is enough.
	MayStop func(m *state.Member) Answer
	// Unreachable returns why a member could not be asked, if that is why its answer is SaidNo, else "". It may be nil.
	Unreachable func(m *state.Member) string
	// TrashKeep is how long a directory stays in the trash when its set's retention policy deletes it. The default
	// is DefaultTrashKeep.
	TrashKeep time.Duration
}

// DefaultTrashKeep is how long released directories can be restored, unless configured otherwise.
const DefaultTrashKeep = 24 * time.Hour

// Plan is what should change next.
type Plan struct {
	// Commands to propose, in order. Each may be refused by Apply without harm.
	Commands []state.Command
	Waits    []Wait
	// Asks are the members whose mayStop probes must run.
	Asks []Ask
	// Next is when to plan again if nothing changes, or zero if that is not needed.
	Next time.Time
}

// Wait is a spec.Wait with its set.
type Wait struct {
	Namespace, Set string
	spec.Wait
}
