package agent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/redact"
	"supd/supervisor/agent/render"
	"supd/supervisor/agent/storage"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// runtime is the loop's state for one member. Only the loop accesses it.
type runtime struct {
	key  reconcile.Key
	part reconcile.Part
	hash uint64
	// roleHolders and roles are as in setView.
	roleHolders reconcile.RoleHolders
	roles       uint64

	// table holds the keeper's records. overlay overrides them until the table catches up.
	table   []keeper.Status
	overlay map[string]overlay // by process. Nil when empty, because an emptied map still uses 2 KB.

	assigned        assignment
	busy            *busy
	calling         *calling               // a hook
	backups         map[string]*backupCall // by name
	replicating     *replicationCall
	replicator      reconcile.Replicator
	results         reconcile.HookResults
	peers           map[string]*storage.PeersKnown
	saving          *sync.Mutex // guards the member's saved state
	failure         *failure.Error
	optionalFailure *failure.Error           // see Observed.OptionalFailure
	late            map[string]keeper.Status // see Observed.Late; nil if empty
	failures        int
	retry           time.Time
	progress        progress
	failedAt        int // the part of a long step that failed last
	// callRetry is the earliest next attempt at a hook that could not be run.
	callRetry    time.Time
	callFailures int

	givenUp      uint64
	givenUpWhy   string
	overtaken    uint64 // see Facts for this field and the next two
	orphan       uint64
	disowned     uint64
	prepared     *prepared
	sentSettings map[string]*keeper.Settings // pointers, because a map allocates eight values at a time
	asked        map[string]time.Time
	stopBegan    time.Time // when the first of the current stops began
	hasRunDir    bool

	// passwordChanges counts the deliveries of new passwords to the member's database.
	passwordChanges int

	secrets     secretsWatch
	program     programWatch
	certificate certificateWatch
	changed     *changedFiles // nil: nothing has changed on disk
	redactor    *redact.Redactor

	procs                map[string]*procRuntime
	consent              spec.Consent // newest answer of the mayStop probe; zero: there is none
	startedAt, startedOK time.Time
	wakeAt               time.Time
	logMax               int64 // of every process
}

// assignment is the epoch and desired state that a step works toward. When it changes, the step is canceled.
type assignment struct {
	epoch   uint64
	desired state.Desired
}

// busy is the step in progress.
type busy struct {
	step   reconcile.Step
	cancel context.CancelFunc
}

// overlay is a change to a record that the table does not show yet.
type overlay struct {
	status keeper.Status
	gone   bool // forgotten
	until  time.Time
}

// overlayFor limits how long the table may lag behind a response from the keeper.
const overlayFor = 5 * time.Second

func newRuntime(k reconcile.Key) *runtime {
	return &runtime{
		key: k, redactor: &redact.Redactor{}, sentSettings: map[string]*keeper.Settings{},
		asked: map[string]time.Time{}, procs: map[string]*procRuntime{}, saving: &sync.Mutex{}, peers: map[string]*storage.PeersKnown{},
	}
}

