package sim

import (
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// The checker reads from the View which copies exist and which operations have ended. It decides itself what a switch
// must do and what each directory must then contain.

// followCopies updates the record after an accepted entry. It checks that a copy ends only in a switch, a snapshot or a
// cancellation.
func (c *checker) followCopies(cmd state.Command) {
	for v := range c.ref.Copies() {
		if k := v.Namespace + "/" + v.Name(); c.volumes[k] == nil {
			c.volumes[k] = &volumeRecord{
				uid: v.UID, node: v.Node, identity: key(v.Namespace, v.Set, v.Ordinal), phase: spec.VolumeCopying,
				given: true, gaveAt: c.ref.Index, source: v.Copy.Source, ofRetained: v.Copy.Retained != nil,
			}
		}
	}

	cancels := false
	switch cmd.(type) {
	case *state.CancelCopy, *state.AdoptVolume, *state.DropMember:
		cancels = true
	}
	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[k]
		if v.phase != spec.VolumeCopying {
			continue
		}
		if v.ofRetained {
			c.followRetainedCopy(k, v)
			continue
		}
		switch now := c.ref.Volume(namespace, strings.TrimPrefix(k, namespace+"/")); {
		case now == nil && cancels && c.forgotten[v.node]:
			delete(c.volumes, k)
		case now != nil && now.Phase == spec.VolumeCopying:
		case now != nil && now.Phase == spec.VolumeReleasing && cancels:
			v.phase, v.at = spec.VolumeReleasing, c.logNow
		case now != nil && now.Phase == spec.VolumeSnapshot:
			v.snapshot = now.Snapshot.Operation
			c.takeSnapshotOf(claim(k), v)
		default:
			c.fail("D1", "%s has ended the copy %s, which is now %+v", name(cmd), k, now)
		}
	}

	for _, m := range c.members {
		if now := c.ref.Member(namespace, m.set, m.ordinal); now == nil || now.Move == nil {
			m.move, m.stoppedForMove = nil, false
		}
	}
}

// takeSnapshotOf checks that a snapshot is completed while no member of its set runs. It must hold the latest write.
func (c *checker) takeSnapshotOf(k string, v *volumeRecord) {
	live, m := c.volumes[k], c.members[v.identity]
	if live == nil || m == nil {
		c.fail("D1", "%s is in a snapshot although its member does not use it", k)
		return
	}
	for _, other := range c.setMembers(namespace + "/" + m.set) {
		c.gone(key(namespace, other.set, other.ordinal), "is in a snapshot")
	}
	v.phase, v.made = spec.VolumeSnapshot, true
	c.lastWrite[v.uid] = c.lastWrite[live.uid]
	c.writesAtSnapshot[v.uid] = c.world.writes
}

// takeSwitch gives a member that moves, or every member of a set that is restored, its new directories.
func (c *checker) takeSwitch(x *state.SwitchVolumes) {
	if x.Ordinal == nil {
		c.takeSnapshotRestore(x)
		return
	}
	m := c.members[key(x.Namespace, x.Set, *x.Ordinal)]
	if m.move == nil || m.move.Operation != x.Operation {
		c.fail("D2", "%s switches volumes although no move of it is in progress", m.name())
		return
	}
	if n := c.nodes[m.move.To]; n == nil || n.state != spec.NodeReady || (n.cordoned && m.move.To != m.node) {
		c.fail("placement", "%s moves to %s, which takes no members", m.name(), m.move.To)
	}
	if m.move.Rebuild {
		c.switchToEmpty(m)
	} else {
		c.switchToCopies(m)
	}
	m.node = m.move.To
}

