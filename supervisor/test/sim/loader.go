package sim

import (
	"cmp"
	"strings"
	"time"

	"supd/supervisor/agent/probe"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// kindLoader is a program that reads a file at its start and after a signal. The real probe.Tracker judges its readiness,
// with the default timing.
const kindLoader = "loader"

// effect is the first word of that file.
type effect string

const (
	works    effect = "works"
	unready  effect = "unready"
	crashes  effect = "crashes"
	exits    effect = "exits"     // with a status after which the keeper does not restart it
	rejected effect = "rejected"  // the hook fails, and a start crashes
	locksOut effect = "locks-out" // the first member admits no new connection from its peers, which need one to be ready
)

func effectOf(content string) effect {
	word, _, _ := strings.Cut(content, " ")
	return effect(word)
}

// harms reports whether a member that has loaded the file cannot serve.
func (e effect) harms() bool { return e != works && e != locksOut }

// reaction is what a started program does with the signal. One that is still starting always dies.
type reaction int

const (
	loadsFile reaction = iota
	ignoresSignal
	diesOfSignal
)

// loaderTraits describes the program of one world.
type loaderTraits struct {
	startsIn, loadsIn time.Duration
	onSignal          reaction
	// needsQuorum keeps a member unready unless most of the set's members run.
	needsQuorum bool
	// outage is what a missing dependency currently does to every member, or "".
	outage effect
	// uninstalled is the version that can no longer start, or "".
	uninstalled string
}

// loader is the state of one such process, and of its agent's work on it.
type loader struct {
	version      string
	file, loaded string
	loadAt       time.Duration // 0: no signal is pending
	connected    bool
	hasExited    bool
	hasStarted   bool
	isBlocked    bool // by its dependency, or by the lack of a quorum

	tracker     *probe.Tracker // nil until the agent has seen the exec
	wasReady    bool
	reload      uint64 // the latest whose hook has run
	hookFailure string
}

func (l *loader) exec() {
	*l = loader{version: l.version, file: l.file, loaded: l.file, reload: l.reload, hookFailure: l.hookFailure}
}

// tickLoader lets the program load its file, connect to the first member, and fail.
func (w *World) tickLoader(p *process) {
	l := p.loader
	if l.hasExited || w.now < p.began+w.loaders.startsIn {
		return
	}
	if l.loadAt != 0 && w.now >= l.loadAt {
		l.loaded, l.loadAt = l.file, 0
		w.say("%s loads %q", p.identity, l.loaded)
	}

	first := w.processOf(0)
	l.connected = l.connected || first == nil || first == p || effectOf(first.loader.loaded) != locksOut

	l.isBlocked = w.loaders.outage != "" || (w.loaders.needsQuorum && !w.loadersHaveQuorum())

	now := effectOf(l.loaded)
	if l.version == w.loaders.uninstalled && !l.hasStarted {
		now = crashes
	} else if now == works {
		now = cmp.Or(w.loaders.outage, works)
	}

	switch now {
	case crashes, rejected:
		p.crash(w)
	case exits:
		l.hasExited = true
	case works, unready, locksOut:
		l.hasStarted = true
	}
}

func (w *World) loadersHaveQuorum() bool {
	members, running := w.check.ref.Set(namespace, w.ops[0].name).Replicas(), 0
	for ordinal := range members {
		if p := w.processOf(ordinal); p != nil && p.loader.hasStarted && !p.loader.hasExited {
			running++
		}
	}
	return 2*running > members
}

// processOf returns the process of a member of the first set, or nil.
func (w *World) processOf(ordinal int) *process {
	for _, h := range w.hosts {
		if p := h.procs[key(namespace, w.ops[0].name, ordinal)]; p != nil {
			return p
		}
	}
	return nil
}

func (l *loader) serves() bool { return l.connected && !l.isBlocked && !effectOf(l.loaded).harms() }

// tendLoader runs the readiness probe and the onReload hook of a member when they are due.
func (a *agent) tendLoader(r *tracked) {
	w, p, m := a.host.world, a.host.procs[r.id], r.part.Member
	if p == nil || p.loader == nil || m == nil || p.epoch != m.Epoch || p.loader.hasExited {
		return
	}

	l, now := p.loader, birth.Add(w.now)
	isDelivered := r.revision == r.part.Revision
	if m.IsReloading() && isDelivered && l.reload != m.Probes && w.acceptsHook(r.part, p) {
		l.reload = m.Probes
		w.track(r.part, p, &probe.Seed{Started: true, Ready: l.tracker != nil && l.tracker.Ready()})
		if !w.planted.SkipsHookOfUndo || !r.part.Revision.RolledOut {
			w.signal(p)
		}
	}
	if l.tracker == nil {
		w.track(r.part, p, nil)
	}

	if at, ok := l.tracker.Next(probe.Readiness); ok && !now.Before(at) {
		l.tracker.Begin(probe.Readiness, now)
		if l.tracker.Note(probe.Readiness, now, probe.Result{OK: l.serves()}) && l.tracker.Ready() {
			l.wasReady, p.readyAt = true, w.now
		}
	}
}

func (w *World) acceptsHook(part reconcile.Part, p *process) bool {
	delay := part.HookDelay(part.Template.Processes[0], spec.HookOnReload, true, p.loader.wasReady)
	return w.now >= p.began+delay || w.planted.SignalsAtOnce
}

func (w *World) track(part reconcile.Part, p *process, seed *probe.Seed) {
	probes := probe.Probes{probe.Readiness: probe.TimingOf(new(spec.Probe))}
	p.loader.tracker = probe.NewTracker(probes, birth.Add(p.began), birth.Add(w.now), seed, 0)
	if !w.planted.TrialEndsByTime {
		p.loader.tracker.BeginTrial(part.Trial, birth.Add(w.now))
	}
}

// signal is the onReload hook, which checks the file first.
func (w *World) signal(p *process) {
	l := p.loader
	l.hookFailure = ""

	switch {
	case effectOf(l.file) == rejected:
		l.hookFailure = "the file is invalid"
	case w.now < p.began+w.loaders.startsIn:
		w.check.fail("containment", "the hook kills %s, which is still starting", p.identity)
	case w.loaders.onSignal == diesOfSignal:
		p.crash(w)
	case w.loaders.onSignal == loadsFile:
		l.loadAt = w.now + w.loaders.loadsIn
	}
}

// observe adds the results of the probe and the hook, and returns the failure of the member's reload.
func (l *loader) observe(part reconcile.Part, s *reconcile.Observed) (failure string) {
	sight := s.Processes[mainProcess]
	sight.Ready, sight.Untried = false, true
	sight.OnTrial = part.Trial > 0
	if l.tracker != nil {
		sight.Ready, sight.OnTrial = l.tracker.Ready(), l.tracker.OnTrial()
		sight.Untried, _ = l.tracker.Untried()
	}
	s.Processes[mainProcess] = sight

	m := part.Member
	if m.IsReloading() && l.reload == m.Probes && !m.Reload.Undone {
		failure = l.hookFailure
	}
	s.Reloading = m.IsReloading() && (l.reload != m.Probes || failure != "")
	return failure
}
