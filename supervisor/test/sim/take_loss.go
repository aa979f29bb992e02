package sim

import (
	"maps"
	"slices"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// away reports whether a node is Lost or forgotten.
func (c *checker) away(node string) bool {
	n := c.nodes[node]
	return n == nil || n.state == spec.NodeLost
}

func (c *checker) draining(node string) bool {
	n := c.nodes[node]
	return n != nil && n.draining
}

// hostID is the id of the host that has a node's name now, or of the forgotten one.
func (c *checker) hostID(node string) string {
	if n := c.nodes[node]; n != nil {
		return n.id
	}
	return node
}

// booted marks the members of a rebooted host as not ready, and those of a host that promises no fences as unfenced.
func (c *checker) booted(n *nodeRecord, x *state.Node) {
	for _, m := range c.members {
		m.seen.Fenced = m.seen.Fenced && (x.Fences || m.node != x.Name)
	}
	if n.boot != "" && x.Boot != "" && n.boot != x.Boot {
		for _, id := range slices.Sorted(maps.Keys(c.members)) {
			if m := c.members[id]; m.node == x.Name && m.seen.Epoch == m.epoch {
				m.seen.Ready, m.seen.Steady = false, false
			}
		}
	}
	n.boot = x.Boot
}

// over notes that an operator vouches for the end of a member's epoch.
func (c *checker) over(id string, m *memberRecord) {
	if m.epoch == 0 {
		return
	}
	k := c.hostID(m.node) + " " + id
	c.vouched[k] = max(c.vouched[k], m.epoch)
	m.seen = state.Observation{Epoch: m.epoch, Phase: spec.MemberStopped}
}

// takeTakeOver checks that a member moves only when it does not run. It looks at the processes, not at reports.
func (c *checker) takeTakeOver(x *state.TakeOver) {
	id := key(x.Namespace, x.Set, x.Slot.Ordinal)
	m, s := c.members[id], c.sets[x.Namespace+"/"+x.Set]
	for _, h := range c.world.hosts {
		if p := h.procs[id]; p != nil && !c.excused(h, p) {
			c.fail("S1", "%s is taken over by %s while epoch %d runs on %s", id, x.Slot.Node, p.epoch, h.name)
		}
	}
	if n := c.nodes[x.Slot.Node]; n == nil || n.state != spec.NodeReady || n.cordoned {
		c.fail("placement", "%s is taken over by %s, which takes no members", id, x.Slot.Node)
	}
	if old := c.ips[id]; old != x.Slot.IP {
		c.fail("S12", "%s had the address %s and is taken over with %s", id, old, x.Slot.IP)
	}

	for _, vs := range s.spec.Volumes {
		name := spec.VolumeName(vs.Name, x.Set, x.Slot.Ordinal)
		if v := c.volumes[namespace+"/"+name]; v != nil && v.node != x.Slot.Node && c.homes[id+" "+vs.Name].uid != "" {
			c.fail("S4", "%s is taken over by %s, its %s is on %s", id, x.Slot.Node, name, v.node)
			continue
		} else if v == nil {
			m.fresh = true
		}
		c.bind(id, name, x.Slot, vs.Name)
	}

	c.leave(id, s, x.Slot.Node)
	m.node, m.seen = x.Slot.Node, state.Observation{Epoch: m.epoch, Phase: spec.MemberStopped}
}

// takeForget checks that a node is forgotten only if it is Lost, or cordoned and empty.
func (c *checker) takeForget(x *state.ForgetNode) {
	n := c.nodes[x.Name]
	if n == nil || n.id != x.ID {
		return // a repeated command
	}

	empty := n.cordoned
	kept := c.keepNode(x, n)
	for _, id := range slices.Sorted(maps.Keys(c.members)) {
		m := c.members[id]
		if m.node != x.Name {
			continue
		}
		empty = false
		kept.members[id] = keptMember{epoch: m.epoch, seen: m.seen, vouched: c.vouched[x.ID+" "+id]}
		c.over(id, m)
		m.node = x.ID
	}
	if n.state != spec.NodeLost && !empty {
		c.fail("S1", "%s is forgotten while it is %s, cordoned=%v", x.Name, n.state, n.cordoned)
	}

	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[k]
		switch {
		case v.node != x.Name:
		case v.phase == spec.VolumeReleasing:
			kept.released[k] = v
			delete(c.volumes, k)
			c.unhome(v.uid)
			c.forgetIP(v.identity)
			c.nameBack(claim(k))
		default:
			v.node = x.ID
		}
	}

	c.forgotten[x.ID] = true
	delete(c.nodes, x.Name)
}

// takeAbandon checks that a directory is abandoned only if its node is away or cannot find it. Only the first case
// vouches for the end of its member.
func (c *checker) takeAbandon(x *state.AbandonVolume) {
	k := x.Namespace + "/" + x.Name
	v := c.volumes[k]
	if v == nil || v.given {
		return
	}
	if c.away(v.node) == x.Missing || (x.Missing && !v.missing) {
		c.fail("S3", "%s is abandoned while its node %s is %s, missing there: %v", x.Name, v.node, c.nodes[v.node].state, v.missing)
	}

	m := c.members[v.identity]
	switch {
	case m == nil || m.node != v.node || v.phase == spec.VolumeRetained:
	case !x.Missing:
		c.over(v.identity, m)
	case m.desired == state.DesiredRun:
		m.desired = state.DesiredStop
	}

	v.released = v.phase == spec.VolumeReleasing
	v.phase = spec.VolumeAbandoned
	v.given = true
	v.gaveAt = c.ref.Index
	v.undo = false
	v.at = time.Time{}
	delete(c.volumes, k)
	v.aside = false
	c.volumes[v.asideName(claim(k))] = v
	c.unhome(v.uid)
	c.forgetIP(v.identity)
}

// unhome forgets that an abandoned directory belongs to an ordinal.
func (c *checker) unhome(uid string) {
	for _, k := range slices.Sorted(maps.Keys(c.homes)) {
		if c.homes[k].uid == uid {
			delete(c.homes, k)
		}
	}
}

// awaitsFailover reports whether a member without directories has ended with the lease of its Lost node.
func (c *checker) awaitsFailover(s *setRecord, m *memberRecord) bool {
	for _, v := range c.volumes {
		if v.identity == key(namespace, m.set, m.ordinal) && v.phase == spec.VolumeBound {
			return false
		}
	}
	fenced := m.epoch != 0 && m.seen.Epoch == m.epoch && m.seen.Fenced
	return len(s.spec.Volumes) == 0 && c.away(m.node) && fenced
}
