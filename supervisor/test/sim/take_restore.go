package sim

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// saved is a snapshot that an operator keeps, with the checker's record at that time.
type saved struct {
	view    *state.View
	sets    map[string]*setRecord
	volumes map[string]*volumeRecord
	ips     map[string]string
}

// keptSnapshots is how many operators keep.
const keptSnapshots = 3

// snapshots sometimes has an operator save or restore a snapshot.
func (w *World) snapshots() {
	switch n := w.keep.IntN(50); {
	case w.seed%3 != 0 || n > 1:
	case n == 0 && len(w.saved) > 0:
		w.submit(w.restore())
	default:
		w.save()
	}
}

// save keeps a snapshot of the committed state. It replaces a random one if operators keep enough.
func (w *World) save() {
	s := &saved{view: w.check.ref, sets: map[string]*setRecord{}, volumes: map[string]*volumeRecord{}, ips: maps.Clone(w.check.ips)}
	for k, x := range w.check.sets {
		s.sets[k] = x.copied()
	}
	for k, x := range w.check.volumes {
		v := *x
		s.volumes[k] = &v
	}
	w.say("a snapshot is saved at index %d", s.view.Index)
	if len(w.saved) < keptSnapshots {
		w.saved = append(w.saved, s)
		return
	}
	w.saved[w.keep.IntN(keptSnapshots)] = s
}

// copied is a copy that shares nothing that is changed.
func (s *setRecord) copied() *setRecord {
	c := *s
	c.spec.Replicas = &c.replicas
	return &c
}

// restore asks for a snapshot kept earlier, mostly in the incarnation that the cluster is in.
func (w *World) restore() state.Command {
	s := w.saved[w.keep.IntN(len(w.saved))]
	in := w.check.incarnation
	if w.keep.IntN(10) == 0 {
		in = "another"
	}
	c, err := state.NewRestore(s.view, w.uid("incarnation"), in)
	if err != nil {
		w.check.fail("S14", "a snapshot cannot be made of the View at index %d: %v", s.view.Index, err)
	}
	w.asked[c.Incarnation] = s
	return c
}

// takeRestore restores the definitions and lets epochs leap. No member's place, epoch, revision or directory changes.
func (c *checker) takeRestore(x *state.RestoreCluster) {
	if x.IfIncarnation != c.incarnation {
		c.fail("restore", "a restore asked for in incarnation %s was accepted in %s", x.IfIncarnation, c.incarnation)
	}

	s := c.world.asked[x.Incarnation]
	c.incarnation = x.Incarnation
	c.lastEp += state.EpochLeap

	var left []string // sets that exist now, but not in the snapshot
	for _, k := range slices.Sorted(maps.Keys(c.sets)) {
		if was := s.sets[k]; (was == nil || was.deleting) && !c.sets[k].deleting {
			left = append(left, k)
		}
	}
	for _, k := range slices.Sorted(maps.Keys(s.sets)) {
		if !s.sets[k].deleting && !c.keepsRestore(k, s.sets[k]) {
			c.restoreSet(k, s.sets[k].copied())
		}
	}
	for _, k := range left {
		c.sets[k].deleting = true
		c.sets[k].keepDirectories()
	}

	for _, k := range slices.Sorted(maps.Keys(s.volumes)) {
		c.restoreVolume(k, *s.volumes[k])
	}
	for _, id := range slices.Sorted(maps.Keys(s.ips)) {
		if _, has := c.ips[id]; !has && c.setOf(id) != nil && !slices.Contains(slices.Collect(maps.Values(c.ips)), s.ips[id]) {
			c.ips[id] = s.ips[id]
		}
	}
}

// keepDirectories sets the retention to Retain, because a restore deletes no directory.
func (s *setRecord) keepDirectories() {
	s.spec.VolumeRetention = spec.VolumeRetention{WhenScaled: spec.Retain, WhenDeleted: spec.Retain}
}

