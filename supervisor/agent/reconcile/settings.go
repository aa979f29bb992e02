package reconcile

import (
	"slices"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// SettingsOf returns the keeper's settings for stopping and restarting a process, without the preStop hook, which needs
// rendering.
func SettingsOf(part Part, p spec.Process, logMax int64) keeper.Settings {
	s := keeper.Settings{
		StopSignal: p.Stop.Signal, StopTimeout: TemplateStopTimeout(p), NeverOn: p.Restart.NeverOn,
		BackoffFirst: spec.DefaultBackoffFirst.D(), BackoffMax: spec.DefaultBackoffMax.D(), Fence: part.Fenced(),
		LogMax: logMax,
	}
	if timeout, saves := part.SaveTimeouts[p.Name]; saves {
		s.StopTimeout = timeout
	}
	if part.Template != nil && len(part.Template.Processes) > 1 {
		s.Place = 1 + slices.IndexFunc(part.Template.Processes, func(o spec.Process) bool { return o.Name == p.Name })
	}
	if p.Restart.Backoff.First != nil {
		s.BackoffFirst = p.Restart.Backoff.First.D()
	}
	if p.Restart.Backoff.Max != nil {
		s.BackoffMax = p.Restart.Backoff.Max.D()
	}
	return s
}

// SameSettings reports whether the keeper needs no update to get from a to b.
func SameSettings(a, b keeper.Settings) bool {
	sameStop := a.StopSignal == b.StopSignal && a.StopTimeout == b.StopTimeout && a.Place == b.Place && a.PreStop.Same(b.PreStop)
	sameRestart := a.BackoffFirst == b.BackoffFirst && a.BackoffMax == b.BackoffMax && slices.Equal(a.NeverOn, b.NeverOn)
	return sameStop && sameRestart && a.Fence == b.Fence && a.LogMax == b.LogMax
}

// StopTimeout returns the stop timeout of a process, or 0 if the member has no such process.
func StopTimeout(part Part, process string) time.Duration {
	if p, ok := part.Process(process); ok {
		return SettingsOf(part, p, 0).StopTimeout
	}
	return 0
}

// StopTurns returns keeper.StopTurns for a member's records, which must be in stop order.
func StopTurns(p Part, order []keeper.Status) (turns []time.Duration, whole time.Duration) {
	timeouts := make([]time.Duration, len(order))
	for i, s := range order {
		timeouts[i] = StopTimeout(p, s.Process)
		if timeouts[i] == 0 {
			timeouts[i] = s.StopTimeout // the template has no process of that name
		}
	}
	return keeper.StopTurns(timeouts)
}

// StopEnds returns when the member's stop timeout ends, and when the turn of the process after this one begins. Both
// are zero if there is no other process.
func StopEnds(p Part, records []keeper.Status, process string, began time.Time) (whole, next time.Time) {
	if len(records) < 2 {
		return whole, next
	}
	order := InStopOrder(p.Template, records)
	turns, all := StopTurns(p, order)
	whole = began.Add(all)
	next = whole
	for i := len(order) - 1; i >= 0 && order[i].Process != process; i-- {
		if !order[i].Gone() {
			next = began.Add(turns[i])
		}
	}
	return whole, next
}
