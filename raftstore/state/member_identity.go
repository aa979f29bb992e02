package state

import "slices"

// keepIdentity records the node, address and ports that an ordinal keeps from now on.
func (t *tx) keepIdentity(m *Member) {
	put(t, &t.ids, ordinalKey(m.Namespace, m.Set, m.Ordinal), &Identity{
		Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Node: m.Node, IP: m.IP, Ports: m.Ports,
	})
}

// moveIdentities changes the node of all identities on the node from.
func (t *tx) moveIdentities(from, to string) {
	for _, id := range slices.Collect(t.Identities()) {
		if id.Node == from {
			moved := *id
			moved.Node = to
			put(t, &t.ids, ordinalKey(id.Namespace, id.Set, id.Ordinal), &moved)
		}
	}
}

// dropIdentity frees an ordinal's address when neither set, member nor volume is left.
func (t *tx) dropIdentity(ns, set string, ordinal int) {
	if t.Set(ns, set) == nil && t.Member(ns, set, ordinal) == nil && !t.keepsVolume(ns, set, ordinal) {
		t.freeIdentity(ns, set, ordinal)
	}
}

func (t *tx) freeIdentity(ns, set string, ordinal int) {
	id := t.Identity(ns, set, ordinal)
	switch {
	case id == nil:
	case t.Supports(FreedAddresses):
		freed := *id
		freed.Freed = t.now
		put(t, &t.ids, ordinalKey(ns, set, ordinal), &freed)
	default: // a node without this feature deletes the record, so all nodes must
		del(t, &t.ids, ordinalKey(ns, set, ordinal))
	}
}