// switchToCopies replaces each of m's directories with its copy, which must hold the latest write.
func (c *checker) switchToCopies(m *memberRecord) {
	id := key(namespace, m.set, m.ordinal)
	c.gone(id, "switches to copies")
	uncopied := c.volumesOf(id, spec.VolumeBound)
	for _, k := range c.volumesOf(id, spec.VolumeCopying) {
		v := c.volumes[k]
		delete(c.volumes, k)
		c.lastWrite[v.uid] = c.lastWrite[c.volumes[claim(k)].uid]
		v.phase = spec.VolumeBound
		v.given = false
		v.made = true
		m.node = v.node
		c.replace(claim(k), v)
		uncopied = slices.DeleteFunc(uncopied, func(live string) bool { return live == claim(k) })
	}
	if len(uncopied) > 0 {
		c.fail("D1", "%s switches to copies, but %v have none", id, uncopied)
	}
}

// switchToEmpty replaces each of m's directories with a new one.
func (c *checker) switchToEmpty(m *memberRecord) {
	id := key(namespace, m.set, m.ordinal)
	c.gone(id, "is rebuilt")
	for _, k := range c.volumesOf(id, spec.VolumeBound) {
		uid := derivedUID(m.move.Operation, strings.TrimPrefix(k, namespace+"/"))
		c.replace(k, &volumeRecord{uid: uid, node: m.move.To, identity: id, phase: spec.VolumeBound})
	}
	m.fresh = true
}

// replace makes v the live directory of the volume k. The previous one is kept if its node has reported it.
func (c *checker) replace(k string, v *volumeRecord) {
	if old := c.volumes[k]; old != nil {
		c.unhome(old.uid)
		if old.made {
			old.phase = spec.VolumeAbandoned
			old.given = true
			old.gaveAt = c.ref.Index
			c.volumes[old.asideName(k)] = old
		}
	}
	c.volumes[k] = v
	c.rehome(c.hostID(v.node), v)
}

// volumesOf returns the keys of an identity's volumes in one phase.
func (c *checker) volumesOf(id, phase string) (keys []string) {
	for k, v := range c.volumes {
		if movesAlone := v.phase == spec.VolumeCopying && v.ofRetained; v.identity == id && v.phase == phase && !movesAlone {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}

// checkLive checks that the View has the same live directories as the record, one for each volume (D1).
func (c *checker) checkLive() {
	live := map[string]bool{}
	for v := range c.ref.Volumes(namespace) {
		if v.Phase != spec.VolumeBound && v.Phase != spec.VolumePending {
			continue
		}
		k := namespace + "/" + v.ClaimName()
		if want := c.volumes[k]; live[k] || want == nil || want.uid != v.UID || want.node != v.Node {
			c.fail("D1", "the directory %s on %s is live for %s, want only %+v", v.UID, v.Node, k, want)
		}
		live[k] = true
	}
	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		if c.volumes[k].phase == spec.VolumeBound && !live[k] {
			c.fail("D1", "%s has no live directory, want %s", k, c.volumes[k].uid)
		}
	}
}

// checkContent checks that a member starts on the data that it wrote last, or on what an operator has put in its place (D2).
func (c *checker) checkContent(p *process, d *dir) {
	if want := c.lastWrite[d.uid]; d.write != want {
		c.fail("D2", "%s starts on %s, whose last write is %d, want %d", p.identity, d.uid, d.write, want)
	}
}

// drainStops reports whether a drain keeps m from running. One that moves members lets those with volumes run until then.
func (c *checker) drainStops(m *memberRecord) bool {
	if !c.draining(m.node) {
		return false
	}
	hasVolumes := len(c.sets[namespace+"/"+m.set].spec.Volumes) > 0 || len(c.volumesOf(key(namespace, m.set, m.ordinal), spec.VolumeBound)) > 0
	return !c.nodes[m.node].drainMoves || m.epoch == 0 || !hasVolumes
}

// unended lists the operations that are in progress, and the cancelled copies that are not deleted yet.
func (c *checker) unended() (out []string) {
	for m := range c.ref.Members(namespace) {
		if m.Move != nil {
			out = append(out, "the "+m.Move.Noun()+" of "+m.Name()+" has not ended")
		}
	}
	for v := range c.ref.Volumes(namespace) {
		if v.Copy != nil {
			out = append(out, "the copy "+v.Name()+" is still "+v.Phase)
		}
	}
	return out
}
