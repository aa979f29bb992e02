package reconcile

import (
	"cmp"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// HookResults are what a member's hooks have produced in one epoch. The agent carries them from the hook to the
// Observation as a whole, so a new value needs changes only in this file. A HookResults is never modified.
type HookResults struct {
	// Statuses has the latest outcome of each hook of each process.
	Statuses []spec.HookStatus
	// Position is the value that the position hook printed, or nil.
	Position *int64
	// Backups are the results of the backups that ran most recently.
	Backups []state.BackupResult
	// Restored is where the restore step has stopped, or nil.
	Restored *string
	// PendingRestart is what the configure step printed when it last succeeded, or nil.
	PendingRestart []string
}

// ResultsOf returns the results that an observation shows.
func ResultsOf(obs state.Observation) HookResults {
	return HookResults{
		Statuses: obs.Hooks, Position: obs.Position, Backups: obs.Backups, Restored: obs.Restored, PendingRestart: obs.Reload.PendingRestart,
	}
}

// addTo is the reverse of ResultsOf.
func (r HookResults) addTo(obs *state.Observation) {
	obs.Hooks = slices.Clone(r.Statuses)
	obs.Position = r.Position
	obs.Backups = r.Backups
	obs.Restored = r.Restored
	obs.Reload.PendingRestart = r.PendingRestart
}

// With returns r updated with the statuses and values that newer has.
func (r HookResults) With(newer HookResults) HookResults {
	for _, s := range newer.Statuses {
		r = r.WithStatus(s)
	}
	r.Position = cmp.Or(newer.Position, r.Position)
	r.Restored = cmp.Or(newer.Restored, r.Restored)
	if newer.PendingRestart != nil {
		r.PendingRestart = newer.PendingRestart
	}
	if newer.Backups != nil {
		r.Backups = newer.Backups
	}
	return r
}

func (r HookResults) equal(o HookResults) bool {
	sameValues := sameValue(r.Position, o.Position) && sameValue(r.Restored, o.Restored) && slices.Equal(r.PendingRestart, o.PendingRestart)
	return sameValues && slices.EqualFunc(r.Statuses, o.Statuses, sameHook) && slices.EqualFunc(r.Backups, o.Backups, state.BackupResult.Equal)
}

// WithStatus returns r with s as the latest outcome of its hook. It ignores a status without a name.
func (r HookResults) WithStatus(s spec.HookStatus) HookResults {
	if s.Name == "" {
		return r
	}
	others := slices.DeleteFunc(slices.Clone(r.Statuses), func(o spec.HookStatus) bool { return compareHooks(o, s) == 0 })
	r.Statuses = append(others, s)
	slices.SortFunc(r.Statuses, compareHooks)
	return r
}

// Status returns the latest outcome of a process's hook, or the zero value if the hook has not run.
func (r HookResults) Status(hook, process string) spec.HookStatus {
	status, _ := xslices.Find(r.Statuses, func(s spec.HookStatus) bool { return s.Name == hook && s.Process == process })
	return status
}

func compareHooks(a, b spec.HookStatus) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Process, b.Process))
}

func sameValue[T comparable](a, b *T) bool { return a == b || (a != nil && b != nil && *a == *b) }

func sameHook(a, b spec.HookStatus) bool {
	at, bt := a.At, b.At
	a.At, b.At = time.Time{}, time.Time{}
	return a == b && sameTime(at, bt)
}
