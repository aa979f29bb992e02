package failoversim

import (
	"fmt"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/core/ideal"
	"supd/supervisor/keeper"
	"supd/supervisor/keeper/network"
	"supd/supervisor/spec"
)

const mainProcess = "main"

// host is a node with its agent and its keeper.
type host struct {
	name, ip string
	// off means that nothing runs. With supdDown only the database runs. With cut, nothing reaches the host.
	off, supdDown, cut bool
	heard              time.Time
	shutdownAt         time.Time // zero unless a clean shutdown is in progress
	view               int       // index of the agent's View
	slots              []slot    // by ordinal
	// rules are the keeper's. rulesLag means that the agent does not update them.
	rules     network.Forwarding
	rulesLag  bool
	rulesView *state.View // the View that the rules were planned from
	// firewalled means that the host's database can neither accept nor open a connection. Those that are open still work.
	firewalled bool
	// These describe the disk of the volumes. A process cannot exit while it is frozen.
	frozen, full, low bool
	// lacksRoomForCopy means that a copy of the primary would not leave the disk's reserve.
	lacksRoomForCopy bool
	databaseVersion  [2]int
}

// slot is what a host has for one member.
type slot struct {
	record  *keeper.Status
	db      *database // nil unless the process runs
	givenUp uint64
	// final is in the agent's saved state. unreplicated are the writes that no replica had acknowledged at that time.
	final        reconcile.FinalStatus
	unreplicated []int

	epoch, prepared uint64
	disk            *disk
	startedAt       time.Time
	replicator      reconcile.Replicator
	seen            state.Observation
}

func (h *host) connected() bool { return !h.off && !h.supdDown && !h.cut }

// database returns the one that listens on the host's address, or nil.
func (h *host) database() *database {
	for i := range h.slots {
		if h.slots[i].db != nil {
			return h.slots[i].db
		}
	}
	return nil
}

// crash makes the keeper restart the host's process in place, with the settings that it had.
func (w *world) crash(h *host) {
	for i := range h.slots {
		if s := &h.slots[i]; s.db != nil {
			w.restartInPlace(s.db)
			s.record.PID++
		}
	}
}

func (w *world) stopProcess(s *slot) {
	if s.db != nil {
		w.loseMemory(s.db)
		s.db, s.record.State, s.record.PID = nil, keeper.Stopped, 0
	}
}

func (w *world) powerOff(h *host) {
	for i := range h.slots {
		w.stopProcess(&h.slots[i])
	}
	h.off, h.rules, h.rulesView = true, network.Forwarding{}, nil
	h.shutdownAt = time.Time{}
	h.forget()
}

// forget drops what the agent has in memory.
func (h *host) forget() {
	for i := range h.slots {
		h.slots[i].epoch, h.slots[i].prepared, h.slots[i].seen = 0, 0, state.Observation{}
	}
}

// act lets the agent read the log up to an index, and take one step and one replication task for each member.
func (w *world) act(h *host, upTo int) {
	if h.off || h.supdDown {
		return
	}
	if h.connected() {
		h.view = max(h.view, upTo)
	}
	v := w.views[h.view]
	set := v.Set(ns, name)
	for ordinal := 0; set != nil && ordinal < len(h.slots); ordinal++ {
		w.visit(h, &h.slots[ordinal], reconcile.PartOf(v, &v.Cluster, h.name, reconcile.Key{Namespace: ns, Set: name, Ordinal: ordinal}, set))
	}
	if h.connected() {
		w.updateRules(h)
	}
	w.checkService()
}

func (s *slot) records() []keeper.Status {
	if s.record == nil {
		return nil
	}
	return []keeper.Status{*s.record}
}

func (s *slot) waitsForRoom(h *host) bool {
	return h.lacksRoomForCopy && s.disk != nil && len(s.disk.data) == 0
}

// process identifies the running process.
func (s *slot) process() string { return fmt.Sprint(s.record.Epoch, "/", s.record.PID) }

