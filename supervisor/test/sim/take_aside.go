package sim

import (
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// asideName returns the name of a volume whose claim name belongs to another volume.
func (v *volumeRecord) asideName(k string) string { return k + "." + v.uid[:min(8, len(v.uid))] }

func (v *volumeRecord) inTrash() bool { return v.phase == spec.VolumeReleasing && !v.undo }

// takeAside sets aside the released volumes of ordinals that the set desires again.
func (c *checker) takeAside(x *state.Reserve) {
	for _, slot := range x.Slots {
		for _, name := range templates {
			k := x.Namespace + "/" + spec.VolumeName(name, x.Set, slot.Ordinal)
			if v := c.volumes[k]; v != nil && v.inTrash() && slot.VolumeUIDs[name] != "" {
				c.setAside(k)
			}
		}
	}
}

func (c *checker) setAside(k string) {
	v := c.volumes[k]
	delete(c.volumes, k)
	v.aside = true
	c.volumes[v.asideName(k)] = v
	c.unhome(v.uid)
}

// nameBack returns a free name to the last released of the volumes that were brought back.
func (c *checker) nameBack(k string) {
	if holder := c.volumes[k]; holder != nil && !holder.inTrash() {
		return
	}
	var next *volumeRecord
	for _, name := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[name]
		broughtBack := v.aside && !v.given && !v.inTrash() && name == v.asideName(k)
		if broughtBack && (next == nil || v.at.After(next.at)) {
			next = v
		}
	}
	if next != nil {
		c.takeName(k, next)
	}
}

// takeName gives v the name k, unless its member is waiting for a new volume of that name.
func (c *checker) takeName(k string, v *volumeRecord) {
	template, _, _ := strings.Cut(strings.TrimPrefix(k, namespace+"/"), "-")
	if c.volumes[k] == nil && c.members[v.identity] != nil && named(c.setOf(v.identity).spec.Volumes, template) {
		return
	}
	if c.volumes[k] != nil {
		c.setAside(k)
	}
	delete(c.volumes, v.asideName(k))
	v.aside = false
	c.volumes[k] = v
}

// claim is the name that a volume has, had, or may have again.
func claim(k string) string {
	k, _, _ = strings.Cut(k, ".")
	return k
}
