package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/probe"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Observed is the observed state of one member on this host.
type Observed struct {
	Now     time.Time
	Records []keeper.Status
	// GivenUp is the epoch that was abandoned on this node, and GivenUpWhy the reason.
	GivenUp    uint64
	GivenUpWhy string
	// Failure is set if the start failed and will be retried.
	Failure *failure.Error
	// Failures is the number of consecutive failed steps.
	Failures int
	// OptionalFailure is the failure of a step that a running member can do without.
	OptionalFailure *failure.Error
	// Results are those of the hooks that have run in this epoch.
	Results HookResults
	// Late are the processes that had to be killed at the member's last stop. The next start shows that.
	Late map[string]keeper.Status
	// Progress describes the running part of a long start, and ProgressLog names its log.
	Progress, ProgressLog string
	Processes             map[string]ObservedProcess
	// StartedAt is when the epoch's first process was started, StartedOK when all
	// had passed their startup.
	StartedAt, StartedOK time.Time
	// Consent is the answer of the mayStop probe, or zero if there is none.
	Consent spec.Consent
	// Replicator has the results of the replication commands.
	Replicator Replicator
	// Reloading means that the node has work left for a reload or its undo, or that one of the hooks has failed.
	Reloading bool
}

// ObservedProcess is the observed state of one process, from its probes and the keeper's history.
type ObservedProcess struct {
	probe.State
	Reason     string // why it is not ready, if there is a specific reason
	HasCause   bool   // the Message of that Reason has gained a cause
	ReadySince time.Time
	// Began is its start on the clock of Observed.Now. If it is zero, the keeper's record has that time.
	Began time.Time
	// Crashes are the times of its most recent crashes.
	Crashes []time.Time
	// Lasted means that one exec in this epoch ran for at least CrashWindow.
	Lasted bool
	// Steady means that an earlier agent reported it as steady and nothing has changed since.
	Steady bool
	// Unwritable is a message suffix that names a volume the process cannot write to, and the fix. It is empty if there
	// is none or the check has not finished.
	Unwritable string
	// Refusal is why the process's built-in Program did not start its server at the last attempt, or "".
	Refusal string
}

// How long a member must run without problems to count as steady.
const (
	steadyRun     = time.Second              // without a readiness probe, since its start
	steadyCrashes = state.SteadyAfterCrashes // time ready after a second crash
	CrashWindow   = time.Minute              // crashes older than this do not count
)

// Observe returns what to report for a member. ok is false if there is nothing to report, because the member is stopping
// or a different epoch is running. next is when to call Observe again even if nothing changes, or zero for never.
func Observe(p Part, s Observed) (obs state.Observation, next time.Time, ok bool) {
	m := p.Member
	if m == nil || m.Epoch == 0 || HasHigherEpoch(s.Records, m.Epoch) {
		return obs, next, false
	}
	if s.GivenUp >= m.Epoch && AllGone(s.Records) {
		return ObserveStopped(p, s), next, true
	}
	if at := killConfirmedAt(p, s.Records); !at.IsZero() {
		return observeKilled(m, s, at)
	}
	if m.Desired != state.DesiredRun || s.GivenUp >= m.Epoch {
		return stuck(p, s)
	}

	s.Records = xslices.Filter(s.Records, func(r keeper.Status) bool { return r.Epoch == m.Epoch })
	obs = state.Observation{Epoch: m.Epoch, StartedAt: s.StartedAt, Probes: m.Probes, Fenced: allFenced(m, s.Records)}
	s.Results.addTo(&obs)
	if p.Template == nil {
		obs.Phase, obs.Reason = spec.MemberFailed, spec.ReasonRevisionUnknown
		obs.Message = fmt.Sprintf("revision %s is missing from the cluster state", m.Revision)
		if allRun(s.Records) { // adopted after a recovery: without probes, only the keeper's state is known
			obs.Phase = spec.MemberRunning
			obs.Started = true
			obs.Ready = true
			obs.Steady = true
		}
		return obs, next, true
	}

	if s.Consent.Answer != "" {
		obs.MayStop = &s.Consent
	}
	next = tally(p.Template, s, &obs)
	keepLate(m, s, &obs)
	phase(p.Template, s, &obs)
	obs.Crashing = obs.Crashing && !obs.Steady
	obs.ExitedEarly = diedYoung(m, s, obs)
	if s.Reloading {
		obs.Steady = false
	} else if m.Trying {
		tryProbes(p, s, &obs)
	}

	observeReplication(p.Duty, s, &obs)
	if obs.Ready && p.StorageFault != "" { // the member may still serve, but no other member may stop because of that
		obs.Steady = false
		obs.Reason, obs.Message = spec.ReasonDiskError, failure.OneLine(p.StorageFault)
	}
	if m.Held && obs.Phase == spec.MemberStarting {
		obs.Reason = spec.ReasonHeld
		obs.Message = "the whole set was down, so this member waits until every member has reported its data position"
	}
	return obs, next, true
}

