package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
)

// In some worlds keepers go away and come back, alone or with their supd, and nodes have leases of different lengths:
//   - Members run on without a keeper. The guard beside the keeper still ends fenced members with the lease. If both
//     go, they end immediately.
//   - A member that dies without a keeper stays dead, because a new keeper cannot know what has become of it. The agent
//     reports the end, and the member gets a new epoch.

// enableKeeperFaults lets keepers go away and leases differ in this world.
func (w *World) enableKeeperFaults() {
	w.keeperFaults = rand.New(rand.NewPCG(w.seed, 3))
	for _, h := range w.hosts {
		h.lease = w.someLease()
	}
}

const (
	shortLease = 5 * time.Second
	longLease  = 25 * time.Second
)

// someLease is what a node may be configured with.
func (w *World) someLease() time.Duration {
	return []time.Duration{shortLease, longLease, longLease}[w.keeperFaults.IntN(3)]
}

// keeperFault takes a host's keeper away now and then, or brings it back. One host at a time is
// away for longer than leases are: stopped for maintenance, keeper and supd, or cut off. A host
// may get another lease, which counts from when it leads next.
func (w *World) keeperFault(h *host) {
	if w.keeperFaults == nil {
		return
	}

	w.now += time.Duration(w.keeperFaults.Int64N(int64(400 * time.Millisecond)))
	switch n := w.keeperFaults.Float64(); {
	case h.orphaned && n < 0.2:
		w.startKeeper(h)
	case n < 0.02:
		w.killKeeper(h)
	case n < 0.2 && h.agent != nil && len(h.procs) > 0 && !slices.ContainsFunc(w.hosts, (*host).away):
		h.backAt = w.now + 25*time.Second + time.Duration(w.keeperFaults.Int64N(int64(35*time.Second)))
		if w.keeperFaults.IntN(2) == 0 {
			w.shorten(h)
			w.depose("it is restarted with another lease")
		}
		if w.keeperFaults.IntN(3) == 0 {
			w.cut(h, true)
			return
		}
		w.killDaemon(h)
		w.killKeeper(h)
	case n > 0.95:
		h.lease = w.someLease()
	}
}

// shorten is a change of the setting that has reached all hosts but one.
func (w *World) shorten(but *host) {
	for _, h := range w.hosts {
		if h != but {
			h.lease = shortLease
		}
	}
}

// away reports whether a host is to stay stopped or cut off for now.
func (h *host) away() bool { return h.world.now < h.backAt && !h.world.faultsOver }

func (w *World) killKeeper(h *host) {
	if !h.up || h.orphaned {
		return
	}
	w.say("the keeper of %s is gone", h.name)
	h.orphaned = true
	if w.keeperFaults.IntN(4) > 0 || w.planted.FenceNeedsKeeper {
		return
	}
	for _, id := range slices.Sorted(maps.Keys(h.procs)) {
		if p := h.procs[id]; p.fence {
			w.say("and its guard: %s ends", id)
			h.end(p, false)
		}
	}
}

// startKeeper has a keeper take over what runs.
func (w *World) startKeeper(h *host) {
	if !h.up || !h.orphaned || h.away() {
		return
	}
	w.say("the keeper of %s begins", h.name)
	h.orphaned = false
	for _, id := range slices.Sorted(maps.Keys(h.died)) {
		if p := h.died[id]; w.planted.KeeperRevivesDead && !p.stopping && h.procs[id] == nil {
			p.exec(w)
			h.procs[id] = p
			delete(h.ended, id)
			w.check.revived(h, p)
		}
	}
	clear(h.died)
}

// records returns what the keeper's table shows of a member.
func (h *host) records(id string) []keeper.Status {
	if p := h.procs[id]; p != nil {
		return []keeper.Status{p.record()}
	}
	if last, ok := h.ended[id]; ok {
		return []keeper.Status{last}
	}
	return nil
}

// end takes a process group away that has ended.
func (h *host) end(p *process, power bool) {
	delete(h.procs, p.identity)
	last := p.record()
	last.State = keeper.Stopped
	last.PID = 0
	last.Fenced = p.fence && !p.stopping && !power
	h.ended[p.identity] = last
	h.world.check.stopped(h, p, power)
}

// die ends a process group while no keeper is there to restart it.
func (h *host) die(p *process, power bool) {
	h.died[p.identity] = p
	h.end(p, power)
}

// lostVolume returns a volume on a Lost node for an operator to abandon, or "". Only worlds with keeper faults use it.
func (w *World) lostVolume() string {
	if w.keeperFaults == nil {
		return ""
	}
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		v := w.check.volumes[k]
		if n := w.check.nodes[v.node]; v.phase == spec.VolumeBound && n != nil && n.state == spec.NodeLost {
			return strings.TrimPrefix(k, namespace+"/")
		}
	}
	return ""
}
