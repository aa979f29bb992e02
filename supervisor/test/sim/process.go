package sim

import (
	"maps"
	"slices"
	"time"

	"supd/supervisor/agent/reconcile"
	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// Kinds of programs that templates name.
const (
	kindGood  = "good"  // ready immediately
	kindSlow  = "slow"  // ready after seconds
	kindNever = "never" // runs, is never ready
	kindLoop  = "loop"  // dies again and again
	kindLate  = "late"  // ready immediately, then dies; its command gives the time and the ordinals

	kindKilled = "killed" // works, and has a liveness probe that is wrong
)

// process is a member's process group, held by the keeper: from its start until it
// is all gone. Between a crash and the restart in place it counts as held.
type process struct {
	identity string
	epoch    uint64
	kind     string
	probed   bool          // has a readiness probe
	life     time.Duration // after which it dies; 0: it need not
	fence    bool          // lives by the lease, by the keeper's account
	dirs     []*dir

	artifacts []spec.Artifact
	loader    *loader // for kindLoader

	began     time.Duration // the last exec
	first     time.Duration
	skew      time.Duration // of the host's clock at first
	readyAt   time.Duration
	crashes   []time.Duration
	lasted    bool // one of its lives was as long as a minute
	unhealthy bool
	// For a process with a mayStop probe.
	hasMayStop bool
	unwilling  bool
	willingAt  time.Duration // when it last would have said yes

	// For a process with a liveness probe: defined is the probe as defined, asked the one that is run.
	watched        bool
	defined, asked string
	askedSince     time.Duration

	revived  bool // had ended, and was started again in the same epoch by a keeper that began
	stopping bool
	stopAt   time.Duration
}

// exec starts the program, for the first time or in place.
func (p *process) exec(w *World) {
	p.began = w.now
	switch p.kind {
	case kindSlow:
		p.readyAt = w.now + w.among(time.Second, 4*time.Second)
	case kindGood:
		p.readyAt = w.now
		if w.chance(0.5) {
			p.readyAt += w.among(0, 800*time.Millisecond)
		}
	case kindLoader:
		p.loader.exec()
	case kindLate:
		p.readyAt = w.now
	default:
		p.readyAt = -1
	}
}

// ready reports whether the readiness probe passes. A process without one is ready while it runs.
func (p *process) ready(now time.Duration) bool {
	if p.unhealthy || p.stopping {
		return false
	}
	if !p.probed && p.kind != kindLoop {
		return true
	}
	return p.readyAt >= 0 && now >= p.readyAt
}

// record returns the keeper's record of the process.
func (p *process) record() keeper.Status {
	n := len(p.crashes)
	s := keeper.Status{
		Member: p.identity, Process: mainProcess, Epoch: p.epoch, PID: 100 + n, State: keeper.Running, Restarts: n,
		StartedAt: birth.Add(p.began), Fence: p.fence,
	}
	if p.stopping {
		s.State = keeper.Stopping
	}
	if n > 0 {
		s.LastExit = keeper.Exit{Code: 1, At: birth.Add(p.crashes[n-1])}
	}
	if p.hasExited() {
		s.State, s.PID = keeper.Failed, 0
		s.LastExit = keeper.Exit{Code: 78, At: s.StartedAt}
	}
	return s
}

// hasExited reports whether the keeper has only the record of a process that it does not restart.
func (p *process) hasExited() bool {
	return p.loader != nil && p.loader.hasExited
}

// sight returns what the probes and the history of the process show.
func (p *process) sight(now time.Duration) reconcile.ObservedProcess {
	s := reconcile.ObservedProcess{ReadySince: birth.Add(max(p.readyAt, p.began)), Lasted: p.lasted}
	s.Started, s.Ready = true, p.ready(now)
	for _, at := range p.crashes[max(len(p.crashes)-2, 0):] {
		s.Crashes = append(s.Crashes, birth.Add(at))
	}
	return s
}

// tickProcesses lets processes live, crash, be restarted in place, and stop.
func (h *host) tickProcesses() {
	if !h.up {
		return
	}

	w := h.world
	for _, id := range slices.Sorted(maps.Keys(h.procs)) {
		p := h.procs[id]
		w.write(p)
		p.changeConsent(w)

		guardActs := !w.planted.KeeperEndsNothing && (!w.planted.FenceNeedsKeeper || !h.orphaned)
		switch {
		case p.fence && w.now >= h.until-killBefore && guardActs:
			w.say("%s ends on %s: its lease is over", id, h.name)
			h.end(p, false)
		case p.stopping && w.now >= p.stopAt:
			h.end(p, false)
		case p.stopping:
		case p.loader != nil:
			w.tickLoader(p)
		case h.orphaned && (p.kind == kindLoop || (!w.faultsOver && w.chance(0.015))):
			w.say("%s dies on %s, which has no keeper", id, h.name)
			h.die(p, false)
		case p.kind == kindLoop && w.now-p.began > time.Second<<min(len(p.crashes), 5):
			p.crash(w)
		case p.life > 0 && w.now-p.began >= p.life:
			p.crash(w)
		case h.kills(p):
			p.crash(w)
		case w.faultsOver:
			p.unhealthy = false
		case w.chance(0.004):
			w.say("%s crashes on %s", id, h.name)
			p.crash(w)
		case !p.unhealthy && w.chance(0.006):
			w.say("%s becomes unhealthy on %s", id, h.name)
			p.unhealthy = true
		case p.unhealthy && w.chance(0.05):
			w.say("%s is healthy again on %s", id, h.name)
			p.unhealthy, p.readyAt = false, max(p.readyAt, w.now)
			if p.kind == kindNever || p.kind == kindLoop {
				p.readyAt = -1
			}
		}
	}
}

func (p *process) crash(w *World) {
	p.lasted = p.lasted || w.now-p.began >= reconcile.CrashWindow
	p.crashes = append(p.crashes, w.now)
	p.exec(w)
}

// stop asks the keeper to end the process group; it takes its time.
func (h *host) stop(p *process) {
	if p.stopping {
		return
	}
	w := h.world
	p.stopping, p.stopAt = true, w.now
	if w.chance(0.7) {
		p.stopAt += w.among(0, 6*time.Second)
	}
	w.check.stopBegun(h, p)
	w.say("%s begins to stop %s (epoch %d)", h.name, p.identity, p.epoch)
}