// keepLate shows the kill at the last stop as a process's last exit, until it has a newer one.
func keepLate(m *state.Member, s Observed, obs *state.Observation) {
	for i := range obs.Processes {
		ps := &obs.Processes[i]
		if ps.LastExit != nil {
			continue
		}
		if was, late := s.Late[ps.Name]; late {
			ps.LastExit = exitOf(was.LastExit)
			continue
		}
		for _, was := range m.Seen.Processes { // as reported by an earlier agent
			if m.Seen.Epoch == m.Epoch && was.Name == ps.Name {
				ps.LastExit = was.LastExit
			}
		}
	}
}

// tryProbes keeps a member whose probes or files were changed while it runs from being steady until all probes have passed.
func tryProbes(p Part, s Observed, obs *state.Observation) {
	reason, format := spec.ReasonProbesUntried, "the updated probes of process %s have not passed yet%s"
	if p.Member.Reload != nil {
		reason, format = spec.ReasonReloading, "the probes of process %s have not passed since the reload%s"
	}

	for _, proc := range p.Template.Processes {
		observed := s.Processes[proc.Name]
		if !observed.Untried {
			continue
		}
		obs.Steady = false
		if obs.Ready && obs.Reason == "" {
			obs.Reason, obs.HasCause = reason, observed.WhyUntried != ""
			obs.Message = failure.OneLine(fmt.Sprintf(format, proc.Name, failure.Because(observed.WhyUntried)))
		}
		return
	}
}

// diedYoung reports whether a process was restarted repeatedly and never ran for CrashWindow. Readiness does
// not show that: a leftover of an earlier revision may briefly pass the probe of a program that cannot run at all.
func diedYoung(m *state.Member, s Observed, obs state.Observation) bool {
	if obs.Steady {
		return false
	}
	if m.Seen.Epoch == m.Epoch && m.Seen.ExitedEarly {
		return true
	}
	return slices.ContainsFunc(obs.Processes, func(ps spec.ProcessStatus) bool {
		return ps.Restarts > 1 && !s.Processes[ps.Name].Lasted
	})
}

// tally fills in the process statuses and the member fields derived from them.
func tally(t *spec.Template, s Observed, obs *state.Observation) (next time.Time) {
	obs.Started = true
	obs.Ready = true
	obs.Steady = true

	for _, proc := range t.Processes {
		ps := spec.ProcessStatus{Name: proc.Name, State: spec.ProcessWaiting}
		r, have := RecordOf(s.Records, proc.Name)
		observed := s.Processes[proc.Name]
		if have {
			ps = processStatus(proc.Name, r, observed)
		}
		if isShuttingDown(t, r) {
			ps.Ready = false
		}
		obs.Processes = append(obs.Processes, ps)
		obs.Restarts += ps.Restarts
		if ps.State == spec.ProcessRunning && observed.Role != "" {
			obs.Role = observed.Role
		}

		obs.Started = obs.Started && ps.Started
		obs.Ready = obs.Ready && ps.Ready
		obs.OnTrial = obs.OnTrial || observed.OnTrial
		obs.Crashing = obs.Crashing || recentCrashes(r, observed) > 1
		at := steadyAt(proc, r, observed)
		if !ps.Ready || awaitsLiveness(ps, observed) {
			obs.Steady = false
		} else if !observed.Steady && s.Now.Before(at) {
			obs.Steady = false
			if next.IsZero() || at.After(next) {
				next = at
			}
		}
	}

	if !s.StartedOK.IsZero() {
		obs.Started, obs.StartedOK = true, s.StartedOK
	} else if obs.Started {
		obs.StartedOK = s.Now
	}
	return next
}

// isShuttingDown reports whether a converted unit has sent STOPPING=1. It has no readiness probe that would notice its shutdown.
func isShuttingDown(t *spec.Template, r keeper.Status) bool {
	return t.SystemdDefaults && r.Notify.Stopping
}

