package probe

import (
	"time"

	"supd/supervisor/spec"
)

// Kind is what a probe's result means.
type Kind string

// The kinds.
const (
	Startup   Kind = "startup"   // holds back the other probes until it has passed once
	Readiness Kind = "readiness" // whether the process is ready to serve
	Liveness  Kind = "liveness"  // whether the process needs a restart
	Role      Kind = "role"      // the process's role among its peers: leader, follower, ...
	MayStop   Kind = "mayStop"   // whether the member may be stopped now
)

// Kinds returns all kinds, starting with Startup, which holds back the others.
func Kinds() []Kind { return []Kind{Startup, Readiness, Liveness, Role, MayStop} }

// Timing is when a probe runs and how many results in a row count.
type Timing struct {
	InitialDelay time.Duration
	Period       time.Duration
	Timeout      time.Duration
	Success      int
	Failure      int
	// Stop is the stop timeout for a restart that this probe triggers. If it is 0, the process's timeout applies.
	Stop time.Duration
}

// TimingOf returns p's timing, with the Kubernetes defaults for omitted fields.
func TimingOf(p *spec.Probe) Timing {
	t := Timing{
		InitialDelay: p.InitialDelay.D(), Period: 10 * time.Second, Timeout: time.Second,
		Success: max(1, p.SuccessThreshold), Failure: p.FailureThreshold,
	}
	if p.Period != nil && p.Period.D() > 0 {
		t.Period = p.Period.D()
	}
	if p.Timeout != nil && p.Timeout.D() > 0 {
		t.Timeout = p.Timeout.D()
	}
	if t.Failure <= 0 {
		t.Failure = 3
	}
	if p.StopTimeout != nil {
		t.Stop = p.StopTimeout.D()
	}
	return t
}

// Seed is the last known state of a process that was running before its Tracker was created. It holds until a probe
// reaches its threshold, so restarting the daemon does not change any member's readiness.
type Seed struct {
	Started, Ready bool
	Role           string
	MayStop        bool
}

// Tracker evaluates the probe results of one exec of a process. A restarted process gets a new Tracker. It is a pure
// state machine that takes the time as an argument, and is not safe for concurrent use.
//
// Initially the process is alive, not started and not ready. It has no role and may not be stopped.
type Tracker struct {
	counters []counter // one for each probe; a map would take four times the memory
	role     string
	others   uint64 // hash of the other members that claim the role
	failed   *Failure
	stopping bool
	// failedFor is as in State.
	failedFor time.Duration
	// trial is the length of the trial in progress, or 0.
	trial time.Duration
}

// Failure names the probe that requires a restart of the process, and why.
type Failure struct {
	Kind    Kind
	Message string
	// Stop is the probe's own stop timeout; 0: it has none.
	Stop time.Duration
}

// counter is one probe's count.
type counter struct {
	kind         Kind
	timing       Timing
	next         time.Time
	failingSince time.Time // since when it has failed or not passed yet; zero: it passes
	began        time.Time // start of the running check, or zero
	trialEnds    time.Time // zero unless the trial needs another check
	runBegan     time.Time // start of the first check of the run
	passing      bool      // the verdict after applying the thresholds
	passed       bool      // like passing, but ignoring the seed
	ok           bool      // the latest counted result
	run          int       // number of consecutive results equal to ok
	last         Last      // the latest result, counted or not
	message      string    // why last did not pass
}

// Last is the newest result of a probe.
type Last struct {
	Result
	Kind Kind
	// At is when the result arrived, or zero if there is none yet. Took is how long the check ran.
	At   time.Time
	Took time.Duration
	// Run is the number of consecutive equal results that were counted. Passing is the verdict.
	Run     int
	Passing bool
}

// Probes holds the timing of each probe that a process has.
type Probes map[Kind]Timing

// NewTracker returns a Tracker for a process that started at started. A seed means that the process was found running.
// jitter (0 to 1) then spreads its first probes over their periods, so that a thousand members are not probed together.
func NewTracker(p Probes, started, now time.Time, seed *Seed, jitter float64) *Tracker {
	passing := map[Kind]bool{Liveness: true}
	t := &Tracker{counters: make([]counter, 0, len(p))}
	if seed != nil {
		passing[Startup], passing[Readiness] = seed.Started, seed.Ready
		passing[Role], passing[MayStop] = seed.Role != "", seed.MayStop
		t.role = seed.Role
	}
	for kind, timing := range p {
		r := counter{kind: kind, timing: timing, passing: passing[kind], next: started.Add(timing.InitialDelay)}
		if seed != nil {
			r.next = spec.Later(r.next, now.Add(time.Duration(jitter*float64(timing.Period))))
		}
		t.counters = append(t.counters, r)
	}
	return t
}