func (w *world) visit(h *host, s *slot, p reconcile.Part) {
	m := p.Member
	if m != nil && m.Epoch != s.epoch {
		s.epoch, s.replicator = m.Epoch, reconcile.ResumeReplicator(m.Report())
	}
	steps := reconcile.Diff(p, reconcile.Facts{
		Fresh: true, Lease: h.connected(), Now: w.now, Records: s.records(), GivenUp: s.givenUp, Prepared: s.prepared,
		Passed: map[string]bool{mainProcess: true}, NeedsRebuild: s.replicator.Report.NeedsRebuild, Isolated: s.replicator.Isolated,
	})
	if len(steps) > 0 {
		w.step(h, s, p, steps[0])
	}
	if m == nil || m.Epoch == 0 {
		return
	}
	runs := s.db != nil && s.record.Epoch == m.Epoch
	if m.Desired == state.DesiredRun && !m.Ended() {
		w.runTask(h, s, p, runs && !s.db.recovering)
	}
	if s.record != nil {
		s.record.Unreachable = map[bool]string{true: "the firewall drops connections to members"}[h.firewalled]
	}
	observed := reconcile.Observed{Now: w.now, Records: s.records(), GivenUp: s.givenUp, Replicator: s.replicator}
	if !runs && s.disk != nil && s.disk.failsStart == spec.ReasonDiskFull {
		observed.Failure = &failure.Error{Reason: spec.ReasonDiskFull, Message: "no space left on device"}
	}
	if !runs && s.waitsForRoom(h) {
		observed.Failure = &failure.Error{Reason: spec.ReasonRejoinFailed, Message: spec.NotEnoughSpace + ": the copy needs about 2 GiB"}
	}
	if runs {
		process := reconcile.ObservedProcess{Steady: true}
		process.Started, process.Ready = !s.db.recovering, !s.db.recovering && !s.db.failsProbe && !s.db.hangs && !h.frozen
		observed.Processes, observed.StartedAt, observed.StartedOK = map[string]reconcile.ObservedProcess{mainProcess: process}, s.startedAt, s.startedAt
		if s.db.recovering {
			s.db.recoveredAt, observed.StartedOK = w.wallTime(h), time.Time{}
		} else if !s.db.recoveredAt.IsZero() {
			observed.StartedOK = s.db.recoveredAt
		}
	}
	if seen, _, ok := reconcile.Observe(p, observed); ok {
		if runs {
			seen.Reload.PendingRestart, seen.Program.Notices = s.db.pendingRestart, s.db.notices
			seen.Program.Warning = s.db.warning
		} else if s.seen.Epoch == seen.Epoch { // a stopped member keeps its last report
			seen.Program = s.seen.Program
		}
		if !runs && s.disk != nil && s.disk.failsStart == spec.ReasonCrashLoop && seen.Phase != spec.MemberStopped {
			seen.Crashing = true
		}
		if s.seen = seen; w.bug == staleRejoin && seen.Replication.Rejoined != 0 {
			s.seen.Replication.Rejoined = p.Duty.Term
		}
	}
}

func (w *world) step(h *host, s *slot, p reconcile.Part, step reconcile.Step) {
	switch step.Do {
	case reconcile.DoPrepare:
		w.prepare(h, s, p)
	case reconcile.DoAdopt:
		s.prepared = step.Epoch
	case reconcile.DoStart:
		if h.database() != nil { // the port is in use
			return
		}
		s.record = &keeper.Status{Member: p.Key.String(), Process: mainProcess, Epoch: step.Epoch, State: keeper.Running, PID: 100, StartedAt: w.wallTime(h)}
		s.db, s.startedAt = &database{disk: s.disk, ordinal: p.Key.Ordinal, outdated: w.outdated, version: h.databaseVersion}, w.wallTime(h)
		if w.bug == followUnlisted && p.Duty.Standing == state.MustRejoin {
			s.db.source = p.Duty.PrimaryIP
		}
	case reconcile.DoStop:
		isPlanned := p.Duty.Standing == state.IsPrimary && p.Member.Stopping() && !step.Kills()
		if isLikeRedis := w.volatile && w.history != ""; isLikeRedis && isPlanned && s.db != nil {
			s.final = reconcile.FinalStatus{Epoch: step.Epoch, Status: w.status(h, s.db, p.Duty.Order)}
			s.unreplicated = slices.Clone(s.db.waiting)
		}
		if s.db == nil || (!h.frozen && (!s.db.stopsSlowly || step.Kills())) {
			w.stopProcess(s)
		}
	case reconcile.DoGiveUp:
		s.givenUp = max(s.givenUp, step.Epoch)
		if w.bug != forgetFinal {
			s.replicator.NoteFinalStatus(s.final)
		}
	case reconcile.DoForget:
		s.record = nil
	default:
		w.violate("the model has no step %s", step)
	}
}

