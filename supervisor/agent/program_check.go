package agent

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
)

const (
	// programPeriod is how often the agent checks where the servers of built-in Programs keep their data.
	programPeriod = 10 * time.Second
	// programRest lengthens that period to a multiple of the time for reading the member's files, because a layer can be large.
	programRest = 20
	// programTimeout bounds such a check, and programStopTimeout the one that delays a stop.
	programTimeout     = time.Minute
	programStopTimeout = 10 * time.Second
	// maxProgramFailures is the number of consecutive failed checks from which the member's status reports them.
	maxProgramFailures = 3
	// managerTimeout bounds the checks that a database manager can run, so that a hung server does not delay the next one.
	managerTimeout = 5 * time.Second
	// limitsPeriod is how often the agent checks the limits of a database. Each consecutive failure adds another period, up to
	// maxLimitsPeriod, because the server logs each refused login.
	limitsPeriod    = time.Minute
	maxLimitsPeriod = 10 * time.Minute
)

// programCheck is the result of checking a member's built-in Programs.
type programCheck struct {
	epoch    uint64
	periodic bool
	// report is nil if the member's directories could not be read. read is when they were.
	report *state.ProgramReport
	read   time.Time
	// readFor is how long that took.
	readFor time.Duration
	err     error
	// limits is nil unless the check has included the limits of the servers.
	limits *limitsCheck
}

type limitsCheck struct{ err error }

// limitsWatch schedules the check of the limits.
type limitsWatch struct {
	next     time.Time
	failures int
}

// programWatch is the loop's state for those checks.
type programWatch struct {
	last     programCheck
	failures int
	busy     bool
	next     time.Time
	// cycles and ready describe the member when the latest periodic check began.
	cycles map[string]execCycle
	ready  bool
	limits limitsWatch
}

// watchPrograms begins a check every programPeriod, and when a process starts or exits or the member's readiness changes.
func (a *Agent) watchPrograms(ctx context.Context, r *runtime, now time.Time) {
	watch, member := &r.program, r.part.Member
	hasPrograms := r.prepared != nil && len(r.prepared.programs) > 0
	if watch.busy || !hasPrograms || member == nil || len(r.procs) == 0 {
		return
	}
	if member.Desired != state.DesiredRun || r.prepared.epoch != member.Epoch {
		return
	}

	cycles := map[string]execCycle{}
	var running []string
	for name, p := range r.procs {
		cycles[name] = execCycle{pid: p.pid, restarts: p.restarts}
		if p.pid != 0 {
			running = append(running, name)
		}
	}
	isSteady := maps.Equal(cycles, watch.cycles) && member.Ready() == watch.ready
	if isSteady && now.Before(watch.next) {
		return
	}
	limitsAreDue := isSteady && !now.Before(watch.limits.next)

	watch.busy, watch.next = true, now.Add(programPeriod)
	watch.cycles, watch.ready = cycles, member.Ready()
	j := a.job(r, reconcile.Step{}, nil)
	a.steps.Go(func() {
		var limits *limitsCheck
		if limitsAreDue {
			limits = j.checkLimits(ctx, running)
		}
		if isSteady {
			running = j.withoutConfirmed(ctx, running)
		}

		check := j.checkPrograms(ctx, running, programTimeout)
		check.periodic, check.limits = true, limits
		check.err = errors.Join(check.err, j.disk.ReleaseKept(member.Ready()))
		a.inbox.finished(j.key, check)
	})
}

// checkLimits updates the notices of the named processes, which checkPrograms then reads.
func (j job) checkLimits(ctx context.Context, processes []string) *limitsCheck {
	var check limitsCheck
	for _, program := range j.programs {
		if !slices.Contains(processes, program.Process) {
			continue
		}
		if err := program.CheckLimits(ctx, j.keeper, managerTimeout); !errors.Is(err, keeper.ErrNotFound) { // the process may have exited
			check.err = errors.Join(check.err, err)
		}
	}
	return &check
}

