package probe

import "time"

// A trial ends with a successful check that began at its end or later. Time alone proves nothing, because the failures that
// make a process unready can take longer than the trial.

// BeginTrial puts the process on trial for this long, counted from when it is ready. A length of 0 does nothing.
func (t *Tracker) BeginTrial(length time.Duration, now time.Time) {
	t.trial = length
	if length == 0 || !t.Ready() {
		return
	}

	for _, kind := range []Kind{Readiness, Liveness} {
		r := t.counter(kind)
		if r == nil {
			continue
		}
		if isStillDelayed := r.last.At.IsZero() && r.next.After(now.Add(length)); !isStillDelayed {
			r.trialEnds = now.Add(length)
		}
	}
	t.endPassedTrial()
}

// OnTrial reports whether the process has yet to pass its trial.
func (t *Tracker) OnTrial() bool { return t.trial > 0 }

// judgeTrial takes the latest result of a probe into account. A process that has just become ready starts over.
func (t *Tracker) judgeTrial(r *counter, wasReady bool) {
	switch {
	case !t.OnTrial() || !t.Ready():
	case !wasReady:
		t.BeginTrial(t.trial, r.last.At)
	case (r.last.OK || r.last.Void) && !r.lastPrecedesTrialEnd(): // a probe that cannot run is reported, and holds nothing back
		r.trialEnds = time.Time{}
		t.endPassedTrial()
	}
}

func (t *Tracker) endPassedTrial() {
	for i := range t.counters {
		if !t.counters[i].trialEnds.IsZero() {
			return
		}
	}
	t.trial = 0
}

func (r *counter) lastPrecedesTrialEnd() bool {
	return r.last.At.Add(-r.last.Took).Before(r.trialEnds)
}

// due returns the time of the next check. A passing probe gets an extra one at the end of its trial.
func (r *counter) due() time.Time {
	if r.last.OK && r.lastPrecedesTrialEnd() && r.trialEnds.Before(r.next) {
		return r.trialEnds
	}
	return r.next
}
