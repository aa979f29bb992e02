package engine

import (
	"time"

	"supd/supervisor/keeper/guard"
)

// handedLease is the lease at the moment of an upgrade.
type handedLease struct {
	Deadline time.Duration `json:"deadline"`
	Length   time.Duration `json:"length"`
	Since    time.Duration `json:"since"`          // leaseTerm.lastLapse
	Dead     time.Duration `json:"dead,omitempty"` // leaseTerm.lastExpiredLapse
	Lapsed   bool          `json:"lapsed,omitempty"`
}

// handedFence is a fenced process or Run. The next keeper repeats a stop or kill that the lease had begun; for a
// process that is Fenced the stop counts as saved.
type handedFence struct {
	Since time.Duration `json:"since"`           // lapseAtJoin
	Start bool          `json:"start,omitempty"` // runFence.partOfStart
}

func (l *lease) handOver() *handedLease {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.term
	return &handedLease{Deadline: t.deadline, Length: t.length, Since: t.lastLapse, Dead: t.lastExpiredLapse, Lapsed: t.lapsed}
}

// inherit continues the previous keeper's lease. h is nil if none was handed over.
func (l *lease) inherit(h *handedLease) {
	if h == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.term = leaseTerm{deadline: h.Deadline, length: h.Length, lastLapse: h.Since, lastExpiredLapse: h.Dead, lapsed: h.Lapsed}
	l.publishLocked()
}

func (l *lease) handProcess(p *process) *handedFence {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.fences[p]
	if f == nil {
		return nil
	}
	return &handedFence{Since: f.lapseAtJoin}
}

func (l *lease) inheritProcess(p *process, h *handedFence) {
	if h == nil {
		return
	}
	f := p.newFence(h.Since)
	f.stopBegun = p.status.Fenced
	f.stopSaved = p.status.Fenced
	if p.main != nil {
		f.own = p.main.own
	}
	l.enter(p, f)
}

func (l *lease) handRun(r *runFence) *handedFence {
	if r == nil {
		return nil
	}
	return &handedFence{Since: r.lapseAtJoin, Start: r.partOfStart}
}

func (l *lease) inheritRun(h *handedFence, t guard.Target) *runFence {
	if h == nil {
		return nil
	}
	r := &runFence{lapseAtJoin: h.Since, partOfStart: h.Start, Target: t}
	l.mu.Lock()
	l.enterRunLocked(r)
	l.mu.Unlock()
	if err := l.guardRun(r); err != nil {
		l.log.Error("failed to register a running command with the fencing guard process, so only this keeper can fence the command", "err", err)
	}
	return r
}