// keepFinalWrites counts all writes of a primary like Redis as acknowledged, once the log has its planned stop.
func (w *world) keepFinalWrites() {
	r, v := w.record(), w.view()
	m, h := v.Member(ns, name, r.Last), w.hostOf(r.Last)
	if r.Primary == nil || !r.Primary.Serving || m == nil || h == nil || !m.Down() || !v.Supports(state.FinalPositions) {
		return
	}
	if s := h.slots[r.Last]; s.final.Epoch == m.Epoch {
		for _, write := range s.unreplicated {
			w.acked[write] = true
		}
	}
}

// prepare creates the member's directory, and runs rejoin. The lease guarantees a current View for that.
func (w *world) prepare(h *host, s *slot, p reconcile.Part) {
	if len(p.Volumes) == 0 || h.view != len(w.views)-1 {
		return
	}
	vol := p.Volumes[0]
	if w.disks[vol.UID] == nil {
		w.disks[vol.UID] = &disk{}
	}
	s.disk = w.disks[vol.UID]
	if isRefusedFirst := s.disk.broken && p.Duty.Standing == state.MustRejoin; s.disk.failsStart != "" && !isRefusedFirst {
		return
	}
	if s.waitsForRoom(h) {
		return
	}
	if p.Duty.Standing == state.MustRejoin {
		if s.disk.diverged = s.disk.diverged || vol.Role.Diverged; s.disk.diverged {
			w.violate("the diverged directory of %s was rewound", p.Key.Name())
		}
		result := w.rejoin(h, s.disk, p.Duty)
		if s.replicator.NoteRejoin(result); result.Term == 0 {
			return
		}
	}
	s.prepared = p.Member.Epoch
}

func (w *world) runTask(h *host, s *slot, p reconcile.Part, runs bool) {
	process := ""
	switch {
	case runs && w.bug == silentRestart:
		process = fmt.Sprint(s.record.Epoch)
	case runs:
		process = s.process()
	}
	r := &s.replicator
	r.Follow(p.Duty, process, p.Member.Report())
	r.CheckIsolation(h.connected(), p.Set.Spec.Failover.Wait(), w.now)
	switch task, due, _ := r.Next(p.Duty, h.connected(), w.now); {
	case !due:
	case task.Survey:
		r.Finish(p.Duty, task, reconcile.TaskResult{Claim: w.disks[p.Volumes[0].UID].claim}, w.now)
	case task.Command == spec.CommandPromote && s.db.promotesSlowly:
		r.NoteProgress(task, spec.ByteProgress{Done: w.now.Unix()})
	default:
		result := w.run(h, s.db, p.Member, task, p.Duty)
		result.Checks = w.checks(h, s.db, p)
		r.Finish(p.Duty, task, result, w.now)
	}
}

// report sends the observations and the new directories that the log does not show.
func (w *world) report(h *host) {
	if !h.connected() {
		return
	}
	v := w.view()
	r := ideal.Report(v.Node(h.name))
	for ordinal := range h.slots {
		m, seen := w.member(ordinal), h.slots[ordinal].seen
		if m != nil && m.Node == h.name && !m.Ended() && seen.Epoch == m.Epoch && (m.Seen.Epoch != m.Epoch || !reconcile.SameObservation(m.Seen, seen)) {
			r.Members = append(r.Members, state.MemberReport{Namespace: ns, Set: name, Ordinal: ordinal, Seen: seen})
		}
	}
	for vol := range v.SetVolumes(ns, name) {
		if vol.Node == h.name && vol.Phase == spec.VolumePending && w.disks[vol.UID] != nil {
			r.Volumes = append(r.Volumes, ideal.VolumeEvent(vol, state.VolumeMade, "/data"))
		}
	}
	if len(r.Members)+len(r.Volumes) > 0 {
		w.attempt(r)
	}
}