// awaitsLiveness reports whether supd has killed a process, and its probes have not passed since. A wrong liveness probe would
// otherwise leave the member healthy between the kills.
func awaitsLiveness(ps spec.ProcessStatus, observed ObservedProcess) bool {
	wasKilled := ps.LastExit != nil && ps.LastExit.Message != ""
	return wasKilled && observed.Untried && !observed.Steady
}

// steadyAt is when a process that is ready now may be called steady.
func steadyAt(proc spec.Process, r keeper.Status, observed ObservedProcess) time.Time {
	at, began := observed.ReadySince, cmp.Or(observed.Began, r.StartedAt)
	if proc.Readiness == nil {
		at = spec.Later(at, began.Add(steadyRun))
	}
	recent := recentCrashes(r, observed)
	if recent > 0 {
		at = spec.Later(at, observed.ReadySince.Add(r.Backoff))
		at = spec.Later(at, began.Add(steadyRun)) // the first restart has no back-off before it
	}
	if recent > 1 {
		at = spec.Later(at, observed.ReadySince.Add(steadyCrashes))
	}
	return at
}

// recentCrashes counts the crashes within CrashWindow before the process's current start, up to two.
func recentCrashes(r keeper.Status, observed ObservedProcess) (n int) {
	for _, c := range observed.Crashes {
		if r.StartedAt.Sub(c) < CrashWindow {
			n++
		}
	}
	return n
}

// phase sets the phase, and the reason if the member is unhealthy.
func phase(t *spec.Template, s Observed, obs *state.Observation) {
	// A process that refuses to start, or will not be restarted, is the most specific cause.
	for _, proc := range t.Processes {
		r, ok := RecordOf(s.Records, proc.Name)
		if observed := s.Processes[proc.Name]; ok && observed.Refusal != "" && !observed.Started && !r.Fenced {
			obs.Phase = spec.MemberFailed
			obs.Reason = spec.ReasonDataNotInVolume
			obs.Message = failure.OneLine("process " + proc.Name + ": " + observed.Refusal)
			return
		}
		if ok && r.State == keeper.Failed {
			obs.Phase, obs.Reason = spec.MemberFailed, spec.ReasonExitedForGood
			obs.Message = fmt.Sprintf("process %s %s and will not be restarted%s", proc.Name, describeExit(r.LastExit), s.Processes[proc.Name].Unwritable)
			if r.LastExit.At.IsZero() {
				obs.Reason, obs.Message = spec.ReasonCannotStart, failure.OneLine("process "+proc.Name+": "+r.Message)
				if s.unstoppable() {
					obs.Reason, obs.Message = s.Failure.Reason, failure.OneLine(s.Failure.Message+". Details: "+r.Message)
				}
			}
			return
		}
	}

	// Next comes a failure of the agent's own steps.
	switch {
	case s.Failure != nil && s.Failure.Reason == spec.ReasonKeeperDown && len(s.Records) > 0:
		// The processes keep running without the keeper.
	case s.Failure != nil && slices.Contains([]string{spec.ReasonArtifactDownloading, spec.ReasonUnitStopped, spec.ReasonUnitPending}, s.Failure.Reason):
		obs.Phase = spec.MemberStarting
		obs.Reason = s.Failure.Reason
		obs.Message = s.Failure.Message
		return
	case s.Failure != nil:
		obs.Phase = spec.MemberFailed
		obs.Reason = s.Failure.Reason
		obs.Message = s.Failure.Message
		obs.Log = s.Failure.Log
		obs.AwaitsRestore = s.Failure.AwaitsRestore
		obs.MissingUser = s.Failure.MissingUser
		obs.MissingGroup = s.Failure.MissingGroup
		return
	}

	if !obs.Started {
		obs.Phase = spec.MemberStarting
		unready(t, s, obs)
		return
	}
	obs.Phase = spec.MemberRunning
	if !obs.Ready {
		unready(t, s, obs)
		return
	}
	for _, proc := range t.Processes { // the valid probes pass, but report an invalid one
		if observed := s.Processes[proc.Name]; observed.Reason == spec.ReasonProbeInvalid {
			obs.Reason, obs.Message = observed.Reason, failure.OneLine(fmt.Sprintf("process %s: %s", proc.Name, observed.Message))
			return
		}
	}
}

