package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// agent models one run of a host's agent. It touches nothing until its View has reached the index in the leader's first
// answer, because the View on disk may be older than what the daemon has already done.
type agent struct {
	host *host
	old  bool // of a version that promises no fences, and reports none
	run  string
	seq  uint64

	registered bool
	registerAt time.Duration
	beatAt     time.Duration
	until      time.Duration // end of the lease
	index      uint64        // the leader's, in the newest answer
	synced     bool

	view      *state.View      // that members were taken from
	forgotten bool             // whether the host was forgotten then
	members   []*tracked       // sorted by id
	passes    map[string]*pass // by the uid of the copy
	downloads map[string]state.Download

	acked   map[string]any // what the leader is known to have of each subject
	waiting *state.Report
	said    map[string]any // by the report that waits for its answer
	sentAt  time.Duration
}

func newAgent(h *host) *agent {
	return &agent{host: h, old: h.world.chance(0.1), run: h.world.uid("run"), until: -1, acked: map[string]any{}, registerAt: -1, beatAt: -1}
}

// leased takes the answer to a heartbeat.
func (a *agent) leased(sent, length time.Duration, index uint64) {
	until := sent + length
	if a.host.world.planted.LeaseFromAnswer {
		until = a.host.world.now + length
	}
	if !a.host.orphaned {
		a.host.until = max(a.host.until, until)
	}
	a.until, a.index = max(a.until, until), max(a.index, index)
}

func (h *host) tickAgent() {
	if !h.up || h.agent == nil || h.paused {
		return
	}

	a, w := h.agent, h.world
	if h.gone {
		h.stopAndMarkAll()
		if !w.check.forgotten[h.id] { // else it would be refused
			a.register()
		}
		return
	}
	if h.view.Cluster.Forgot(h.id) != nil && w.check.forgotten[h.id] {
		h.forgotten()
		return
	} else if h.view.Cluster.Forgot(h.id) != nil {
		return // a later entry takes it back
	}

	n := h.view.Node(h.name)
	caughtUp := a.index > 0 && h.view.Index >= a.index
	registeredAsOtherRun := caughtUp && n != nil && n.Run != a.run
	if !a.registered || registeredAsOtherRun {
		a.register()
	}
	if w.now-a.beatAt >= heartbeat || a.beatAt < 0 {
		a.beatAt = w.now
		sent, run := w.now, a.run
		w.send(&message{kind: "heartbeat of " + h.name, from: h, arrive: func() { w.hear(h, run, sent) }})
	}

	if w.now < a.until && h.view.Index >= a.index {
		a.synced = true
	}
	if (!a.synced && !w.planted.ActsOnOldView) || h.orphaned {
		return
	}

	leased := w.now < a.until && h.view.Index >= a.index
	a.fetchArtifacts()
	a.match(reconcile.Fresh{Caught: true, Start: leased, Fence: leased && w.now < h.until-killBefore})
	for v := range h.view.Volumes("") {
		if v.Node == h.name {
			h.tidy(v)
		}
	}
	a.runCopies()
	a.report()
}

func (a *agent) register() {
	h, w := a.host, a.host.world
	if a.registerAt >= 0 && w.now-a.registerAt < resend {
		return
	}
	a.registerAt = w.now

	c := &state.RegisterNode{Node: state.Node{
		Name: h.name, ID: h.id, Run: a.run, API: h.name + ":1", Raft: h.name + ":2", HostIP: "127.0.0.1", Machine: "m", Root: true,
		Fences: !a.old, Boot: fmt.Sprint(h.boots), Level: w.level(), StorageClasses: h.storageClasses(),
	}}
	w.send(&message{kind: "register " + h.name + " " + a.run, from: h, arrive: func() {
		w.request("agent:"+h.name, c, func(res state.Result) {
			if res.Err != nil && res.Err.Reason == state.NodeForgotten {
				h.gone = true
			}
			if res.Err == nil && h.agent == a {
				a.registered = true
				a.returned()
			}
		})
	}})
}

// request hands a command to the leader. Without a leader it is lost.
func (w *World) request(who string, c state.Command, done func(state.Result)) {
	if w.lead != nil {
		w.lead.propose(&proposal{entry: w.entry(who, c), done: done})
	}
}

func identity(m *state.Member) string { return key(m.Namespace, m.Set, m.Ordinal) }

func key(ns, set string, ordinal int) string {
	return fmt.Sprintf("%s/%s", ns, spec.MemberName(set, ordinal))
}

