package sim

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/lease"
	"supd/supervisor/keeper"
)

// host is a machine: what is on its disk, its keeper with the processes, and its
// daemon, each of which can fail independently.
type host struct {
	world    *World
	name, id string
	up       bool // has power
	cut      bool // no network
	paused   bool // the daemon is stopped and will continue
	skew     time.Duration

	// On disk.
	snapshot      []byte
	snapshotIndex int
	dirs          map[string]*dir          // by volume uid
	gaveUp        map[string]uint64        // epochs the keeper refuses, by identity
	ended         map[string]keeper.Status // the records of processes that have ended, by identity
	hooks         map[uint64]*hookRun      // by run
	artifacts     map[string]bool          // by key; false once deleted

	// The keeper's, gone with the machine.
	procs map[string]*process
	until time.Duration // the lease's end, as supd last reported it; -1: none
	boots int
	// orphaned: the host has no keeper; died are those that have ended since then.
	orphaned bool
	died     map[string]*process
	backAt   time.Duration // until then it is away, if it went for long
	lease    time.Duration // what it is configured to grant when it leads
	gone     bool          // noted on disk: the cluster has forgotten this host

	// The daemon's, gone with it.
	view  *state.View
	agent *agent
}

// dir is a volume's directory on a host's disk.
type dir struct {
	uid, identity, template string
	class                   string
	claim                   uint64
	write                   uint64 // the number of the last write that it holds, or torn
	unsynced                bool   // a copy has written data that a power cut would lose
	trashed                 bool
	used                    bool // a process has run on it
	marked                  bool // says on disk that it was abandoned
	away                    bool // its disk is not mounted
	missed                  bool // a start has not found it
}

func newHost(w *World, name string) *host {
	return &host{
		world: w, name: name, id: name + ".id", up: true, dirs: map[string]*dir{}, gaveUp: map[string]uint64{},
		ended: map[string]keeper.Status{}, hooks: map[uint64]*hookRun{}, procs: map[string]*process{}, until: -1,
		died: map[string]*process{}, lease: lease.Default, artifacts: map[string]bool{},
	}
}

// talks reports whether the host's daemon can be talked to.
func (h *host) talks() bool { return h.up && h.agent != nil && !h.cut && !h.paused }

// startDaemon restores the View from the snapshot on disk. The rest of the log follows once there is a leader.
func (w *World) startDaemon(h *host) {
	if !h.up || h.agent != nil || h.away() {
		return
	}
	h.view = state.New()
	if h.snapshot != nil {
		v, err := state.ReadSnapshot(bytes.NewReader(h.snapshot))
		if err != nil {
			w.check.fail("S14", "%s cannot read its snapshot: %v", h.name, err)
			return
		}
		h.view = v
		w.check.hash(h)
	}
	h.paused = false
	h.agent = newAgent(h)
	if w.clocks != nil {
		w.clocks.Restart(h.name)
	}
	w.say("supd of %s starts (run %s) at index %d", h.name, h.agent.run, h.view.Index)
}

func (w *World) killDaemon(h *host) {
	if h.agent == nil {
		return
	}
	w.say("supd of %s is killed", h.name)
	h.agent = nil
	h.view = nil
	h.paused = false
	if w.lead != nil && w.lead.host == h {
		w.depose("its supd was killed")
	}
}

// follow applies some of the log that this host has not applied yet.
func (h *host) follow() {
	if !h.talks() || h.world.lead == nil || h.world.check.forgotten[h.id] {
		return // the log is not replicated to a forgotten host
	}
	behind := len(h.world.log) - int(h.view.Index)
	if behind <= 0 {
		return
	}
	n := behind
	if !h.world.faultsOver {
		n = h.world.rng.IntN(behind + 1)
	}
	h.catchUp(int(h.view.Index) + n)
}

func (h *host) catchUp(to int) {
	if h.view == nil {
		return
	}
	for int(h.view.Index) < to && h.world.check.broken == nil {
		i := h.view.Index + 1
		e, err := state.Decode(h.world.log[i-1])
		if err != nil {
			h.world.check.fail("S14", "%s cannot decode entry %d: %v", h.name, i, err)
			return
		}
		v, res := h.world.machine.Apply(h.view, i, e)
		h.view = v
		h.world.check.applied(h, i, res)
	}
}

// saveSnapshot writes the View to disk, as Raft does now and then.
func (h *host) saveSnapshot() {
	if h.view == nil || h.view.Index == 0 {
		return
	}
	var b bytes.Buffer
	if err := h.view.WriteSnapshot(&b); err != nil {
		h.world.check.fail("S14", "%s cannot write a snapshot: %v", h.name, err)
		return
	}
	h.snapshot, h.snapshotIndex = b.Bytes(), int(h.view.Index)
	h.world.say("snapshot on %s at index %d", h.name, h.view.Index)
}

// powerOff takes everything but the disk.
func (w *World) powerOff(h *host) {
	if !h.up {
		return
	}
	w.say("%s loses power", h.name)
	w.killDaemon(h)
	for _, id := range slices.Sorted(maps.Keys(h.procs)) {
		h.die(h.procs[id], true)
	}
	h.up = false
	h.until = -1
	h.orphaned = true
	h.boots++
	h.loseUnsynced()
}

func (w *World) powerOn(h *host) {
	if h.up {
		return
	}
	w.say("%s has power again", h.name)
	h.up = true
	w.startKeeper(h)
	if w.disks != nil && w.disks.IntN(2) == 0 {
		w.unmount(h) // a disk did not come back with it
	}
}
