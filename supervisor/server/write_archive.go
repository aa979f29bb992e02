package server

import (
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/resolve"
	"supd/supervisor/spec"
)

// futureRestoreProblems refuses a restore to a time that no archive can have yet. old may be nil.
func futureRestoreProblems(old *state.Set, r *spec.RestoreSpec, now time.Time) []spec.Problem {
	if r == nil || !r.Target().After(now) {
		return nil
	}
	if old != nil && old.Spec.Restore != nil && old.Spec.Restore.Time == r.Time {
		return nil // the time was accepted before, and the clock has been set back since
	}
	return []spec.Problem{{
		Path: "spec.restore.time",
		Message: r.Time + " is in the future: the cluster's time is " + explain.FormatTime(now) +
			". Check the time and its zone, or remove the time to restore to the end of the archive",
	}}
}

// chooseRestore gives a definition the restore block to store, and returns the action for its log entry.
func chooseRestore(w warningSink, v *state.View, in *spec.StatefulSet, images resolve.Images, action spec.RestoreAction) (spec.RestoreAction, []spec.Problem) {
	if action == spec.AbandonRestore {
		in.Spec.Restore = nil
	}
	if kept, warnings := images.KeptRestore(); kept != nil && action == "" {
		in.Spec.Restore, action = kept, spec.KeepRestore
		warn(w, warnings...)
	}

	// A new restore block is the declarative form of the restore that an empty set waits for.
	stored := v.Set(in.Metadata.Namespace, in.Metadata.Name)
	if action == "" && stored.AwaitsRestore() && in.Spec.Restore != nil && !in.Spec.Restore.SelectsSameData(stored.Spec.Restore) {
		action = spec.RunRestore
	}

	// With an older node, all actions except a replacement work as ordinary changes of the block.
	if action != spec.ReplaceData && !v.Supports(state.LastingRestores) {
		action = ""
	}
	if problem, found := images.IgnoredRestore(); found && action == "" {
		return "", []spec.Problem{problem}
	}
	return action, nil
}