func (c *checker) restoreSet(k string, old *setRecord) {
	now := c.sets[k]
	old.accept = nil
	old.gone = nil
	old.shrunk = false
	if now != nil {
		if !slices.EqualFunc(now.spec.Volumes, old.spec.Volumes, func(a, b spec.VolumeSpec) bool { return a.Name == b.Name }) {
			return // the set was recreated with other volumes
		}
		if !now.deleting && now.hash == old.hash && sameSpec(now, old) {
			return
		}
		if original := c.ref.Set(namespace, strings.TrimPrefix(k, namespace+"/")).OriginalShape; original != nil {
			old.first = original.Shape.Volumes
		}
		now.setRevision(old.hash)
		old.isUndone = old.isUndone || now.isUndone
		old.current = now.current
		old.accept = now.accept
		old.gone = now.gone
		old.formed, old.marked = now.formed, now.marked
		old.uid = now.uid
		old.stop = now.stop
		old.keptStops = now.keptStops
		old.kinds = maps.Clone(old.kinds)
		maps.Copy(old.kinds, now.kinds) // it may go back to what it was since
	}

	for _, m := range c.setMembers(k) {
		if !old.wants(m.ordinal) {
			old.shrunk = true
			old.keepDirectories()
		}
	}
	c.defineAgain(k, old)
}

// sameSpec compares definitions as they are written.
func sameSpec(a, b *setRecord) bool {
	x, errX := json.Marshal(a.spec)
	y, errY := json.Marshal(b.spec)
	return errX == nil && errY == nil && string(x) == string(y)
}

// restoreVolume undoes a later release where possible. A deleted record comes back without its directory, so that no
// member gets an empty one. An abandoned volume stays so.
func (c *checker) restoreVolume(k string, old volumeRecord) {
	if old.given || old.phase == spec.VolumeReleasing {
		return
	}

	now := c.volumes[k]
	if aside := c.volumes[old.asideName(k)]; aside != nil && aside.aside && !aside.given {
		now = aside
	}
	if holder := c.volumes[claim(k)]; holder != nil && holder.uid == old.uid {
		now = holder
	}

	switch {
	case now != nil && now.uid == old.uid && now.phase == spec.VolumeReleasing && !now.emptying:
		now.undo = true
		c.nameBack(claim(k))
	case now != nil, old.aside, !old.made, c.nodes[old.node] == nil, c.abandoned(old.uid):
	default:
		old.phase, old.back = spec.VolumeRetained, true
		c.volumes[k] = &old
	}
}

// setOf is the set of an identity.
func (c *checker) setOf(id string) *setRecord {
	for k, s := range c.sets {
		for o := range 64 {
			if id == k+fmt.Sprintf("-%d", o) {
				return s
			}
		}
	}
	return nil
}

// accept plays the operator for a set that a restore has shrunk: it accepts as lost the unhealthy members that block
// the removals.
func (w *World) accept() {
	for _, o := range w.ops {
		k := namespace + "/" + o.name
		s := w.check.sets[k]
		if s == nil || s.deleting || !s.shrunk {
			continue
		}
		c := &state.ScaleSet{Namespace: namespace, Name: o.name, Replicas: s.replicas}
		for _, m := range w.check.setMembers(k) {
			if !s.wants(m.ordinal) && !w.check.healthy(m) {
				c.AcceptUnhealthy = append(c.AcceptUnhealthy, m.name())
			}
		}
		if len(c.AcceptUnhealthy) > 0 {
			w.submit(c)
		}
	}
}

// bringBack puts back the directories that were deleted before a restore, as an operator would from a backup.
func (w *World) bringBack() {
	for _, k := range slices.Sorted(maps.Keys(w.check.volumes)) {
		v := w.check.volumes[k]
		for _, h := range w.hosts {
			if v.back && h.name == v.node && h.dirs[v.uid] == nil {
				w.say("the directory %s of %s is brought back to %s", v.uid, v.identity, h.name)
				template, _, _ := strings.Cut(strings.TrimPrefix(k, namespace+"/"), "-")
				h.dirs[v.uid] = &dir{uid: v.uid, identity: v.identity, template: template, used: true}
				if record := w.check.ref.Volume(namespace, strings.TrimPrefix(k, namespace+"/")); record != nil {
					h.dirs[v.uid].class = record.StorageClass
				}
			}
		}
		v.back = false
	}
}