// unready records in obs why a member is not ready.
func unready(t *spec.Template, s Observed, obs *state.Observation) {
	switch i := slices.IndexFunc(obs.Processes, func(ps spec.ProcessStatus) bool { return !ps.Ready }); {
	case s.Progress != "" && len(s.Records) == 0:
		obs.Reason = spec.ReasonInit
		obs.Message = s.Progress
		obs.Log = s.ProgressLog
	case s.OptionalFailure != nil:
		obs.Reason = s.OptionalFailure.Reason
		obs.Message = s.OptionalFailure.Message
		obs.Log = s.OptionalFailure.Log
	case i >= 0:
		reason, message, hasCause := unreadyProcess(t, obs.Processes[i], s)
		obs.Reason = reason
		obs.Message = failure.OneLine(message)
		obs.HasCause = hasCause
	default:
		obs.Reason, obs.Message = spec.ReasonStarting, "the member is starting"
	}
}

func unreadyProcess(t *spec.Template, ps spec.ProcessStatus, s Observed) (reason, message string, hasCause bool) {
	observed := s.Processes[ps.Name]
	switch r, _ := RecordOf(s.Records, ps.Name); {
	case r.Fenced:
		return spec.ReasonLeaseEnded, fmt.Sprintf("stopping process %s because the node's lease was not renewed in time", ps.Name), false
	case r.Unreachable != "" && r.State == keeper.Running: // probes fail for the same cause
		return spec.ReasonAddressUnreachable, r.Unreachable, true
	case r.AwaitsUnit != "":
		message = fmt.Sprintf("process %s %s, and restarts only with its unit. If the unit has failed, run on its node: systemctl start %s",
			ps.Name, describeExit(r.LastExit), spec.ShellWord(r.AwaitsUnit))
		return cmp.Or(exitReason(r.LastExit), spec.ReasonUnitFailed), message + failure.Details(observed.Unwritable, r.Message), r.Message != ""
	case observed.Reason != "":
		return observed.Reason, fmt.Sprintf("process %s: %s", ps.Name, observed.Message), observed.HasCause
	case r.State == keeper.Backoff:
		message = fmt.Sprintf("process %s %s and will be restarted%s", ps.Name, describeExit(r.LastExit), failure.Details(observed.Unwritable, r.Message))
		return cmp.Or(exitReason(r.LastExit), spec.ReasonCrashLoop), message, r.Message != ""
	case r.State != keeper.Running:
		return spec.ReasonStarting, fmt.Sprintf("process %s is not running yet", ps.Name), false
	case isShuttingDown(t, r):
		return spec.ReasonNotReady, fmt.Sprintf("process %s has announced that it is shutting down", ps.Name), true
	case !ps.Started:
		reason, message = spec.ReasonStartupPending, fmt.Sprintf("the startup probe of process %s has not passed yet", ps.Name)
	default:
		reason, message = spec.ReasonNotReady, fmt.Sprintf("the readiness probe of process %s is not passing", ps.Name)
	}
	return reason, message + failure.Details(observed.Unwritable, observed.Message), observed.Message != ""
}

func describeExit(e keeper.Exit) string {
	switch {
	case e.At.IsZero():
		return "did not start"
	case e.OOMKilled:
		return "was killed by the OOM killer"
	case e.Unknown:
		return "exited with an unknown status"
	case e.Signal != "":
		return "was killed by signal " + strings.TrimPrefix(e.Signal, "signal ")
	}
	return fmt.Sprintf("exited with status %d", e.Code)
}

func exitOf(e keeper.Exit) *spec.Exit {
	return &spec.Exit{
		Code:    e.Code,
		Signal:  e.Signal,
		Reason:  exitReason(e),
		Message: failure.OneLine(cmp.Or(e.Why, lateMessage(e))),
		At:      e.At.UTC().Round(0),
	}
}

func lateMessage(e keeper.Exit) string {
	if e.Late {
		return "the stop timeout expired"
	}
	return ""
}

func exitReason(e keeper.Exit) string {
	if e.OOMKilled {
		return spec.OOMKilled
	}
	return ""
}

func processStatus(name string, r keeper.Status, observed ObservedProcess) spec.ProcessStatus {
	ps := spec.ProcessStatus{
		Name: name, PID: r.PID, State: processState(r), Restarts: r.Restarts,
		Started: observed.Started, Ready: observed.Ready && r.Unreachable == "",
		Message: failure.OneLine(cmp.Or(observed.Message, r.Message, r.Notify.Text)),
	}
	if !r.StartedAt.IsZero() {
		at := r.StartedAt.UTC().Round(0)
		ps.StartedAt = &at
	}
	if !r.LastExit.At.IsZero() {
		ps.LastExit = exitOf(r.LastExit)
	}
	if ps.State != spec.ProcessRunning {
		ps.PID = 0
		ps.Started = false
		ps.Ready = false
	}
	return ps
}

