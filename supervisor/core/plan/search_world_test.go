package plan_test

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strconv"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/spec"
)

// This file models the hosts of the exhaustive search. SEARCH.md describes the model.

const (
	mostMembers = 6
	// minutes is the one step in which time passes. It outlasts every timer of a rollout.
	minutes = 3 * time.Minute
)

// version is a program, or the content of the file that the program reloads.
type version string

const (
	older      version = "older"
	original   version = "original"
	good       version = "good"
	crashing   version = "crashing"
	neverReady version = "never-ready"
	corrected  version = "corrected"
)

type hostState byte

const (
	hostUp hostState = iota
	hostOff
	hostCutOff
	hostLate // its agent neither acts nor reports, and the leader has not noticed
)

// ailment is an outside cause that keeps a member from serving with any revision.
type ailment byte

const (
	noAilment ailment = iota
	failsProbe
	keepsCrashing
)

// process is what really runs for a member. Its epoch is 0 if nothing does.
type process struct {
	epoch    uint64
	node     string
	revision string
	fenced   bool
	// isJoining means that only the member's onJoin hook runs so far.
	isJoining bool
}

// world is one state of the search. The View is immutable and no slice is changed in place, so a copy is a branch.
type world struct {
	fixture
	*scenario
	history
	membership
	holds
	left      bounds
	path      *step
	violation *violation
	// recovering is the successor that checkRecovery has already computed, with the event recoveringBy.
	recovering   *world
	recoveringBy string

	hosts     [mostMembers]hostState
	processes [mostMembers]process
	ailments  [mostMembers]ailment
	// originalIsGone means that the original program crashes from now on, so only another definition can help.
	originalIsGone bool
	lacksHosts     bool // the hosts of new members are cordoned
	lateReport     *state.Report
	leaderIsSlow   bool // other events can come between a plan and its commit
	pending        *proposal
}

// proposal is a plan that the leader has yet to commit.
type proposal struct {
	commands []state.Command
	index    uint64 // of the View that it was made from
	isRepair bool
}

func hostOf(node string) int { return int(node[1] - '1') }
func nodeOf(host int) string { return "n" + strconv.Itoa(host+1) }

func (w *world) web() *state.Set              { return w.v.Set("default", "web") }
func (w *world) setOf(ordinal int) *state.Set { return w.v.Set("default", w.setAt(ordinal)) }
func (w *world) member(ordinal int) *state.Member {
	return w.v.Member("default", w.setAt(ordinal), ordinal)
}
func (w *world) nameOf(ordinal int) string { return spec.MemberName(w.setAt(ordinal), ordinal) }

func (w *world) members() []*state.Member {
	members := w.v.SetMembers("default", "web")
	if w.hasSecondSet {
		members = append(members, w.v.SetMembers("default", "db")...)
	}
	return members
}

// versionOf returns the version of a revision. A scenario varies either the program or its file.
func (w *world) versionOf(revision string) version {
	known, ok := w.versions[revision]
	if !ok {
		main := w.v.Revision("default", "web", revision).Template.Processes[0]
		known = version(main.Command[0])
		if w.reloads {
			known = version(main.Files[0].Content)
		}
		w.versions[revision] = known
	}
	return known
}

func (w *world) crashes(revision string) bool {
	return w.versionOf(revision) == crashing || (w.versionOf(revision) == original && w.originalIsGone)
}

func (w *world) works(revision string) bool {
	return !w.crashes(revision) && w.versionOf(revision) != neverReady
}

// answers reports whether a member's peers can reach a working process.
func (w *world) answers(ordinal int) bool {
	p := w.processes[ordinal]
	return p.epoch != 0 && !p.isJoining && w.works(p.revision) && w.ailments[ordinal] == noAilment && w.hosts[hostOf(p.node)] != hostCutOff
}

func (w *world) canServe(m *state.Member) bool {
	isAdmitted := len(w.hooks) == 0 || w.voters[m.Ordinal]
	return w.answers(m.Ordinal) && (!w.needsQuorum || (isAdmitted && w.hasQuorum()))
}

// react lets the leader and the agents do everything that takes no time. Becoming ready is an event of its own.
func (w *world) react() {
	for range 200 {
		if w.violation != nil || !(w.lead() || w.runAgents()) {
			return
		}
	}
	w.fail(propertyRecovery, "supd stops and starts members endlessly")
}

// lead makes a plan, and commits it unless the leader is slow. It reports whether it has committed one.
func (w *world) lead() bool {
	if w.pending != nil {
		return false
	}
	commands := w.plan().Commands
	if w.bug != nil {
		commands = w.bug(w, commands)
	}
	if len(commands) == 0 {
		return false
	}

	w.pending = &proposal{commands, w.v.Index, w.repairMayContinue()}
	if !w.leaderIsSlow {
		w.commit(len(commands))
	}
	return !w.leaderIsSlow
}

