package sim

import (
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// takeSnapshotRestore returns a set to the members and directories of its snapshot. No directory that was written
// after the snapshot may remain where a member would get it.
func (c *checker) takeSnapshotRestore(x *state.SwitchVolumes) {
	setKey := x.Namespace + "/" + x.Set
	nodeOf, restored := c.useRestoredCopies(x.Set)

	s, ordinals := c.sets[setKey], slices.Sorted(maps.Keys(nodeOf))
	s.start = ordinals[0]
	s.replicas = len(ordinals)
	s.accept = nil
	s.gone = nil
	s.spec.Replicas, s.spec.Ordinals = &s.replicas, c.ref.Set(x.Namespace, x.Set).Spec.Ordinals

	var snapshotWrites uint64
	for _, v := range restored {
		snapshotWrites = c.writesAtSnapshot[v.source]
	}
	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[k]
		set, ordinal := v.member()
		if set != x.Set || restored[claim(k)] != nil || v.given || v.phase == spec.VolumeReleasing {
			continue
		}
		name := strings.TrimPrefix(k, namespace+"/")
		now := c.ref.Volume(namespace, name)
		switch {
		case v.phase == spec.VolumeBound && s.wants(ordinal):
			c.replace(k, &volumeRecord{uid: derivedUID(x.Operation, name), node: nodeOf[ordinal], identity: v.identity, phase: spec.VolumeBound})
		case v.phase == spec.VolumeBound || now == nil || now.GivenUp():
			c.abandonForRestore(k)
		case c.lastWrite[v.uid] > snapshotWrites:
			c.fail("D1", "a restore leaves %s, which was written after the snapshot", k)
		}
	}

	for _, m := range c.setMembers(setKey) {
		id := key(namespace, m.set, m.ordinal)
		c.gone(id, "is restored")
		m.node, m.fresh = nodeOf[m.ordinal], false
		if s.wants(m.ordinal) && m.desired != state.DesiredGone && !m.left {
			continue
		}
		delete(c.members, id)
		for _, k := range c.volumesOf(id, spec.VolumeBound) {
			c.volumes[k].phase = spec.VolumeRetained
		}
	}
}

// useRestoredCopies gives the claim names to a set's copies. It returns their nodes by ordinal, and the copies by claim.
func (c *checker) useRestoredCopies(set string) (nodeOf map[int]string, restored map[string]*volumeRecord) {
	nodeOf, restored = map[int]string{}, map[string]*volumeRecord{}
	for k, v := range c.volumes {
		if of, ordinal := v.member(); of == set && v.phase == spec.VolumeCopying && !v.ofRetained {
			nodeOf[ordinal], restored[claim(k)] = v.node, v
			delete(c.volumes, k)
		}
	}

	for k, v := range restored {
		c.lastWrite[v.uid] = c.lastWrite[v.source]
		v.phase = spec.VolumeBound
		v.given = false
		v.made = true
		if c.members[v.identity] == nil {
			v.phase = spec.VolumeRetained
		}
		switch old := c.volumes[k]; {
		case old == nil:
		case old.phase == spec.VolumeReleasing:
			c.setAside(k)
		case old.phase == spec.VolumeRetained:
			c.abandonForRestore(k)
		}
		c.replace(k, v)
	}
	return nodeOf, restored
}

func (c *checker) abandonForRestore(k string) {
	v := c.volumes[k]
	delete(c.volumes, k)
	c.unhome(v.uid)
	v.phase = spec.VolumeAbandoned
	v.given = true
	v.gaveAt = c.ref.Index
	v.aside = false
	c.volumes[v.asideName(claim(k))] = v
}

// member returns the set and the ordinal that the directory belongs to.
func (v *volumeRecord) member() (set string, ordinal int) {
	set, ordinal, _ = spec.SplitMember(strings.TrimPrefix(v.identity, namespace+"/"))
	return set, ordinal
}
