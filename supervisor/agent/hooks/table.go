package hooks

import (
	"slices"
	"strconv"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/storage"
	"supd/supervisor/spec"
)

// Moment is the point at which a hook is due.
type Moment int

// Any number of hooks can share WhileHeld, BeforeStart or OnRequest. Each of the other moments is part of a process's
// lifecycle and has exactly one hook.
const (
	// WhileHeld is once in an epoch whose start is held because the whole set was down.
	WhileHeld Moment = iota + 1
	// BeforeStart is before the init steps of each start.
	BeforeStart
	// OnRequest is when the log requests the hook for a running member.
	OnRequest
	// AfterExec is after each exec of a process, including restarts in place.
	AfterExec
	// OnNewPeers is when a running process has not been given the current list of members.
	OnNewPeers
	// BeforeStop is before each stop or restart of a process.
	BeforeStop
)

// hook describes how the agent treats one hook.
type hook struct {
	name string
	when Moment
	// locked means that the hook runs under the member's lock and is refused for an abandoned epoch.
	locked bool
	// value is set for a hook that prints a value.
	value *value
	// save updates the saved state after the hook has succeeded.
	save func(*Runner, *storage.SavedState, Call)

	// The remaining fields apply to the hooks of a start: WhileHeld and BeforeStart.

	// due reports whether this start needs the hook. If it is nil, every start does.
	due func(*Runner) (bool, error)
	// done records the success in the member's volumes.
	done func(*Runner) error
	// reason is what the member's status shows while the failed hook blocks the start.
	reason string
	// absent is the result for a member whose definition does not have the hook.
	absent reconcile.HookResults
}

// table has one row for each of spec.HookNames. Hooks of the same moment run in this order.
var table = []hook{
	{
		name: spec.HookPosition, when: WhileHeld, locked: true, reason: spec.ReasonPositionFailed,
		value:  wholeNumber(func(n int64) reconcile.HookResults { return reconcile.HookResults{Position: &n} }),
		absent: reconcile.HookResults{Position: new(int64)}, // the hook was removed while the member was held
	},
	{
		name: spec.HookOnJoin, when: BeforeStart, locked: true, reason: spec.ReasonOnJoinFailed,
		due: (*Runner).mustJoin, done: (*Runner).noteJoined,
		save: func(hr *Runner, m *storage.SavedState, _ Call) { m.Joined = hr.Part.Member.UID },
	},
	{
		name: spec.HookPostStart, when: AfterExec,
		save: func(_ *Runner, m *storage.SavedState, c Call) { m.Hooked[c.Process] = c.Exec },
	},
	{name: spec.HookOnFormed, when: OnRequest},
	{
		name: spec.HookPeersChanged, when: OnNewPeers,
		save: func(_ *Runner, m *storage.SavedState, c Call) {
			m.Peers[c.Process] = m.Peers[c.Process].With(c.Exec, c.Peers)
		},
	},
	{name: spec.HookPreStop, when: BeforeStop},
	{name: spec.HookOnLeave, when: OnRequest},
	{name: spec.HookAfterLeave, when: OnRequest},
}

// value reads the last line of a hook's output.
type value struct {
	kind  string // what the line must be, for messages
	parse func(line string) (_ reconcile.HookResults, ok bool)
}

func wholeNumber(result func(int64) reconcile.HookResults) *value {
	return &value{kind: "whole number", parse: func(line string) (reconcile.HookResults, bool) {
		n, err := strconv.ParseInt(line, 10, 64)
		return result(n), err == nil
	}}
}

// rowOf returns the row of a hook. Only a newer leader can name a hook that has no row, and only in a request.
func rowOf(name string) hook {
	if i := slices.IndexFunc(table, func(h hook) bool { return h.name == name }); i >= 0 {
		return table[i]
	}
	return hook{name: name, when: OnRequest}
}

// Hook returns the name of the hook of a moment that has exactly one.
func (m Moment) Hook() string {
	return table[slices.IndexFunc(table, func(h hook) bool { return h.when == m })].name
}

// In reports whether a process defines the hook of a moment that has exactly one.
func (m Moment) In(proc spec.Process) bool {
	_, ok := proc.Hooks[m.Hook()]
	return ok
}