// commit applies the first commands of the pending plan, and checks those that Apply accepts.
func (w *world) commit(count int) {
	isFresh := w.pending.index == w.v.Index
	for _, c := range w.pending.commands[:count] {
		before := *w
		if w.submit(c) {
			w.path = &step{before: w.path, command: c}
			before.checkStep(c, isFresh)
			w.violation = before.violation
		}
	}
	w.pending = nil
}

// submit appends an entry to the log, and reports whether Apply has accepted it.
func (w *world) submit(c state.Command) bool {
	w.now = w.now.Add(time.Millisecond)
	var result state.Result
	w.v, result = w.v.Apply(w.v.Index+1, state.Entry{At: w.now, Cmd: c})
	w.remember()
	return result.Err == nil
}

// runAgents lets one agent take its next step, and reports whether there was one.
func (w *world) runAgents() bool {
	for _, m := range slices.Backward(w.members()) {
		if w.supervise(m) {
			return true
		}
	}

	for vol := range w.v.Volumes("") {
		if vol.Phase != spec.VolumeReleasing || w.hosts[hostOf(vol.Node)] != hostUp || (vol.Trashed && !vol.Emptying) {
			continue
		}
		event := state.VolumeTrashed
		if vol.Trashed {
			event = state.VolumeEmptied
		}
		return w.submit(ideal.Report(w.v.Node(vol.Node), ideal.VolumeEvent(vol, event, "")))
	}
	return false
}

// supervise stops, starts or reloads a member as the log demands, or reports its failure.
func (w *world) supervise(m *state.Member) bool {
	p := &w.processes[m.Ordinal]
	switch {
	case m.Epoch == 0 || m.Seen.Phase == spec.MemberStopped || w.hosts[hostOf(m.Node)] != hostUp:
		return false
	case m.Stopping(), m.Seen.Epoch == m.Epoch && p.epoch == 0:
		*p = process{}
		return w.submit(ideal.MemberReport(w.v, m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberStopped}))
	case m.Seen.Epoch != m.Epoch:
		return w.launch(m)
	case p.isJoining:
		return false
	}

	p.revision = m.Revision
	seen := withReadiness(m, m.Seen.Ready && w.canServe(m))
	seen.Crashing = w.crashes(m.Revision) || w.ailments[m.Ordinal] == keepsCrashing
	seen.MayStop = w.consentOf(m)
	if seen.Ready == m.Seen.Ready && seen.Crashing == m.Seen.Crashing && seen.MayStop == m.Seen.MayStop {
		return false
	}
	if seen.Crashing {
		seen.Restarts += 2
	}
	return w.submit(ideal.MemberReport(w.v, m, seen))
}

func (w *world) launch(m *state.Member) bool {
	w.checkEmptyVoter(m)
	w.checkIdentity(m)
	w.wasDeleted[m.Ordinal] = false
	if m.Joining && len(w.hooks) > 0 && !slices.Contains(w.hooks, spec.HookOnJoin) { // such a program adds a new member itself
		w.voters[m.Ordinal] = true
	}
	w.processes[m.Ordinal] = process{m.Epoch, m.Node, m.Revision, m.Fence, w.mustJoin(m)}

	started := *m
	started.Seen = ideal.Agent{Now: w.now, Manual: true}.Running(m)
	started.Seen.Fenced = m.Fence
	report := ideal.MemberReport(w.v, m, withReadiness(&started, false))
	if w.mustJoin(m) {
		report = ideal.MemberReport(w.v, m, state.Observation{Epoch: m.Epoch, Phase: spec.MemberStarting})
	}
	for _, vol := range w.v.MemberVolumes(m.Namespace, m.Set, m.Ordinal) {
		if !vol.Made {
			report.Volumes = append(report.Volumes, ideal.VolumeEvent(vol, state.VolumeMade, ""))
		}
	}
	return w.submit(report)
}

func withReadiness(m *state.Member, ready bool) state.Observation {
	seen := m.Seen
	seen.Ready, seen.Steady, seen.Probes = ready, ready, m.Probes
	seen.Processes = []spec.ProcessStatus{{Name: "main", Started: true, Ready: ready, StartedAt: new(seen.StartedAt)}}
	return seen
}

func (w *world) setNode(host int, to string) {
	w.submit(&state.SetNode{Name: nodeOf(host), State: to, IfGeneration: w.v.Node(nodeOf(host)).Generation})
}

func (w *world) endProcesses(ends func(process) bool) {
	for ordinal, p := range w.processes {
		if ends(p) {
			w.processes[ordinal] = process{}
		}
	}
}