// counter returns the counter of a probe, or nil if the process has no probe of that kind.
func (t *Tracker) counter(kind Kind) *counter {
	for i := range t.counters {
		if t.counters[i].kind == kind {
			return &t.counters[i]
		}
	}
	return nil
}

// Started reports whether the startup probe has passed, or there is none.
func (t *Tracker) Started() bool { return t.passes(Startup) }

// Ready reports whether the process serves: startup passed, and the readiness
// probe passes or there is none.
func (t *Tracker) Ready() bool { return t.Started() && t.failed == nil && t.passes(Readiness) }

// Role returns the role probe's last answer; "" while it fails or has not answered.
func (t *Tracker) Role() string { return t.role }

// MayStop reports whether the newest answer was yes.
func (t *Tracker) MayStop() bool { r := t.counter(MayStop); return r != nil && r.passing }

// passes reports whether a probe passes, or there is none.
func (t *Tracker) passes(kind Kind) bool { r := t.counter(kind); return r == nil || r.passing }

// Failed returns why the process must be restarted, or nil. It never goes back to nil: the next exec gets a new
// Tracker.
func (t *Tracker) Failed() *Failure { return t.failed }

// Message is the newest failure of the probe that holds the process back, or "".
func (t *Tracker) Message() string {
	switch {
	case t.failed != nil:
		return t.failed.Message
	case !t.Started():
		return t.counter(Startup).message
	case !t.passes(Readiness):
		return t.counter(Readiness).message
	}
	return ""
}

// Untried reports whether the readiness or liveness probe has yet to pass in this Tracker. If one has failed, why is
// like "liveness: ...".
func (t *Tracker) Untried() (untried bool, why string) {
	for _, kind := range []Kind{Readiness, Liveness} {
		r := t.counter(kind)
		if r == nil || r.passed {
			continue
		}
		untried = true
		if why == "" && r.message != "" {
			why = string(kind) + ": " + r.message
		}
	}
	return untried, why
}

// Last returns the latest result of a probe. ok is false if the process has no probe of that kind.
func (t *Tracker) Last(kind Kind) (l Last, ok bool) {
	r := t.counter(kind)
	if r == nil {
		return l, false
	}
	l = r.last
	l.Kind = kind
	l.Run = r.run
	l.Passing = r.passing
	return l, true
}

// Stop records that the process is being stopped. Only the readiness probe continues.
func (t *Tracker) Stop() { t.stopping = true }

// Next returns when a probe is due. ok is false if the probe is already running or its result would not count: it waits
// for the startup probe, it is a startup probe that has passed, or the process has failed or is stopping.
func (t *Tracker) Next(kind Kind) (at time.Time, ok bool) {
	r := t.counter(kind)
	switch {
	case r == nil, !r.began.IsZero(), !t.open(kind):
		return time.Time{}, false
	}
	return r.due(), true
}

// open reports whether a result of kind would count.
func (t *Tracker) open(kind Kind) bool {
	r := t.counter(kind)
	switch {
	case r == nil, t.failed != nil:
		return false
	case kind == Startup:
		return !r.passing && !t.stopping
	case !t.Started():
		return false
	}
	return kind == Readiness || !t.stopping
}

// Begin notes that the probe of kind runs now.
func (t *Tracker) Begin(kind Kind, now time.Time) {
	if r := t.counter(kind); r != nil {
		r.began = now
		r.next = now.Add(r.timing.Period)
	}
}

// Note records the result of the latest check, and reports whether Started, Ready, Failed, Role or MayStop changed.
func (t *Tracker) Note(kind Kind, now time.Time, res Result) (changed bool) {
	r := t.counter(kind)
	if r == nil {
		return false
	}
	r.last = Last{Result: res, At: now}
	if !r.began.IsZero() {
		r.last.Took, r.began = now.Sub(r.began), time.Time{}
	}
	r.next = spec.Later(r.next, now) // a probe that is slower than its period runs again immediately
	wasReady := t.Ready()
	changed = t.judge(r, now, res)
	t.judgeTrial(r, wasReady)
	r.retrySooner(now, res)
	return changed
}

// alignTo is the spacing of the moments at which passing probes run.
const alignTo = 100 * time.Millisecond

