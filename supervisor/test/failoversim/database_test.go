package failoversim

import (
	"math"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// disk is a directory. A position is the length of its data, so positions of different histories compare like LSNs.
type disk struct {
	data    []int
	durable int // how much of data survives a restart of a volatile database
	claim   state.VolumeRole
	// broken means that rejoin cannot reuse the data. diverged means that the log has marked it so at some time.
	broken, diverged bool
	// recovering means that a server on this directory does not pass its startup probe yet.
	recovering bool
}

// database is a running server. It starts read-only and detached.
type database struct {
	*disk
	writable, sync     bool
	source, lastSource string // addresses
	waiting            []int  // writes that are not acknowledged yet
	lateSync           bool   // see earlyMark
	found              state.Findings
	recoveredAt        time.Time
}

func isPrefix(part, whole []int) bool {
	return len(part) <= len(whole) && slices.Equal(part, whole[:len(part)])
}

// reach returns the database at an address, if one host can connect to it.
func (w *world) reach(from *host, ip string) *database {
	for _, h := range w.hosts {
		if h.ip == ip && h != from && !h.cut && !from.cut {
			return h.database()
		}
	}
	return nil
}

// sourceOf returns the database that the host's replica streams from, or nil.
func (w *world) sourceOf(h *host) *database {
	db := h.database()
	if db == nil || db.found.Predicate() != "" {
		return nil
	}
	if source := w.reach(h, db.source); source != nil && isPrefix(db.data, source.data) {
		return source
	}
	return nil
}

func (w *world) write(h *host) {
	db := h.database()
	if db == nil || !db.writable {
		return
	}
	w.writes++
	db.data, db.waiting = append(db.data, w.writes), append(db.waiting, w.writes)
	db.durable = len(db.data)
	if w.bug == earlyAsync && w.chance(0.1) {
		db.sync = false
	}
	if !db.sync {
		w.acknowledge(db, db.data)
	}
	if db.lateSync && w.chance(0.3) {
		db.sync, db.lateSync = true, false
	}
}

// replicate streams at most so many writes to the host's replica.
func (w *world) replicate(h *host, most int) {
	if source := w.sourceOf(h); source != nil {
		db := h.database()
		db.data = append(db.data, source.data[len(db.data):min(len(db.data)+most, len(source.data))]...)
		w.acknowledge(source, db.data)
	}
}

// acknowledge completes the waiting writes that are in held, which is a prefix of the primary's data.
func (w *world) acknowledge(primary *database, held []int) {
	for len(primary.waiting) > 0 && len(held) > 0 && primary.waiting[0] <= held[len(held)-1] {
		if primary.disk != w.promoted {
			w.violate("a deposed primary acknowledged write %d", primary.waiting[0])
		}
		w.acked[primary.waiting[0]], primary.waiting = true, primary.waiting[1:]
	}
}

func (w *world) loseMemory(db *database) {
	db.waiting = nil
	if kept := min(db.durable, len(db.data)); w.volatile {
		db.data = db.data[:kept+w.rand.IntN(len(db.data)-kept+1)]
	}
}

func (w *world) restartInPlace(db *database) {
	w.loseMemory(db)
	if w.bug == forgetDetach && !db.writable {
		db.source = db.lastSource
	}
	if w.bug == forgetSync {
		db.sync = false
	}
}

// rejoin clones the primary into an empty directory, or rewinds existing data to the common history.
func (w *world) rejoin(h *host, d *disk, duty state.Duty) reconcile.Rejoin {
	primary := w.reach(h, duty.PrimaryIP)
	switch {
	case primary == nil || !primary.writable:
		return reconcile.Rejoin{}
	case d.broken:
		return reconcile.Rejoin{NeedsRebuild: true}
	case len(d.data) == 0, w.bug != noRejoin && w.chance(0.5): // a rewind may also catch up
		d.data = slices.Clone(primary.data)
	case w.bug != noRejoin:
		for !isPrefix(d.data, primary.data) {
			d.data = d.data[:len(d.data)-1]
		}
	}
	d.durable = len(d.data)
	return reconcile.Rejoin{Term: duty.Term}
}

// command runs follow, detach, promote or status.
func (w *world) command(h *host, db *database, t reconcile.Task, duty state.Duty) state.DatabaseStatus {
	switch t.Command {
	case spec.CommandFollow:
		db.claim, db.source, db.lastSource = state.VolumeRole{Term: t.Order.Term}, duty.PrimaryIP, duty.PrimaryIP
	case spec.CommandDetach:
		if db.durable = len(db.data); w.bug != noDetach {
			db.source = ""
		}
	case spec.CommandPromote:
		db.claim, db.source, db.writable, db.durable = state.VolumeRole{Term: t.Order.Term, Primary: true}, "", true, len(db.data)
		db.lateSync = w.bug == earlyMark && t.Order.Sync && !db.sync
		if db.sync = t.Order.Sync && !db.lateSync; !db.sync {
			w.acknowledge(db, db.data)
		}
	default:
		return w.status(h, db, t.Order)
	}
	return state.DatabaseStatus{}
}

func (w *world) status(h *host, db *database, after state.Order) state.DatabaseStatus {
	s := state.DatabaseStatus{Position: int64(len(db.data)), HasPosition: true, Streaming: w.sourceOf(h) != nil}
	s.Findings = db.found
	if db.found.Predicate() != "" {
		s.Position, s.HasPosition = 0, false
	}
	for _, other := range w.hosts {
		if w.sourceOf(other) == db {
			s.Replicas++
		}
	}
	if w.bug == anyCandidate && after.Command == spec.CommandDetach {
		s.Position = math.MaxInt32
	}
	return s
}