// report sends what has changed since the last acknowledged report.
func (a *agent) report() {
	h, w := a.host, a.host.world
	if !a.registered || (a.waiting != nil && w.now-a.sentAt < resend) {
		return
	}

	a.doubt()
	say := map[string]any{}
	r := &state.Report{Node: h.name, Run: a.run, Seq: a.seq + 1}
	for _, t := range a.members {
		if seen, ok := a.observe(t); ok && !a.isAcked(t.id, seen) {
			m := t.part.Member
			say[t.id] = seen
			if gap, ok := seen.Gap(a.known(m)); ok && !w.planted.HidesRestarts {
				r.Members = append(r.Members, state.MemberReport{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Seen: gap})
			}
			r.Members = append(r.Members, state.MemberReport{Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Seen: seen})
		}
	}

	for v := range h.view.Volumes("") {
		if event := h.volumeEvent(v); event != "" && a.acked[v.UID] != any(event+fmt.Sprint(v.Generation)) {
			say[v.UID] = event + fmt.Sprint(v.Generation)
			x := state.VolumeReport{Namespace: v.Namespace, Name: v.Name(), UID: v.UID, Event: event, Path: "/" + v.UID}
			if event == state.VolumeTrouble {
				x.Path = ""
				x.Reason = spec.ReasonVolumeMissing
				x.Message = "it is not there"
			}
			r.Volumes = append(r.Volumes, x)
		}
		if x, ok := a.copyReport(v); ok && a.acked[v.UID] != any(sentCopyReport{x, v.Index}) {
			say[v.UID], r.Volumes = sentCopyReport{x, v.Index}, append(r.Volumes, x)
		}
	}

	r.Artifacts = a.artifactReports()
	if len(r.Artifacts) > 0 {
		say["artifacts"] = true
	}
	if len(say) == 0 {
		return
	}

	r.Volumes = append(r.Volumes, a.runReports()...)
	a.seq++
	a.waiting = r
	a.said = say
	a.sentAt = w.now
	w.send(&message{kind: fmt.Sprintf("report %d of %s", r.Seq, h.name), from: h, arrive: func() {
		w.request("agent:"+h.name, r, func(res state.Result) {
			w.send(&message{kind: "report's answer to " + h.name, to: h, arrive: func() { a.answered(r, say, res) }})
		})
	}})
}

// runReports returns the starts on this host's volumes that the log lacks. They accompany the report of the member.
func (a *agent) runReports() (reports []state.VolumeReport) {
	for v := range a.host.view.Volumes("") {
		if d := a.host.dirs[v.UID]; d != nil && v.Current() && d.claim > v.Run.Epoch {
			run := spec.RunMark{Epoch: d.claim}
			reports = append(reports, state.VolumeReport{Namespace: v.Namespace, Name: v.Name(), UID: v.UID, Event: state.VolumeRan, Run: run})
		}
	}
	return reports
}

// isAcked reports whether the leader has acknowledged an observation that is as good as seen.
func (a *agent) isAcked(id string, seen state.Observation) bool {
	acked, ok := a.acked[id].(state.Observation)
	return ok && acked.Epoch == seen.Epoch && reconcile.SameObservation(acked, seen)
}

// known is the newest that the log is known to have of a member.
func (a *agent) known(m *state.Member) state.Observation {
	if seen, ok := a.acked[identity(m)].(state.Observation); ok {
		return seen
	}
	return m.Seen
}

// doubt forgets what was acknowledged about the subjects of an unanswered report, which may or may not have arrived.
func (a *agent) doubt() {
	if a.waiting == nil {
		return
	}
	for k := range a.said {
		delete(a.acked, k)
	}
	a.waiting = nil
}

func (a *agent) answered(r *state.Report, say map[string]any, res state.Result) {
	if a.host.agent != a || a.waiting != r {
		return
	}
	a.waiting = nil
	if res.Err != nil {
		a.registered, a.acked = false, map[string]any{} // another run has registered under the node's name
		return
	}
	maps.Copy(a.acked, say)
}

// forgotten is called when the host learns that the cluster has forgotten it.
func (h *host) forgotten() {
	h.world.say("%s learns that it was forgotten", h.name)
	h.gone = true
	h.stopAndMarkAll()
}

// returned resets the agent of a forgotten host once the log has accepted its registration again.
func (a *agent) returned() {
	if !a.host.gone {
		return
	}
	a.host.world.say("%s learns that it was taken back", a.host.name)
	a.host.gone = false
	a.until = -1
	a.index = 0
	a.synced = false
	a.waiting = nil
	a.acked = map[string]any{}
}

// stopAndMarkAll ends all that runs on a host that was forgotten, and marks its directories.
func (h *host) stopAndMarkAll() {
	if !h.orphaned {
		h.agent.match(reconcile.Fresh{Caught: true, Forgotten: true})
	}
	for _, uid := range slices.Sorted(maps.Keys(h.dirs)) {
		h.dirs[uid].marked = true
	}
}