// withoutConfirmed leaves out the processes whose database managers confirm the result of the last check.
func (j job) withoutConfirmed(ctx context.Context, processes []string) []string {
	return slices.DeleteFunc(processes, func(name string) bool {
		return slices.ContainsFunc(j.programs, func(p render.Program) bool { return p.Process == name && p.ConfirmData(ctx, managerTimeout) })
	})
}

// checkBeforeStop finds the locations that a server has chosen since the last periodic check.
func (j job) checkBeforeStop(ctx context.Context) {
	hasProgram := slices.ContainsFunc(j.programs, func(p render.Program) bool { return p.Process == j.step.Process })
	if !hasProgram || j.record.PID == 0 {
		return
	}
	check := j.checkPrograms(ctx, []string{j.step.Process}, programStopTimeout)
	check.epoch = j.record.Epoch
	j.inbox.finished(j.key, check)
}

// checkPrograms checks the servers of the named processes, and reads the results of all processes.
func (j job) checkPrograms(ctx context.Context, processes []string, timeout time.Duration) (check programCheck) {
	if j.part.Member != nil {
		check.epoch = j.part.Member.Epoch
	}
	for _, program := range j.programs {
		if !slices.Contains(processes, program.Process) {
			continue
		}
		if err := program.CheckData(ctx, j.keeper, timeout); !errors.Is(err, keeper.ErrNotFound) { // the process may have exited
			check.err = errors.Join(check.err, err)
		}
	}

	check.read = time.Now()
	report, err := j.disk.ProgramReport(j.programs)
	check.readFor = time.Since(check.read)
	if err == nil {
		check.report = &report
	}
	check.err = errors.Join(check.err, err)
	return check
}

// record stores the result of a check, unless a later one has finished first.
func (check programCheck) record(a *Agent, r *runtime, now time.Time) {
	watch := &r.program
	if check.limits != nil {
		check.limits.record(a, r, now)
	}
	if check.periodic {
		watch.busy = false
		if rested := check.read.Add(programRest * check.readFor); rested.After(watch.next) {
			watch.next = rested
		}
	}
	if check.report != nil && !check.read.Before(watch.last.read) {
		watch.last = check
	}

	switch {
	case check.err == nil:
		watch.failures = 0
	case errors.Is(check.err, keeper.ErrDown), errors.Is(check.err, context.Canceled):
	default:
		watch.failures++
		if watch.failures == maxProgramFailures || !check.periodic {
			a.log.Warn("failed to check where the member's server keeps its data",
				"namespace", r.key.Namespace, "member", r.key.Name(), "err", r.redactor.Apply(check.err.Error()))
		}
	}
}

// record schedules the next check of the limits. A failure leaves the member's notices as they are, and affects nothing else.
func (check limitsCheck) record(a *Agent, r *runtime, now time.Time) {
	watch := &r.program.limits
	switch {
	case check.err == nil:
		watch.failures = 0
	case errors.Is(check.err, keeper.ErrDown), errors.Is(check.err, context.Canceled):
	default:
		watch.failures++
		if watch.failures == maxProgramFailures {
			a.log.Warn("failed to check the limits of the member's database",
				"namespace", r.key.Namespace, "member", r.key.Name(), "err", r.redactor.Apply(check.err.Error()))
		}
	}

	period := min(time.Duration(watch.failures+1)*limitsPeriod, maxLimitsPeriod)
	watch.next = now.Add(period - programPeriod/2) // it runs with the first check of the Programs after that time
}

// programReport returns the latest result for an epoch. It is empty while the log would drop the field.
func (r *runtime) programReport(v *state.View, epoch uint64) (report state.ProgramReport) {
	if last := r.program.last; last.report != nil && last.epoch == epoch {
		report = *last.report
	} else if seen := r.part.Member.Seen; seen.Epoch == epoch { // as an earlier agent has reported
		report = seen.Program
	}
	report.Unchecked = r.program.failures >= maxProgramFailures && r.prepared != nil && len(r.prepared.programs) > 0
	if !v.Supports(state.DatabaseNotices) {
		report.Notices = ""
	}

	if report == (state.ProgramReport{}) || !v.Supports(state.ProgramReports) {
		return state.ProgramReport{}
	}
	return report
}
