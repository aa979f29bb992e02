package probe

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// State is the probe state of a process.
type State struct {
	Started, Ready bool
	// Failed is set if the process must be restarted.
	Failed *Failure
	// Message is the newest failure of the probe that holds it back.
	Message string
	// FailedFor is how long the readiness probe had been failing when the process stopped being ready. It is 0 while the
	// process is ready, and until it has been.
	FailedFor time.Duration
	// Role is the process's role among its peers, or "" while it is unknown.
	Role string
	// Asked: the mayStop probe has run. MayStop: its last answer was yes. WhyNot is the reason for a no.
	Asked, MayStop bool
	WhyNot         string
	// Untried means that the readiness or liveness probe has not passed since the Watch was created. WhyUntried names the
	// failing probe and its error.
	Untried    bool
	WhyUntried string
	// OnTrial is the result of Tracker.OnTrial.
	OnTrial bool
}

// Checks holds the check of each probe that a process has.
type Checks map[Kind]Check

// Options of a Watch.
type Options struct {
	Probes  Probes
	Checks  Checks
	Started time.Time
	// Seed: the process was found running; see NewTracker.
	Seed *Seed
	// Trial is the argument of Tracker.BeginTrial.
	Trial time.Duration
	// Notify is what the process has sent by sd_notify so far; see Watch.Notify.
	Notify NotifyStatus
	// OnChange is called after each change of the State, never concurrently. It must not block for long.
	OnChange func(State)
}

// Watch runs the probes of one exec of a process.
type Watch struct {
	checks   []timedCheck // in the order of Kinds
	onChange func(State)

	mu          sync.Mutex // guards what follows; held while OnChange is called
	tracker     *Tracker
	notify      NotifyStatus
	rescheduled chan struct{} // closed and replaced when what is due may have changed
}

// timedCheck is one of a process's probes.
type timedCheck struct {
	kind    Kind
	check   Check
	timeout time.Duration
}

// NewWatch returns a Watch. Call Run to start it.
func NewWatch(o Options) *Watch {
	jitter := rand.Float64()
	if o.Trial > 0 { // a rollout waits for this process
		jitter = 0
	}

	w := &Watch{
		checks: make([]timedCheck, 0, len(o.Checks)), onChange: o.OnChange, notify: o.Notify, rescheduled: make(chan struct{}),
		tracker: NewTracker(o.Probes, o.Started, time.Now(), o.Seed, jitter),
	}
	w.tracker.BeginTrial(o.Trial, time.Now())
	for _, kind := range Kinds() {
		if check := o.Checks[kind]; check != nil {
			w.checks = append(w.checks, timedCheck{kind, check, o.Probes[kind].Timeout})
		}
	}
	return w
}

// State returns the current state.
func (w *Watch) State() State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stateLocked()
}

func (w *Watch) stateLocked() State {
	s := State{
		Started: w.tracker.Started(), Ready: w.tracker.Ready(),
		Failed: w.tracker.Failed(), Message: w.tracker.Message(),
		Role: w.tracker.Role(), MayStop: w.tracker.MayStop(), FailedFor: w.tracker.failedFor, OnTrial: w.tracker.OnTrial(),
	}
	s.Untried, s.WhyUntried = w.tracker.Untried()
	if last, ok := w.tracker.Last(MayStop); ok && !last.At.IsZero() {
		s.Asked, s.WhyNot = true, last.Message
	}
	return s
}

// Results are the newest result of each probe, in the order of Kinds.
func (w *Watch) Results() []Last {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []Last
	for _, kind := range Kinds() {
		if last, ok := w.tracker.Last(kind); ok {
			out = append(out, last)
		}
	}
	return out
}

// Has reports whether the process has a probe of that kind.
func (w *Watch) Has(kind Kind) bool {
	return slices.ContainsFunc(w.checks, func(c timedCheck) bool { return c.kind == kind })
}