// Align moves the next run of a passing probe forward to a moment that it shares with the probes of other processes, because
// waking up costs more CPU time than a probe over the network. It shortens one period by at most a tenth.
func (t *Tracker) Align(kind Kind) {
	if r := t.counter(kind); r != nil && r.passing && r.ok && r.timing.Period >= 10*alignTo {
		r.next = r.next.Add(-time.Duration(r.next.UnixNano()) % alignTo) // Truncate would drop the monotonic clock
	}
}

// Contest takes a hash of the other members that claim the process's role, 0 for none, and reports whether anything
// changed. A new claim makes the role probe due immediately. While others claim the role, the process loses it on the
// first failure: a leader that hangs must not be shown beside its successor.
func (t *Tracker) Contest(others uint64, now time.Time) bool {
	r := t.counter(Role)
	if r == nil || t.role == "" || others == t.others {
		return false
	}
	t.others = others
	if others == 0 {
		return false
	}
	if r.run > 0 && !r.ok {
		r.passing, t.role = false, ""
	}
	if soon := spec.Later(now, r.last.At.Add(contestPause)); soon.Before(r.next) {
		r.next = soon
	}
	return true
}

// contestPause is the minimum interval between role probes that Contest triggers. Many members may claim a role together.
const contestPause = time.Second

// retrySooner retries a failing readiness or role probe before its period is over, because other members and clients
// are waiting for it. The kubelet does the same on each change to a pod. The delay grows the longer the probe fails.
func (r *counter) retrySooner(now time.Time, res Result) {
	if r.kind != Readiness && r.kind != Role {
		return
	}
	if r.passing {
		r.failingSince = time.Time{}
		return
	}
	if r.failingSince.IsZero() {
		r.failingSince = now
	}
	if soon := now.Add(max(firstPause, now.Sub(r.failingSince)/4)); !res.OK && soon.Before(r.next) {
		r.next = soon
	}
}

// firstPause is the shortest pause of retrySooner. A shorter period still applies.
const firstPause = 100 * time.Millisecond

// judge counts a result and reports whether a verdict changed.
func (t *Tracker) judge(r *counter, now time.Time, res Result) (changed bool) {
	kind := r.kind
	if t.failed != nil || (kind == Startup && r.passing) {
		return false
	}

	// While other members claim the role, the first failure is decisive. See Contest.
	roleContested := kind == Role && t.others != 0
	countsAsFailure := !res.OK && !res.Wait && !res.Void
	if roleContested && countsAsFailure {
		res.Sure = true
	}
	if !r.count(kind, res) {
		return false
	}

	before, role := r.passing, t.role
	r.passing, r.passed = res.OK, res.OK
	switch {
	case kind == Role:
		t.role = res.Role
		return t.role != role
	case kind == Readiness && r.passing != before:
		t.failedFor = r.failedFor(now)
		return true
	case kind == Readiness || kind == MayStop:
		return r.passing != before
	case res.OK:
		if kind == Startup {
			t.startOthers(now)
		}
		return r.passing != before
	case t.stopping:
		r.passing = before
		return false
	}
	t.failed = &Failure{Kind: kind, Message: res.Message, Stop: r.timing.Stop}
	return true
}

// failedFor returns how long the current run of failed checks has lasted, or 0 if the probe passes. A longer time than the
// checks can take means that supd or its host was suspended, which says nothing about the process.
func (r *counter) failedFor(now time.Time) time.Duration {
	if r.passing {
		return 0
	}
	longest := time.Duration(r.run) * max(r.timing.Timeout, r.timing.Period)
	return min(now.Sub(r.runBegan), longest)
}

// count notes a result and reports whether it reaches its threshold.
func (r *counter) count(kind Kind, res Result) bool {
	r.message = res.Message
	if res.OK {
		r.message = ""
	}

	switch {
	case res.Wait:
		r.run = 0
		return false
	case res.Void && kind != MayStop: // for mayStop, no answer counts as no
		return false
	case r.run > 0 && res.OK == r.ok:
		r.run++
	default:
		r.ok, r.run = res.OK, 1
		r.runBegan = r.last.At.Add(-r.last.Took)
	}

	need := r.timing.Failure
	if res.OK {
		need = r.timing.Success
	}
	return res.Sure || r.run >= need
}

// startOthers makes the other probes due after startup has passed: immediately, or after their initial delay.
func (t *Tracker) startOthers(now time.Time) {
	for _, kind := range []Kind{Readiness, Liveness, Role, MayStop} {
		if r := t.counter(kind); r != nil {
			r.next = spec.Later(r.next, now)
		}
	}
}