// records returns the keeper's table, updated with the keeper's later responses.
func (r *runtime) records(now time.Time) []keeper.Status {
	if len(r.overlay) == 0 {
		return r.table
	}

	out := make([]keeper.Status, 0, len(r.table)+1)
	for _, s := range r.table {
		o, ok := r.overlay[s.Process]
		// The table's record counts unless an overlay is newer.
		switch {
		case !ok, now.After(o.until), o.gone && o.status.Epoch < s.Epoch, !o.gone && s.Epoch >= o.status.Epoch:
			out = append(out, s)
			if ok {
				delete(r.overlay, s.Process)
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(r.overlay)) {
		o := r.overlay[name]
		_, inTable := reconcile.RecordOf(r.table, name)
		switch {
		case now.After(o.until), o.gone && !inTable:
			delete(r.overlay, name)
		case !o.gone:
			out = append(out, o.status)
		}
	}
	if len(r.overlay) == 0 {
		r.overlay = nil
	}
	return out
}

// recordSentSettings records the settings that were sent to the keeper.
func (r *runtime) recordSentSettings(sentSettings map[string]keeper.Settings) {
	for name, s := range sentSettings {
		r.sentSettings[name] = &s
	}
}

// setOverlay records a change to a process's record before the table shows it.
func (r *runtime) setOverlay(o overlay) {
	if r.overlay == nil {
		r.overlay = map[string]overlay{}
	}
	r.overlay[o.status.Process] = o
}

// assign stores a new part of the View. If the assignment has changed, it cancels the work for the old one.
func (r *runtime) assign(p reconcile.Part, hash uint64) {
	before, old := r.assigned, r.part
	r.part, r.hash = p, hash
	r.assigned = assignment{}
	if p.Member != nil {
		r.assigned = assignment{p.Member.Epoch, p.Member.Desired}
	}
	if before == r.assigned {
		if old.ReloadRun() != p.ReloadRun() && r.failure == nil { // a failure belongs to one reload
			r.clearFailures()
		}
		if r.busy != nil && r.stepOvertaken(old) {
			r.busy.cancel()
		}
		return
	}

	if r.busy != nil && r.busy.step.Do != reconcile.DoClean && !r.stopStillNeeded(before) {
		r.busy.cancel()
	}
	if r.calling != nil {
		r.calling.cancel()
	}
	r.clearFailures()
	r.clearProgress()
	clear(r.asked)

	if before.epoch != r.assigned.epoch {
		r.prepared = nil
		r.startedAt, r.startedOK = time.Time{}, time.Time{}
		r.consent = spec.Consent{}
		clear(r.sentSettings)
		clear(r.peers)
		r.takeHooks()
	}
}

// stepOvertaken reports whether the step in progress must be canceled although the assignment is the same as in old.
func (r *runtime) stepOvertaken(old reconcile.Part) bool {
	step := r.busy.step
	if step.Do == reconcile.DoStop {
		// A shorter timeout interrupts the preStop hook, and the stop is retried with the remaining time.
		timeoutShortened := reconcile.StopTimeout(r.part, step.Process) < reconcile.StopTimeout(old, step.Process)
		// A checkpoint or hook must not delay the kill of a deposed primary.
		deposed := old.Duty.Standing == state.IsPrimary && r.part.Duty.Standing == state.IsDeposed
		if timeoutShortened || deposed {
			return true
		}
	}

	// In a new term, rejoin may be waiting for a primary that is gone.
	rejoining := step.Init && old.Duty.Standing == state.MustRejoin
	return rejoining && old.Duty.Term != r.part.Duty.Term
}

// stopStillNeeded reports whether the new assignment also requires the stop in progress.
func (r *runtime) stopStillNeeded(before assignment) bool {
	m := r.part.Member
	return r.busy.step.Do == reconcile.DoStop && m != nil && m.Stopping() && before.epoch == m.Epoch
}

// takeHooks resets the results of hooks and replication commands to what the log has for this epoch.
func (r *runtime) takeHooks() {
	r.results = reconcile.HookResults{}
	r.callFailures, r.callRetry = 0, time.Time{}
	r.replicator = reconcile.Replicator{}
	if m := r.part.Member; m != nil && m.Seen.Epoch == m.Epoch {
		r.results, r.replicator = r.results.With(reconcile.ResultsOf(m.Seen)), reconcile.ResumeReplicator(m.Report())
	}
}

// facts returns the input of Diff.
func (r *runtime) facts(now time.Time, fresh reconcile.Fresh) reconcile.Facts {
	f := reconcile.Facts{
		Fresh:        fresh.Caught,
		Lease:        fresh.MayStart(r.part),
		Now:          now,
		Records:      r.records(now),
		GivenUp:      r.givenUp,
		Overtaken:    r.overtaken,
		Orphan:       r.orphan,
		Disowned:     r.disowned,
		Retry:        r.retry,
		Asked:        r.asked,
		StopBegan:    r.stopBegan,
		HasRunDir:    r.hasRunDir,
		Positioned:   r.results.Position != nil,
		Passed:       map[string]bool{},
		ToRestart:    map[string]reconcile.RestartRequest{},
		NeedsRebuild: r.replicator.Report.NeedsRebuild,
		Isolated:     r.replicator.Isolated,
	}

	for name, p := range r.procs {
		if p.state.Started {
			f.Passed[name] = true
		}
		if d, ok := p.restartRequest(now); ok {
			d.Why = r.redactor.Apply(d.Why) // the keeper writes it to disk
			f.ToRestart[name] = d
		}
	}

	if r.prepared != nil && r.part.Template != nil && r.part.Set != nil {
		f.Prepared, f.Moved = r.prepared.epoch, r.prepared.moved
		f.Stale = r.prepared.hash != r.hash || !r.hasReloadedFiles() || r.prepared.hasOldPasswords || !r.hasNewestProbes()
		for _, proc := range r.part.Template.Processes {
			if sentSettings, ok := r.sentSettings[proc.Name]; ok && !reconcile.SameSettings(*sentSettings, r.settings(proc)) {
				f.Outdated = append(f.Outdated, proc.Name)
			}
		}
	}
	return f
}

// settings returns the settings that the keeper should have for a process.
func (r *runtime) settings(proc spec.Process) keeper.Settings {
	s := reconcile.SettingsOf(r.part, proc, r.logMax)
	s.PreStop = r.prepared.preStop[proc.Name]
	return s
}

// hasNewestProbes reports whether the member's probes were rendered from the definition that it follows, and its mayStop
// probe from the newest.
func (r *runtime) hasNewestProbes() bool {
	return !slices.ContainsFunc(r.part.Template.Processes, func(p spec.Process) bool {
		return !r.prepared.probesCurrent(p.Name, r.part.ProbesOf(p))
	})
}

// observed returns the input of Observe.
func (r *runtime) observed(now time.Time) reconcile.Observed {
	s := reconcile.Observed{
		Now: now, GivenUp: r.givenUp, GivenUpWhy: r.givenUpWhy, Failure: r.failure, Failures: r.failures, OptionalFailure: r.optionalFailure,
		Results: r.results, Progress: r.progress.text, ProgressLog: r.progress.log, StartedAt: r.startedAt, StartedOK: r.startedOK, Consent: r.consent,
		Processes: make(map[string]reconcile.ObservedProcess, len(r.procs)), Late: r.late, Replicator: r.replicator,
		Reloading: r.isReloading() || r.undoAwaitsSecretsCheck(),
	}
	s.Records = xslices.Map(r.records(now), r.withheld)
	for name, p := range r.procs {
		s.Processes[name] = p.observed()
	}
	return s
}

// noteLate records the processes that had to be killed, before the keeper drops their records.
func (r *runtime) noteLate(now time.Time) {
	for _, rec := range r.records(now) {
		switch e := rec.LastExit; {
		case e.At.IsZero():
		case e.Late:
			if r.late == nil {
				r.late = map[string]keeper.Status{}
			}
			r.late[rec.Process] = rec
		default:
			delete(r.late, rec.Process)
		}
	}
}

// rendered reports whether this agent has rendered the member's current epoch, or has tried to.
func (r *runtime) rendered() bool { return r.prepared != nil || r.optionalFailure != nil }

// withheld strips the free-form text from a record until the Redactor has the values that the text may contain. It
// lacks them briefly after supd starts, and after each exec of a process with secrets.
func (r *runtime) withheld(s keeper.Status) keeper.Status {
	t := r.part.Template
	if t == nil || (s.Message == "" && s.Notify.Text == "") {
		return s
	}
	secrets := slices.ContainsFunc(t.Processes, render.ProcessHasSecrets)
	if !r.rendered() && (secrets || render.HasEnv(t)) && s.State != keeper.Failed {
		s.Message, s.Notify.Text = "", ""
	}
	// If an exec exited before its secrets were checked, its last text may contain a secret unknown to the Redactor.
	if checked := r.secrets.last.execs[s.Process]; secrets && !checked.Since.Equal(reconcile.ExecOf(s).Since) {
		s.Notify.Text = ""
	}
	return s
}