// passTime also ends the leases of unreachable hosts.
func (w *world) passTime() {
	w.now = w.now.Add(minutes)
	w.remember()
	for n := range w.v.Nodes() {
		if n.State == spec.NodeSuspect {
			w.endProcesses(func(p process) bool { return p.fenced && p.node == n.Name })
			w.setNode(hostOf(n.Name), spec.NodeLost)
		}
	}
}

// fingerprint collects the features that distinguish two states.
type fingerprint struct{ maphash.Hash }

var fingerprintSeed = maphash.MakeSeed()

func (f *fingerprint) words(words ...string) {
	for _, word := range words {
		f.WriteString(word)
		f.WriteByte(0)
	}
}

func (f *fingerprint) flags(flags ...bool) {
	for _, flag := range flags {
		f.WriteByte(strconv.FormatBool(flag)[0])
	}
}

// key identifies a state. It leaves out counters and identifiers. Of a time, it keeps whether minutes have passed since, and
// its order with the commands that the rule compares it to.
func (w *world) key() uint64 {
	var f fingerprint
	f.SetSeed(fingerprintSeed)
	maphash.WriteComparable(&f.Hash, w.hosts)
	maphash.WriteComparable(&f.Hash, w.ailments)
	f.flags(w.originalIsGone, w.lateReport != nil, w.leaderIsSlow, len(w.silent) > 0, w.isRepair, w.lacksHosts)
	if w.pending != nil {
		f.flags(w.pending.index == w.v.Index, w.pending.isRepair)
		for _, c := range w.pending.commands {
			_, result := w.v.Apply(w.v.Index+1, state.Entry{At: w.now, Cmd: c})
			f.words(w.describe(c), fmt.Sprint(result.Err == nil))
		}
	}

	for n := range w.v.Nodes() {
		f.words(n.State)
		f.flags(n.Draining, n.State == spec.NodeLost && w.reloads && w.isOld(n.Since))
	}
	f.words(w.waitingDrains()...)
	var volumes []string
	for vol := range w.v.Volumes("") {
		volumes = append(volumes, strconv.Itoa(vol.Ordinal)+vol.Node+vol.Phase+fmt.Sprint(vol.Trashed, vol.Emptying, vol.Restored, vol.Inherited))
	}
	slices.Sort(volumes)
	f.words(volumes...)

	if s := w.web(); s != nil {
		f.words(s.Revision, s.Current, strconv.Itoa(s.Replicas()))
		f.flags(s.Formed, s.Deleting, s.Repair, s.FailedReload != nil, s.Stopped != nil, s.Stopped != nil && s.Stopped.Begun, w.isRepair && w.isOld(s.UpdatedAt))
		for _, r := range w.v.History(s) {
			f.words(r.Hash)
			f.flags(r.RolledOut, slices.Contains(w.tried, r.Hash))
		}
		for _, m := range w.members() {
			w.addMember(&f, s, m)
		}
		w.addHolds(&f, s)
		if len(w.hooks) > 0 {
			w.addMembership(&f, s)
		}
	} else if deleted := w.deletedSet(); deleted != nil {
		f.words(deleted.Revision, strconv.Itoa(*deleted.Spec.Replicas))
		w.addMembership(&f, deleted)
	}
	return f.Sum64()
}

func (w *world) addMember(f *fingerprint, s *state.Set, m *state.Member) {
	f.words(m.Node, m.Revision, string(m.Desired), string(m.Why), m.Seen.Phase, w.processes[m.Ordinal].revision)
	f.flags(m.Seen.Ready, m.Seen.Crashing, m.WasAvailable, m.Trying, m.ReloadRequested, m.Stopped != nil, s.RestartDue(m), w.isUntried(m))
	if m.Ready() {
		f.flags(w.now.Sub(m.ReadySince) >= s.Trial(m))
	} else {
		f.flags(m.WasAvailable && w.isOld(m.UnreadySince), s.Outdated(m) && w.hasServed[m.Ordinal], s.RestartDue(m) && w.wasDownAtRestart(m))
		f.flags((w.isRepair || w.reloads) && w.isOld(m.Seen.StartedAt), w.isRepair && m.Seen.Restarts > 0)
	}

	if r := m.Reload; r != nil {
		f.words(r.From)
		f.flags(r.Undone, r.WasReady, r.Overlaps, m.Seen.Restarts > r.Restarts, !m.Ready() && w.isOld(r.At), m.UnreadySince.Sub(r.PassedAt) >= minutes)
	}
	if m.Move != nil {
		f.flags(w.v.Primed(m), w.v.Copied(m), m.StoppedForMove(), !m.Ready() && m.UnreadySince.After(m.Move.Asked.Since))
	}
}

func (w *world) isOld(t time.Time) bool { return w.now.Sub(t) >= minutes }
