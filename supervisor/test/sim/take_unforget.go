package sim

import (
	"maps"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// keptNode is what a host had when it was forgotten.
type keptNode struct {
	name     string
	record   nodeRecord
	at       uint64 // the entry
	members  map[string]keptMember
	released map[string]*volumeRecord
}

type keptMember struct {
	epoch   uint64
	seen    state.Observation
	vouched uint64
}

func (c *checker) keepNode(x *state.ForgetNode, n *nodeRecord) *keptNode {
	k := &keptNode{name: x.Name, record: *n, at: c.ref.Index, members: map[string]keptMember{}, released: map[string]*volumeRecord{}}
	c.kept[x.ID] = k
	return k
}

// takeUnforget makes a host Lost again, with what was not replaced since. Only members that were taken over stay
// vouched for there; the others may run in one place only.
func (c *checker) takeUnforget(x *state.UnforgetNode) {
	k := c.kept[x.Node]
	if k == nil {
		return // a repeated command
	}

	delete(c.kept, x.Node)
	delete(c.forgotten, x.Node)
	n := k.record
	n.state = spec.NodeLost
	c.nodes[k.name] = &n

	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		m := c.members[id]
		if m.node != x.Node {
			continue
		}
		m.node = k.name
		if was, ok := k.members[id]; ok && was.epoch == m.epoch {
			m.seen, c.vouched[x.Node+" "+id] = was.seen, was.vouched
			if m.ready() {
				m.readySince = c.logNow
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[name]
		if v.node != x.Node {
			continue
		}
		v.node = k.name
		m := c.members[v.identity]
		abandonedSince := v.given && v.gaveAt > k.at
		replaced := c.volumes[claim(name)] != nil || (m != nil && m.node != k.name)
		if !abandonedSince || replaced {
			continue
		}
		v.phase = spec.VolumeRetained
		v.given = false
		v.aside = false
		if m != nil && c.uses(m, claim(name)) {
			v.phase = spec.VolumeBound
		}
		delete(c.volumes, name)
		c.volumes[claim(name)] = v
		c.rehome(x.Node, v)
	}

	for _, name := range slices.Sorted(maps.Keys(k.released)) {
		v := *k.released[name]
		if c.volumeOf(&dir{uid: v.uid}) != nil {
			continue // a cluster restore has recorded it again
		}
		if c.volumes[name] != nil {
			v.aside = true
			name = v.asideName(claim(name))
		}
		if c.volumes[name] != nil {
			continue
		}
		c.volumes[name] = &v
		if !v.aside && !v.given { // a directory that was abandoned before its release has no ordinal
			c.rehome(x.Node, &v)
		}
	}
}

// uses reports whether a member's set, or its present start, names a volume.
func (c *checker) uses(m *memberRecord, volume string) bool {
	s := c.sets[namespace+"/"+m.set]
	if s == nil {
		return false
	}
	for _, vs := range union(s.spec.Volumes, s.kinds[m.revision].Volumes) {
		if namespace+"/"+spec.VolumeName(vs.Name, m.set, m.ordinal) == volume {
			return true
		}
	}
	return false
}

// rehome records again that a used directory belongs to its ordinal.
func (c *checker) rehome(host string, v *volumeRecord) {
	for _, h := range c.world.hosts {
		d := h.dirs[v.uid]
		if h.id != host || d == nil || !d.used {
			continue
		}
		if k := d.identity + " " + d.template; c.homes[k].uid == "" {
			c.homes[k] = homeDir{h.name, v.uid}
		}
	}
}
