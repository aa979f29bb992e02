package reconcile

import (
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// SameObservation reports whether b adds nothing to a. A probe's output may differ each time, and only transitions
// belong in the log, so a new message counts only if
//   - the member has failed, or
//   - it adds a cause to the old one.
//
// Other messages are reported after a delay. See uplink.PauseMessage.
func SameObservation(a, b state.Observation) bool {
	if a.Fenced != b.Fenced || a.Phase != b.Phase || a.Started != b.Started || a.Ready != b.Ready || a.Steady != b.Steady || a.ExitedEarly != b.ExitedEarly || a.Crashing != b.Crashing || a.Probes != b.Probes ||
		a.Restarts != b.Restarts || a.Reason != b.Reason || a.Role != b.Role || MayStopAnswer(a) != MayStopAnswer(b) || !sameTime(a.StartedAt, b.StartedAt) ||
		!ResultsOf(a).equal(ResultsOf(b)) || !slices.Equal(a.StaleSecrets, b.StaleSecrets) || !slices.Equal(a.SecretOverrides, b.SecretOverrides) ||
		!slices.Equal(a.SecretComparisons, b.SecretComparisons) ||
		!slices.Equal(a.OutdatedFiles, b.OutdatedFiles) || a.ChangesSettled != b.ChangesSettled || a.Replication != b.Replication {
		return false
	}
	if a.Program != b.Program {
		return false
	}
	if a.Message != b.Message && (a.Phase == spec.MemberFailed || (a.Message != "" && b.HasCause && !a.HasCause)) {
		return false
	}
	return slices.EqualFunc(a.Processes, b.Processes, sameProcess)
}

// MayStopAnswer returns the result of the mayStop probe, or "" if there is none.
func MayStopAnswer(o state.Observation) string {
	if o.MayStop == nil {
		return ""
	}
	return o.MayStop.Answer
}

func sameProcess(a, b spec.ProcessStatus) bool {
	if a.Name != b.Name || a.PID != b.PID || a.State != b.State || a.Restarts != b.Restarts ||
		a.Started != b.Started || a.Ready != b.Ready || (a.LastExit == nil) != (b.LastExit == nil) {
		return false
	}
	return a.LastExit == nil || (a.LastExit.Code == b.LastExit.Code && a.LastExit.Signal == b.LastExit.Signal &&
		a.LastExit.Reason == b.LastExit.Reason &&
		sameTime(a.LastExit.At, b.LastExit.At))
}

// sameTime compares times within the precision that the log keeps.
func sameTime(a, b time.Time) bool {
	return a.Sub(b).Abs() < time.Millisecond
}
