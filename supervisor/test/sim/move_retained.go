package sim

import (
	"maps"
	"math/rand/v2"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// enableRetainedMoves lets operators move retained volumes in a world that has copies.
func (w *World) enableRetainedMoves() { w.retainedMoves = rand.New(rand.NewPCG(w.seed, 23)) }

// requestRetainedMoves sometimes retains volumes, moves them, or disturbs such a move.
func (w *World) requestRetainedMoves() {
	r, v := w.retainedMoves, w.check.ref
	if r == nil || r.IntN(3) > 0 {
		return
	}
	retained := xslices.Filter(slices.Collect(v.Volumes(namespace)), func(vol *state.Volume) bool { return vol.Phase == spec.VolumeRetained })
	if len(retained) == 0 {
		if r.IntN(4) == 0 {
			w.submit(&state.ScaleSet{Namespace: namespace, Name: w.ops[1].name, Replicas: 1})
		}
		return
	}

	vol := retained[r.IntN(len(retained))]
	switch n, move := r.IntN(16), v.MoveOf(vol); {
	case n == 0:
		w.submit(&state.ScaleSet{Namespace: namespace, Name: vol.Set, Replicas: 2})
	case move == nil:
		w.submit(&state.BeginRetainedMove{Namespace: namespace, Volume: vol.Name(), Operation: w.uid("op"), To: w.hosts[r.IntN(len(w.hosts))].name})
	case n%4 == 1:
		w.submit(&state.CancelRetainedMove{Namespace: namespace, Set: vol.Set, Ordinal: vol.Ordinal, Operation: move.Operation})
	case n == 2:
		w.submit(&state.ReleaseVolume{Namespace: namespace, Name: vol.Name(), At: w.deadline(trashKeep)})
	}
}

// followRetainedCopy updates the record of the copy k of a retained volume. Any entry may end its move. The copy may
// exist, or replace its source, only while that source is still retained.
func (c *checker) followRetainedCopy(k string, copied *volumeRecord) {
	now, exists := xslices.Find(slices.Collect(c.ref.Volumes(namespace)), func(vol *state.Volume) bool { return vol.UID == copied.uid })
	sourceKey, _ := xslices.Find(slices.Sorted(maps.Keys(c.volumes)), func(other string) bool { return c.volumes[other].uid == copied.source })

	switch source := c.volumes[sourceKey]; {
	case !exists && c.forgotten[copied.node]:
		delete(c.volumes, k)
	case !exists:
		c.fail("D1", "the record of the copy %s is gone", k)
	case now.Phase == spec.VolumeReleasing:
		copied.phase, copied.at = spec.VolumeReleasing, c.logNow
	case source == nil || source.phase != spec.VolumeRetained:
		c.fail("D2", "the copy %s is %s although its source is no longer retained: %+v", k, now.Phase, source)
	case now.Phase != spec.VolumeCopying:
		c.switchRetained(k, sourceKey)
	}
}

// switchRetained puts a copy in the place of its retained source. It must hold the source's last write.
func (c *checker) switchRetained(copyKey, sourceKey string) {
	copied, source := c.volumes[copyKey], c.volumes[sourceKey]
	if c.frozen {
		c.fail("freeze", "%s has moved while the cluster is frozen", sourceKey)
	}
	c.accepted["the switch of a retained volume"]++
	c.lastWrite[copied.uid] = c.lastWrite[source.uid]
	copied.phase, copied.at = spec.VolumeRetained, source.at
	copied.given, copied.made = false, true

	if !source.aside {
		delete(c.volumes, copyKey)
		c.replace(sourceKey, copied)
		return
	}
	copied.aside, source.aside = true, false
	source.phase = spec.VolumeAbandoned
	source.given, source.gaveAt = true, c.ref.Index
}
