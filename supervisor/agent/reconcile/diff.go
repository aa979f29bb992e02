package reconcile

import (
	"fmt"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// Action is what a Step does.
type Action string

// The actions.
const (
	DoStop         Action = "stop"     // ask the keeper to stop one process
	DoGiveUp       Action = "give-up"  // make the keeper refuse the epoch permanently
	DoForget       Action = "forget"   // drop the keeper's record of a process that is gone
	DoPrepare      Action = "prepare"  // volumes, directories, files, init steps
	DoHeldHooks    Action = "position" // run the hooks of a start that is held
	DoAdopt        Action = "adopt"    // recover how a running member was prepared, without changing it
	DoRefresh      Action = "refresh"  // render again, because the input has changed
	DoStart        Action = "start"    // start one process
	DoRestart      Action = "restart"  // restart a process in place after a probe failure
	DoResume       Action = "resume"   // restart a process that exited while the keeper was down
	DoUpdate       Action = "update"   // send new stop and restart settings
	DoReportOrphan Action = "tell"     // report a member running with an epoch from a lost part of the log
	DoClean        Action = "clean"    // remove what is left of a member that is gone
)

// KeeperTimeout bounds one call to the keeper.
const KeeperTimeout = 15 * time.Second

// MaxConcurrentSteps is the maximum number of concurrent starts, and also of concurrent stops.
const MaxConcurrentSteps = 16

// Step is one thing to do for one member.
type Step struct {
	Do      Action
	Process string
	Epoch   uint64
	// Init means that this Prepare also runs the init steps.
	Init bool
	Why  string
	// Stop is the stop timeout of this Restart; 0: the process's own.
	Stop time.Duration
}

func (s Step) String() string {
	out := string(s.Do)
	if s.Process != "" {
		out += " " + s.Process
	}
	if s.Epoch != 0 {
		out += fmt.Sprintf(" epoch %d", s.Epoch)
	}
	if s.Init {
		out += " with init"
	}
	if s.Why != "" {
		out += " (" + s.Why + ")"
	}
	return out
}

// Optional reports whether a running member can do without the step.
func (s Step) Optional() bool {
	switch s.Do {
	case DoAdopt, DoRefresh, DoUpdate, DoRestart, DoResume, DoForget, DoReportOrphan, DoClean:
		return true
	case DoStop, DoGiveUp, DoPrepare, DoHeldHooks, DoStart:
	}
	return false
}

// Facts are the state of one member on this host.
type Facts struct {
	// Fresh means that the View has caught up with the leader since this agent started, and that the keeper's table is
	// known. Nothing is done before that, because an old View may hold a desired state that was changed long ago.
	Fresh bool
	// Lease means that members may be started: the lease is valid, and the View has reached the leader's latest index.
	Lease bool
	Now   time.Time
	// Records are the keeper's records of this member.
	Records []keeper.Status
	// GivenUp is the highest epoch that was abandoned in this run of the agent.
	GivenUp uint64
	// Overtaken is a higher epoch that has claimed one of the member's directories and so blocks its start; 0: none is
	// known.
	Overtaken uint64
	// Orphan is the reported epoch from a lost part of the log. Disowned is one that the log did not adopt.
	Orphan, Disowned uint64
	// Prepared is the epoch whose preparation is complete; 0: none.
	Prepared uint64
	// Positioned: the position of this epoch is known.
	Positioned bool
	// Stale: the View has changed in a way that needs a new rendering.
	Stale bool
	// Moved: the member's directories are no longer at the paths that its processes were given.
	Moved bool
	// Retry is the earliest time for the next attempt after a failure.
	Retry time.Time
	// Passed are the processes whose current exec has completed startup.
	Passed map[string]bool
	// ToRestart are the processes that must be restarted because of a probe.
	ToRestart map[string]RestartRequest
	// Outdated are the processes whose settings must be sent to the keeper again.
	Outdated []string
	// Asked holds the time at which the keeper was asked to stop each process.
	Asked map[string]time.Time
	// StopBegan is when the first of the current stops began.
	StopBegan time.Time
	// HasRunDir means that the member has a run directory.
	HasRunDir bool
	// NeedsRebuild and Isolated come from the member's Replicator.
	NeedsRebuild, Isolated bool
}

// RestartRequest is why a probe requires a restart, with the probe's stop timeout, or 0 if it has none.
type RestartRequest struct {
	Why  string
	Stop time.Duration
}

// StopRetryDelay is how long to wait before repeating a stop that shows no effect.
const StopRetryDelay = 5 * time.Second

// Diff returns the next steps for a member, in order. It returns none if the member is as it should be, or has to wait.
func Diff(p Part, f Facts) []Step {
	if !f.Fresh {
		return nil
	}

	// A process from a lost part of the log keeps running until the log has adopted or rejected it.
	m := p.Member
	if epoch := Orphan(p.Cluster, m, f.Records, f.Disowned); epoch != 0 {
		if f.Orphan == epoch || retryLater(f) {
			return nil
		}
		return []Step{{Do: DoReportOrphan, Epoch: epoch}}
	}

	if m == nil {
		if len(f.Records) == 0 && f.HasRunDir {
			return []Step{{Do: DoClean}}
		}
		return end(p, f, f.Records, "not assigned to this node")
	}

	// Processes of another epoch are dealt with before the member's own.
	if m.Epoch == 0 {
		// The member was never started, so any process is left over from an earlier member with the same name.
		return end(p, f, f.Records, "left over from an earlier member with this name")
	}
	if strays := xslices.Filter(f.Records, func(s keeper.Status) bool { return s.Epoch < m.Epoch }); len(strays) > 0 {
		return end(p, f, strays, "epoch is lower than the member's")
	}
	if lost := fromLostLog(p, f.Records); len(lost) > 0 {
		return end(p, f, lost, "epoch is from a lost part of the Raft log")
	}
	if HasHigherEpoch(f.Records, m.Epoch) {
		return nil // the View is older than the processes, so stop nothing
	}

	switch m.Desired {
	case state.DesiredStop, state.DesiredGone:
		return stop(p, f)
	case state.DesiredRun:
		return run(p, f)
	case state.DesiredReserved:
		return nil
	}
	return nil
}

// Settled reports whether only optional steps remain for the member. An earlier failure is then obsolete, for example
// because the keeper has adopted a process that it did not recognize before.
func Settled(p Part, f Facts) bool {
	f.Retry, f.Lease = time.Time{}, true
	return f.Fresh && !slices.ContainsFunc(Diff(p, f), func(s Step) bool { return !s.Optional() })
}

// stop returns the steps for a member whose stop was requested.
func stop(p Part, f Facts) []Step {
	m := p.Member
	if m.Epoch == 0 || m.Down() || len(f.Records) > 0 {
		return end(p, f, f.Records, string(m.Why))
	}
	if f.GivenUp >= m.Epoch || retryLater(f) {
		return nil
	}
	return []Step{{Do: DoGiveUp, Epoch: m.Epoch, Why: string(m.Why)}}
}

// end stops processes in reverse order, each at its scheduled time. Once all have exited, it abandons their epoch and
// drops their records.
func end(p Part, f Facts, records []keeper.Status, why string) []Step {
	if len(records) == 0 || retryLater(f) {
		return nil
	}

	// The next process is stopped when the earlier ones have exited, or when its turn has come.
	top, waits := uint64(0), false
	order := InStopOrder(p.Template, records)
	turns, _ := StopTurns(p, order)
	for i, s := range order {
		top = max(top, s.Epoch)
		switch {
		case s.Gone() && s.PID == 0: // a process with a damaged record may still be running
			continue
		case f.waitsFor(s) && slices.Contains(f.Outdated, s.Process):
			return []Step{{Do: DoUpdate, Process: s.Process, Epoch: s.Epoch}} // its stop timeout may be shorter now
		case f.waitsFor(s):
			waits = true
			continue
		case waits && f.Now.Before(f.StopBegan.Add(turns[i])):
			return nil
		}
		return []Step{{Do: DoStop, Process: s.Process, Epoch: s.Epoch, Why: why}}
	}
	if waits {
		return nil
	}

	// The keeper must refuse the epoch before its records are dropped, so that a late start cannot revive it.
	var steps []Step
	if f.GivenUp < top {
		steps = append(steps, Step{Do: DoGiveUp, Epoch: top, Why: why})
	}
	for _, s := range records {
		steps = append(steps, Step{Do: DoForget, Process: s.Process, Epoch: s.Epoch})
	}
	return steps
}

// waitsFor reports whether s is being stopped. The Stopping state is not enough, because a probe restart also causes it.
func (f Facts) waitsFor(s keeper.Status) bool {
	asked, ok := f.Asked[s.Process]
	return ok && (s.State == keeper.Stopping || f.Now.Before(asked.Add(StopRetryDelay)))
}

// run brings a member up, or keeps it up.
func run(p Part, f Facts) []Step {
	m := p.Member
	if p.Template == nil {
		return nil // Observe reports the missing revision
	}

	abandoned := f.GivenUp >= m.Epoch
	stoppedInLog := m.Seen.Epoch == m.Epoch && m.Seen.Phase == spec.MemberStopped
	if (abandoned || stoppedInLog) && len(f.Records) == 0 {
		return nil // the epoch is over, and the planner assigns a new one
	}
	if stoppedInLog {
		// The cluster declared it stopped while this node was unreachable, so it may be running elsewhere by now.
		return end(p, f, f.Records, "declared stopped by the cluster: "+m.Seen.Reason)
	}

	if why := WhyLost(p, f); why != "" {
		if len(f.Records) > 0 {
			return end(p, f, f.Records, why)
		}
		if retryLater(f) {
			return nil
		}
		return []Step{{Do: DoGiveUp, Epoch: m.Epoch, Why: why}}
	}

	if s := maintain(p, f); len(s) > 0 {
		return s
	}
	return bringUp(p, f)
}

// maintain returns the steps for processes that exist already: restarts, new settings, new files.
func maintain(p Part, f Facts) []Step {
	var steps []Step
	for _, proc := range p.Template.Processes {
		if request, due := f.ToRestart[proc.Name]; due {
			if s, ok := RecordOf(f.Records, proc.Name); ok && s.State == keeper.Running {
				steps = append(steps, Step{Do: DoRestart, Process: proc.Name, Epoch: s.Epoch, Why: request.Why, Stop: request.Stop})
			}
		}
	}

	if retryLater(f) {
		return steps
	}
	for _, s := range f.Records {
		if s.Held && f.Lease {
			steps = append(steps, Step{Do: DoResume, Process: s.Process, Epoch: s.Epoch})
		}
	}

	if f.Prepared == p.Member.Epoch {
		for _, name := range f.Outdated {
			if _, ok := RecordOf(f.Records, name); ok {
				steps = append(steps, Step{Do: DoUpdate, Process: name})
			}
		}
		aboutToStop := p.Set != nil && p.Set.Deleting && p.Set.Spec.PodManagementPolicy == spec.Parallel && p.Cluster.Frozen == nil
		if f.Stale && !aboutToStop {
			steps = append(steps, Step{Do: DoRefresh, Epoch: p.Member.Epoch})
		}
	} else if len(f.Records) > 0 {
		steps = append(steps, Step{Do: DoAdopt, Epoch: p.Member.Epoch})
	}
	return steps
}

// bringUp starts the next process in order.
func bringUp(p Part, f Facts) []Step {
	if reason, _ := whyNotStarted(p.Duty, f.NeedsRebuild); reason != "" && len(f.Records) == 0 {
		return nil
	}

	if p.Member.Held {
		if f.Positioned || !f.Lease || retryLater(f) || len(f.Records) > 0 {
			return nil
		}
		return []Step{{Do: DoHeldHooks, Epoch: p.Member.Epoch}}
	}

	// Each process starts only after the previous one has completed its startup.
	for _, proc := range p.Template.Processes {
		if s, exists := RecordOf(f.Records, proc.Name); exists {
			if s.State == keeper.Failed || !f.Passed[proc.Name] {
				return nil
			}
			continue
		}

		switch {
		case !f.Lease, retryLater(f):
			return nil
		case f.Prepared != p.Member.Epoch:
			return []Step{{Do: DoPrepare, Epoch: p.Member.Epoch, Init: len(f.Records) == 0}}
		}
		return []Step{{Do: DoStart, Process: proc.Name, Epoch: p.Member.Epoch}}
	}
	return nil
}

// Reasons why an epoch ended without a stop request. The planner starts the member again with a new epoch.
const (
	OldEpoch = string(volumes.ErrOldEpoch)
)

// WhyLost returns why the current epoch ended unexpectedly, or "". The keeper restarts a process that exits. So if it
// lists a process as Stopped, or no longer lists one that was running, the host went down, the keeper lost its records,
// or the process was fenced. The epoch of a primary also ends with its role.
func WhyLost(p Part, f Facts) string {
	m := p.Member
	if why := whyKilled(p, f); why != "" {
		return why
	}
	if f.Moved && len(f.Records) > 0 {
		return spec.ReasonDataMoved
	}

	for _, s := range f.Records {
		switch {
		case s.State == keeper.Stopped && s.Fenced:
			return spec.ReasonLeaseEnded
		case s.State == keeper.Stopped:
			return spec.ReasonHostRebooted
		case s.State == keeper.Failed && s.LastExit.At.IsZero() && s.PID == 0:
			return spec.ReasonRecordDamaged // it did not fail by an exit code
		}
	}

	// A volume was claimed with an epoch from a lost part of the log. The log's next epoch is higher than that one.
	if f.Overtaken >= m.Epoch && p.Cluster != nil && f.Overtaken <= p.Cluster.Epoch {
		return OldEpoch
	}

	// The log shows a process of this epoch as running, but this agent did not start it and the keeper has no record of it.
	if m.Seen.Epoch != m.Epoch || f.Prepared == m.Epoch {
		return ""
	}
	for _, ps := range m.Seen.Processes {
		if _, ok := RecordOf(f.Records, ps.Name); !ok && ps.PID != 0 {
			return spec.ReasonKeeperLost
		}
	}
	return ""
}

// InStopOrder sorts records for a stop: first those that the template does not name, newest first, then the template's
// processes in reverse. Without a template, it uses the positions that they had when they started.
func InStopOrder(t *spec.Template, records []keeper.Status) []keeper.Status {
	place := func(s keeper.Status) int {
		if t == nil {
			return s.Place
		}
		return 1 + slices.IndexFunc(t.Processes, func(p spec.Process) bool { return p.Name == s.Process })
	}

	out := slices.Clone(records)
	slices.SortStableFunc(out, func(a, b keeper.Status) int {
		pa, pb := place(a), place(b)
		switch {
		case pa == 0 && pb == 0:
			return b.StartedAt.Compare(a.StartedAt)
		case pa == 0:
			return -1
		case pb == 0:
			return 1
		}
		return pb - pa
	})
	return out
}

func retryLater(f Facts) bool { return f.Now.Before(f.Retry) }

// RecordOf finds the record of a process.
func RecordOf(records []keeper.Status, process string) (keeper.Status, bool) {
	return xslices.Find(records, func(s keeper.Status) bool { return s.Process == process })
}

// fromLostLog returns the records whose epoch is above the member's but not above the cluster's counter. In a View that
// is merely old, the counter is lower. It jumps ahead when a cluster is recovered from an incomplete log.
func fromLostLog(p Part, records []keeper.Status) []keeper.Status {
	return xslices.Filter(records, func(s keeper.Status) bool {
		return p.Cluster != nil && s.Epoch > p.Member.Epoch && s.Epoch <= p.Cluster.Epoch
	})
}

// HasHigherEpoch reports whether a record has a higher epoch than the given one.
func HasHigherEpoch(records []keeper.Status, epoch uint64) bool {
	return slices.ContainsFunc(records, func(s keeper.Status) bool { return s.Epoch > epoch })
}
