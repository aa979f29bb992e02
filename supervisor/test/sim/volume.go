package sim

import (
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/agent/reconcile"
	"supd/supervisor/spec"
)

// tidy carries out the step that DiffVolume returns for a volume of this host.
func (h *host) tidy(v *state.Volume) {
	s, d := reconcile.DiffVolume(v), h.dirs[v.UID]
	if s == nil || d == nil || d.away || d.done(s.Do) {
		return
	}
	if s.Do == state.VolumeMarked {
		d.marked = true
		return
	}

	for _, p := range h.procs {
		if slices.Contains(p.dirs, d) && !h.world.planted.IgnoresLocks {
			return // its locks are held
		}
	}

	switch s.Do {
	case state.VolumeEmptied:
		h.world.check.emptied(h, d)
		delete(h.dirs, v.UID)
	case state.VolumeRestored:
		d.trashed = false
	case state.VolumeTrashed:
		d.trashed = true
		h.world.check.trashed(h, d)
	}
}

// done reports whether a directory that still exists shows the effect of a volume step.
func (d *dir) done(step string) bool {
	switch step {
	case state.VolumeMarked:
		return d.marked
	case state.VolumeRestored:
		return !d.trashed
	case state.VolumeTrashed:
		return d.trashed
	}
	return false
}

// volumeEvent returns what the View does not know yet about a volume of this host, or "".
func (h *host) volumeEvent(v *state.Volume) string {
	if v.Node != h.name {
		return ""
	}
	live := v.Phase == spec.VolumePending || v.Phase == spec.VolumeRetained || v.Phase == spec.VolumeBound
	switch s, d := reconcile.DiffVolume(v), h.dirs[v.UID]; {
	case d != nil && d.away:
		if d.missed && v.Reason == "" && v.Phase == spec.VolumeBound {
			return state.VolumeTrouble
		}
	case d != nil && v.Reason != "" && v.Phase == spec.VolumeBound:
		return state.VolumeMade // it is back
	case s != nil && (d == nil || d.done(s.Do)):
		return s.Do
	case !v.Made && d != nil && live:
		return state.VolumeMade
	}
	return ""
}