func processState(r keeper.Status) string {
	switch r.State {
	case keeper.Running:
		return spec.ProcessRunning
	case keeper.Stopping:
		if r.PID != 0 {
			return spec.ProcessRunning
		}
		return spec.ProcessExited
	case keeper.Backoff:
		return spec.ProcessBackoff
	case keeper.Starting:
		return spec.ProcessWaiting
	case keeper.Stopped, keeper.Failed:
		return spec.ProcessExited
	}
	return spec.ProcessUnknown
}

// stopTime describes the stop timeout of a process.
func stopTime(p Part, process string) string {
	own := StopTimeout(p, process)
	if p.Template == nil || len(p.Template.Processes) < 2 {
		return own.String()
	}
	whole := own
	for _, o := range p.Template.Processes {
		whole = max(whole, StopTimeout(p, o.Name))
	}
	return fmt.Sprintf("its share of the member's %s stop timeout", whole)
}

// ObserveStopped returns the observation of an abandoned epoch.
func ObserveStopped(p Part, s Observed) state.Observation {
	obs := state.Observation{Epoch: p.Member.Epoch, Phase: spec.MemberStopped, StartedAt: s.StartedAt, Hooks: slices.Clone(s.Results.Statuses)}
	for _, ps := range p.Member.Seen.Processes {
		if p.Member.Seen.Epoch != p.Member.Epoch {
			break
		}
		obs.Restarts += ps.Restarts
		ps.PID = 0
		ps.State = spec.ProcessExited
		ps.Started = false
		ps.Ready = false
		ps.Message = ""
		if r, ok := RecordOf(s.Records, ps.Name); ok && !r.LastExit.At.IsZero() {
			ps.LastExit = exitOf(r.LastExit)
		}
		if was, late := s.Late[ps.Name]; late && was.Epoch == p.Member.Epoch {
			ps.LastExit = exitOf(was.LastExit)
			obs.Reason = spec.ReasonStopTimeout
			obs.Message = fmt.Sprintf("process %s did not stop within %s and was killed. It may have lost unsaved data, or need crash recovery when it next starts",
				ps.Name, stopTime(p, ps.Name))
		}
		obs.Processes = append(obs.Processes, ps)
	}

	switch s.GivenUpWhy {
	case spec.ReasonHostRebooted:
		obs.Reason, obs.Message = spec.ReasonHostRebooted, "the member stopped when its host or the keeper went down"
	case spec.ReasonUnitStopped:
		obs.Reason, obs.Message = spec.ReasonUnitStopped, "the member stopped with its systemd unit"
	case spec.ReasonKeeperLost:
		obs.Reason, obs.Message = spec.ReasonKeeperLost, "the keeper no longer has a record of the member"
	case spec.ReasonLeaseEnded:
		obs.Reason, obs.Message = spec.ReasonLeaseEnded, "the member was stopped because its node's lease was not renewed in time"
	case spec.ReasonDataMoved:
		obs.Reason = spec.ReasonDataMoved
		obs.Message = "the member was stopped because the node's data directory was moved and the member still used the old path"
	case OldEpoch:
		obs.Reason, obs.Message = OldEpoch, "the member's volume was last used with a higher epoch, from a part of the Raft log that was lost"
	case spec.ReasonDeposed:
		obs.Reason, obs.Message = spec.ReasonDeposed, "the member was killed because it is no longer the primary"
	case spec.ReasonIsolated:
		obs.Reason, obs.Message = spec.ReasonIsolated, "the primary was killed because it could reach neither the leader nor a replica"
	case spec.ReasonRecordDamaged:
		obs.Reason, obs.Message = spec.ReasonRecordDamaged, "the keeper's record of the member is unreadable"
	}

	// A primary that neither answered nor shut down has failed, and may have saved less than its replicas have.
	final := s.Replicator.final
	hasFailed := !final.Status.HasPosition && obs.Reason != ""
	if final.Epoch == obs.Epoch && !hasFailed {
		obs.Replication = state.ReplicationReport{Status: final.Status, HasStatus: true}
	}

	// An election must know whether a stopped member could follow its winner.
	obs.Replication.Checks.Version = p.Member.Seen.Replication.Checks.Version
	return obs
}

func allRun(records []keeper.Status) bool {
	return len(records) > 0 && !slices.ContainsFunc(records, func(r keeper.Status) bool { return r.State != keeper.Running })
}

// AllGone reports whether all the processes have exited.
func AllGone(records []keeper.Status) bool {
	return !slices.ContainsFunc(records, func(r keeper.Status) bool { return !r.Gone() })
}
