package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// enableCopies lets operators move, rebuild, snapshot and restore in this world.
func (w *World) enableCopies() { w.copies = rand.New(rand.NewPCG(w.seed, 7)) }

// populate brings up two sets with two volumes before the faults begin, because few sets of a walk become healthy enough
// to be copied. It reports whether all properties held.
func (w *World) populate() bool {
	w.endFaults()
	define := func(o *operated) *state.PutSet {
		o.fixed = &spec.StatefulSetSpec{
			ServiceName: o.name, Network: spec.Network{Mode: spec.NetworkMember, Resolve: spec.ResolvePrivate},
			Volumes: []spec.VolumeSpec{{Name: "data"}, {Name: "logs", StorageClass: w.someClass()}},
		}
		s := *o.fixed
		s.Replicas = new(2)
		s.PodManagementPolicy = spec.Parallel
		s.MinReady = new(spec.Duration)
		s.OnNodeLoss = spec.Keep
		s.VolumeRetention = spec.VolumeRetention{WhenScaled: spec.Retain, WhenDeleted: spec.Retain}
		s.UpdateStrategy = spec.UpdateStrategy{Type: spec.RollingUpdate, RollingUpdate: &spec.RollingUpdateOptions{MaxUnavailable: "1"}}
		o.version++
		return w.put(o, &s, kindGood, o.version)
	}

	w.submit(define(w.ops[0]))
	ok := w.reach(define(w.ops[1]))
	w.say("the faults begin")
	w.faultsOver = false
	return ok
}

// requestCopies sometimes requests or disturbs an operation, or stops or starts what it acts on. The first set is
// stopped most of the time, for snapshots and restores.
func (w *World) requestCopies() {
	r, v := w.copies, w.check.ref
	if r == nil {
		return
	}
	w.requestRetainedMoves()
	for vol := range v.Copies() { // only a start at this moment leaves a complete copy that is stale
		if vol.Copy.Purpose == state.ForMove && vol.Copy.Retained == nil && vol.Copy.Stage == state.CopyComplete && r.IntN(2) == 0 {
			w.start(v.Member(namespace, vol.Set, vol.Ordinal))
		}
	}

	o := w.ops[r.IntN(len(w.ops))]
	members := v.SetMembers(namespace, o.name)
	if len(members) == 0 || r.IntN(2) == 0 {
		return
	}
	m := members[r.IntN(len(members))]
	switch n, held := r.IntN(20), w.check.stopHolds(namespace+"/"+o.name); {
	case v.BeingCopied(m) && n == 0:
		w.cancelCopy(m)
	case n == 1 || (n < 4 && !v.BeingCopied(m) && m.Down()):
		w.start(m)
	case v.BeingCopied(m):
	case held && n < 19:
		w.submit(w.snapshotOrRestore(o.name))
	case o == w.ops[0] && n < 15:
		stop := w.stop(o.name, r)
		stop.Ordinal = nil
		w.submit(stop)
	case n < 6 && m.Stopped == nil:
		stop := w.stop(o.name, r)
		stop.Ordinal = &m.Ordinal
		w.submit(stop)
	default:
		w.submit(w.relocation(m))
	}
}

// relocation returns a move or rebuild of m, the beginning or end of a drain, or the release of what they leave behind.
func (w *World) relocation(m *state.Member) state.Command {
	r := w.copies
	node := w.hosts[r.IntN(len(w.hosts))].name
	limits := state.MoveLimits{MaxDowntime: spec.Duration(time.Duration(2+r.IntN(40)) * time.Second)}
	move := &state.BeginMove{Namespace: namespace, Set: m.Set, Ordinal: m.Ordinal, Operation: w.uid("op"), To: node, Limits: limits}
	switch r.IntN(12) {
	case 0:
		return &state.DrainNode{Name: m.Node, Move: &limits}
	case 1:
		return &state.CordonNode{Name: node}
	case 2:
		phase := []string{spec.VolumeAbandoned, spec.VolumeSnapshot}[r.IntN(2)]
		whole := phase == spec.VolumeSnapshot && w.step%2 == 0
		return &state.ReleaseVolume{Namespace: namespace, Name: w.volume(phase), At: w.deadline(trashKeep), WholeSnapshot: whole}
	case 3:
		move.Rebuild = true
	case 4:
		move.Rebuild, move.To = true, m.Node
	}
	return move
}

// snapshotOrRestore picks a snapshot's name, and restores it if it exists.
func (w *World) snapshotOrRestore(set string) state.Command {
	name := fmt.Sprint("snapshot-", w.copies.IntN(8)/7)
	if _, exists := w.check.ref.SnapshotNamed(namespace, set, name); exists {
		return &state.BeginRestore{Namespace: namespace, Set: set, Snapshot: name, Operation: w.uid("op"), Resize: true}
	}
	return &state.BeginSnapshot{Namespace: namespace, Set: set, Name: name, Operation: w.uid("op")}
}

// cancelCopy cancels the operation that involves m.
func (w *World) cancelCopy(m *state.Member) {
	if op := w.check.ref.SetCopyOf(namespace, m.Set); op != nil {
		w.submit(&state.CancelCopy{Namespace: namespace, Set: m.Set, Operation: op.Operation})
		return
	}
	w.submit(&state.CancelCopy{Namespace: namespace, Set: m.Set, Ordinal: &m.Ordinal, Operation: m.Move.Operation})
}