// Ask runs the mayStop probe now, outside its schedule, and returns the State after it. It ends with ctx.
func (w *Watch) Ask(ctx context.Context) (State, error) {
	i := slices.IndexFunc(w.checks, func(c timedCheck) bool { return c.kind == MayStop })
	if i < 0 {
		return State{}, errors.New("the process has no mayStop probe")
	}
	cctx, cancel := context.WithTimeout(ctx, w.checks[i].timeout)
	defer cancel()
	res := w.checks[i].check.Check(cctx)
	if err := ctx.Err(); err != nil {
		return State{}, err // canceled by the caller, so the result is meaningless
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.tracker.open(MayStop) {
		return State{}, errors.New("the process is still starting or is being stopped")
	}
	w.noteLocked(MayStop, res)
	return w.stateLocked(), nil
}

// noteLocked records a result and notifies the owner.
func (w *Watch) noteLocked(kind Kind, res Result) {
	before := w.stateLocked()
	changed := w.tracker.Note(kind, time.Now(), res)
	if changed {
		w.wakeLocked()
	}

	after := w.stateLocked()
	messageChanged := after.Message != before.Message || after.WhyNot != before.WhyNot
	untriedChanged := after.Untried != before.Untried || after.WhyUntried != before.WhyUntried || after.OnTrial != before.OnTrial
	if w.onChange != nil && (changed || messageChanged || untriedChanged) {
		w.onChange(after)
	}
}

// Stop records that the process is being stopped. Only the readiness probe continues.
func (w *Watch) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tracker.Stop()
	w.wakeLocked()
}

// Contest passes the other claims to the process's role to Tracker.Contest. The caller reads the State afterwards.
func (w *Watch) Contest(others uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tracker.Contest(others, time.Now()) {
		w.wakeLocked()
	}
}

// Notify records the process's latest sd_notify status. A message counts immediately, and a missing one counts once per
// period. The caller reads the State afterwards.
func (w *Watch) Notify(status NotifyStatus) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.notify = status
	changed := false
	for _, c := range w.checks {
		notified, ok := c.check.(*notifyCheck)
		if !ok || !w.tracker.open(c.kind) {
			continue
		}
		if res := notified.judge(status); res.Sure {
			changed = w.tracker.Note(c.kind, time.Now(), res) || changed
		}
	}
	if changed {
		w.wakeLocked()
	}
}

func (w *Watch) wakeLocked() {
	close(w.rescheduled)
	w.rescheduled = make(chan struct{})
}

// Run runs the probes until ctx ends, and returns nil then.
func (w *Watch) Run(ctx context.Context) error {
	var g errgroup.Group
	for _, c := range w.checks {
		g.Go(func() error { w.loop(ctx, c); return nil })
	}
	return g.Wait()
}

func (w *Watch) loop(ctx context.Context, c timedCheck) {
	for ctx.Err() == nil {
		w.mu.Lock()
		at, due := w.tracker.Next(c.kind)
		moved := w.rescheduled
		w.mu.Unlock()

		if !due {
			select {
			case <-ctx.Done():
			case <-moved:
			}
			continue
		}
		if d := time.Until(at); d > 0 {
			select {
			case <-ctx.Done():
			case <-moved:
			case <-time.After(d):
			}
			continue
		}
		w.once(ctx, c)
	}
}

func (w *Watch) once(ctx context.Context, c timedCheck) {
	w.mu.Lock()
	w.tracker.Begin(c.kind, time.Now())
	w.mu.Unlock()

	notified, isNotify := c.check.(*notifyCheck)
	var res Result
	if !isNotify {
		cctx, cancel := context.WithTimeout(ctx, c.timeout)
		res = c.check.Check(cctx)
		cancel()
	}
	if ctx.Err() != nil {
		return // canceled by the owner, so the result is meaningless
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if isNotify {
		res = notified.poll(w.notify)
	}
	w.noteLocked(c.kind, res)
	if !isNotify {
		w.tracker.Align(c.kind)
	}
}
