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
	switch {
	case !sameStart(a, b), !sameHealth(a, b), !sameInputs(a, b):
		return false
	case a.Role != b.Role, a.Replication != b.Replication, MayStopAnswer(a) != MayStopAnswer(b):
		return false
	case !ResultsOf(a).equal(ResultsOf(b)):
		return false
	}

	gainsCause := a.Message != "" && b.HasCause && !a.HasCause
	if a.Message != b.Message && (a.Phase == spec.MemberFailed || gainsCause) {
		return false
	}
	return slices.EqualFunc(a.Processes, b.Processes, sameProcess)
}

// sameStart compares how and when the member was started.
func sameStart(a, b state.Observation) bool {
	return a.Fenced == b.Fenced && a.Probes == b.Probes && a.Program == b.Program && sameTime(a.StartedAt, b.StartedAt)
}

func sameHealth(a, b state.Observation) bool {
	samePhase := a.Phase == b.Phase && a.Reason == b.Reason
	sameReadiness := a.Started == b.Started && a.Ready == b.Ready && a.Steady == b.Steady && a.OnTrial == b.OnTrial
	sameCrashes := a.Restarts == b.Restarts && a.Crashing == b.Crashing && a.ExitedEarly == b.ExitedEarly
	return samePhase && sameReadiness && sameCrashes
}

// sameInputs compares what the observations say about the member's secrets and files.
func sameInputs(a, b state.Observation) bool {
	sameSecrets := slices.Equal(a.StaleSecrets, b.StaleSecrets) &&
		slices.Equal(a.SecretOverrides, b.SecretOverrides) &&
		slices.Equal(a.SecretComparisons, b.SecretComparisons)
	sameCertificate := a.Certificate.Error == b.Certificate.Error && sameTime(a.Certificate.ExpiresAt, b.Certificate.ExpiresAt)
	sameChanges := slices.Equal(a.OutdatedFiles, b.OutdatedFiles) && a.ChangesSettled == b.ChangesSettled
	return sameSecrets && sameCertificate && sameChanges && a.Reload.Equal(b.Reload)
}

// MayStopAnswer returns the result of the mayStop probe, or "" if there is none.
func MayStopAnswer(o state.Observation) string {
	if o.MayStop == nil {
		return ""
	}
	return o.MayStop.Answer
}

func sameProcess(a, b spec.ProcessStatus) bool {
	sameExec := a.Name == b.Name && a.PID == b.PID && a.Restarts == b.Restarts
	sameState := a.State == b.State && a.Started == b.Started && a.Ready == b.Ready
	return sameExec && sameState && sameExit(a.LastExit, b.LastExit)
}

func sameExit(a, b *spec.Exit) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Code == b.Code && a.Signal == b.Signal && a.Reason == b.Reason && sameTime(a.At, b.At)
}

// sameTime compares times within the precision that the log keeps.
func sameTime(a, b time.Time) bool {
	return a.Sub(b).Abs() < time.Millisecond
}