// start ends the stop that applies to m, if there is one.
func (w *World) start(m *state.Member) {
	switch stop := w.check.ref.StopOf(m); {
	case stop == nil:
	case stop == m.Stopped:
		w.submit(&state.SetStopped{Namespace: namespace, Set: m.Set, Ordinal: &m.Ordinal})
	default:
		w.submit(&state.SetStopped{Namespace: namespace, Set: m.Set})
	}
}

// torn is the content of a directory that is partly copied, or that lost unsynced data with its host's power.
const torn = math.MaxUint64

// pass is one run of the copy tool. It ends with the agent that runs it.
type pass struct {
	final  bool
	epoch  uint64 // the member's when the pass began
	next   passStep
	report state.VolumeReport
}

// passStep is a step of a pass. A host can die between any two.
type passStep int

const (
	createTarget passStep = iota
	beginTransfer
	endTransfer
	syncTarget
	reportCopy
	passEnded
)

// runCopies takes up to one step of each pass that the View requires of this host, and drops the others.
func (a *agent) runCopies() {
	h, old := a.host, a.passes
	a.passes = map[string]*pass{}
	for v := range h.view.Copies() {
		task, due := h.view.CopyTaskOf(v)
		if v.Node != h.name || !due {
			continue
		}
		p := old[v.UID]
		if p == nil || p.final != task.Final || (p.final && p.epoch != task.Member.Epoch) {
			p = &pass{final: task.Final, epoch: task.Member.Epoch, report: state.VolumeReport{Namespace: v.Namespace, Name: v.Name(), UID: v.UID}}
		}
		a.passes[v.UID] = p
		if p.next != passEnded && (h.world.faultsOver || h.world.copies.IntN(3) > 0) {
			h.advance(p, task)
		}
	}
}

// advance takes the next step of a pass. A pass that is interrupted begins again.
func (h *host) advance(p *pass, task state.CopyTask) {
	w, target := h.world, h.dirs[task.Target.UID]
	source, reachable := h.sourceOf(task)
	switch {
	case !reachable || (target != nil && target.away):
		p.end(createTarget, state.VolumeTrouble, spec.ReasonCopyInterrupted)
		return
	case source == nil || source.trashed || (!w.faultsOver && w.copies.IntN(200) == 0):
		p.end(passEnded, state.VolumeCopyFailed, spec.ReasonCopyFailed)
		return
	}

	step := p.next
	p.end(step+1, state.VolumeCopying, "")
	switch {
	case step == createTarget && target == nil:
		h.dirs[task.Target.UID] = &dir{
			uid: task.Target.UID, identity: source.identity, template: source.template, marked: true, write: torn,
			class: task.Target.StorageClass,
		}
	case step == beginTransfer && target.write != source.write: // the tool leaves equal content alone
		target.write, target.unsynced = torn, true
	case step == endTransfer:
		target.unsynced = target.unsynced || target.write != source.write
		target.write = source.write
		target.claim = source.claim
		target.used = source.used
		w.say("%s has copied write %d from %s to %s (final=%v)", h.name, source.write, source.uid, target.uid, p.final)
		if !p.final {
			p.end(passEnded, state.VolumePrimed, "")
			p.report.Forecast = w.forecast()
		}
	case step == syncTarget:
		target.unsynced = target.unsynced && w.planted.SkipsSync
	case step == reportCopy:
		p.end(passEnded, state.VolumeCopied, "")
		p.report.Epoch, p.report.Path = p.epoch, "/"+target.uid
	}
}

// end notes the outcome of a step.
func (p *pass) end(next passStep, event, reason string) {
	p.next = next
	p.report.Event = event
	p.report.Reason = reason
	p.report.Message = reason
}

// sourceOf returns the directory that a pass reads, or nil if its host does not have it. reachable is false if that host
// does not respond or cannot serve the directory yet.
func (h *host) sourceOf(task state.CopyTask) (source *dir, reachable bool) {
	from := h.world.hosts[slices.IndexFunc(h.world.hosts, func(o *host) bool { return o.name == task.Source.Node })]
	if from != h && (!from.talks() || h.cut) {
		return nil, false
	}
	source = from.dirs[task.Source.UID]
	if p := from.procs[identity(task.Member)]; p != nil && task.Final && h.world.check.excused(from, p) {
		return nil, false // the log has it as stopped only because an operator vouched for that
	}
	return source, source == nil || !source.away
}

// sentCopyReport is a report on one version of a volume. A new downtime limit can undo its effect, and the agent then repeats it.
type sentCopyReport struct {
	report state.VolumeReport
	index  uint64
}

// copyReport returns what the View does not know yet about a pass of this host.
func (a *agent) copyReport(v *state.Volume) (state.VolumeReport, bool) {
	if p := a.passes[v.UID]; p != nil && !v.Shows(p.report) {
		return p.report, true
	}
	return state.VolumeReport{}, false
}

// write has a process write to each of its directories. It syncs its own writes, but not what was copied there before.
func (w *World) write(p *process) {
	w.writes++
	for _, d := range p.dirs {
		w.check.lastWrite[d.uid] = w.writes
		d.write = w.writes
	}
}

// loseUnsynced damages the directories whose data had not reached the disk when the host lost power.
func (h *host) loseUnsynced() {
	for _, d := range h.dirs {
		if d.unsynced {
			d.write, d.unsynced = torn, false
		}
	}
}
