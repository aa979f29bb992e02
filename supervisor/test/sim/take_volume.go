package sim

import (
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// takeVolume checks that only unbound volumes are released, and that none is emptied before its time.
func (c *checker) takeVolume(cmd state.Command) {
	switch x := cmd.(type) {
	case *state.ReleaseVolume:
		v := c.volumes[x.Namespace+"/"+x.Name]
		if v == nil {
			c.fail("S4", "%s was released, which is no volume", x.Name)
			return
		}
		if x.WholeSnapshot {
			for _, name := range c.partsOf(v.snapshot) {
				c.takeVolume(&state.ReleaseVolume{Namespace: x.Namespace, Name: name, At: x.At})
			}
			return
		}
		if c.forgotten[v.node] {
			delete(c.volumes, x.Namespace+"/"+x.Name)
			c.unhome(v.uid)
			c.forgetIP(v.identity)
			c.nameBack(claim(x.Namespace + "/" + x.Name))
			return
		}
		if v.phase == spec.VolumeBound {
			c.fail("S3", "%s was released while it is held by %s", x.Name, v.identity)
		}
		if v.emptying || (v.phase == spec.VolumeReleasing && !v.undo && !x.At.Before(v.at)) {
			return
		}
		v.phase = spec.VolumeReleasing
		v.at = x.At
		v.undo = false
		v.releasedAt = c.ref.Index
		c.nameBack(claim(x.Namespace + "/" + x.Name))

	case *state.UndoRelease:
		v := c.volumes[x.Namespace+"/"+x.Name]
		if v == nil {
			c.fail("S4", "%s was brought back, which is no volume", x.Name)
			return
		}
		if x.WholeSnapshot {
			for _, name := range c.partsOf(v.snapshot) {
				if c.volumes[x.Namespace+"/"+name].phase == spec.VolumeReleasing {
					c.takeVolume(&state.UndoRelease{Namespace: x.Namespace, Name: name})
				}
			}
			return
		}
		if v.emptying {
			c.fail("S3", "the release of %s was taken back too late", x.Name)
		}
		v.undo = true
		k := claim(x.Namespace + "/" + x.Name)
		holder := c.volumes[k]
		nameIsFree := holder == nil || holder.inTrash() || (holder.phase == spec.VolumeRetained && !holder.made)
		if v.aside && nameIsFree {
			c.takeName(k, v)
		}

	case *state.EmptyVolume:
		v := c.volumes[x.Namespace+"/"+x.Name]
		if v == nil {
			c.fail("S4", "%s may be emptied, which is no volume", x.Name)
			return
		}
		if v.phase != spec.VolumeReleasing || v.undo || !v.trashed || c.logNow.Before(v.at) {
			c.fail("S3", "%s may be emptied: %s, undo=%v, trashed=%v, its time is %s", x.Name, v.phase, v.undo, v.trashed, v.at)
		}
		v.emptying = true
	}
}

// partsOf returns the names of a snapshot's volumes.
func (c *checker) partsOf(snapshot string) (names []string) {
	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		if c.volumes[k].snapshot == snapshot {
			names = append(names, strings.TrimPrefix(k, namespace+"/"))
		}
	}
	return names
}
