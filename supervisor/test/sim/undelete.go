package sim

import (
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// deletion returns the deletion of a set. It can be undone in worlds whose operators do that.
func (w *World) deletion(set string) state.Command {
	c := &state.DeleteSet{Namespace: namespace, Name: set}
	if w.interventions != nil {
		c.Retention = state.Retention{Keep: spec.Duration(state.DefinitionKeep), Bytes: 1}
	}
	return c
}

// undelete cancels the deletion of a set, or brings back one of the deleted sets of that name.
func (w *World) undelete(set string) {
	var uids []string
	for _, uid := range slices.Sorted(maps.Keys(w.check.deleted)) {
		if w.check.deleted[uid].spec.ServiceName == set {
			uids = append(uids, uid)
		}
	}
	if s := w.check.sets[namespace+"/"+set]; s != nil && s.deleting {
		uids = []string{s.uid}
	}
	if len(uids) > 0 {
		w.submit(&state.Undelete{Kind: spec.KindStatefulSet, Namespace: namespace, Name: set, UID: uids[w.interventions.IntN(len(uids))]})
	}
}

func (c *checker) takeDelete(x *state.DeleteSet) {
	s := c.sets[x.Namespace+"/"+x.Name]
	if s.deleting {
		return
	}
	s.deleting, s.deletedAt = true, 0
	if x.Keep > 0 {
		s.deletedAt = c.ref.Index
	}
}

// takeUndelete wants a set again as it was, with its stops, and brings back what its deletion sent to the trash.
func (c *checker) takeUndelete(x *state.Undelete) {
	k := x.Namespace + "/" + x.Name
	s := c.sets[k]
	if s == nil {
		s = c.deleted[x.UID]
		delete(c.deleted, x.UID)
		s.accept = nil
		c.defineAgain(k, s)
	} else if !s.deleting || s.uid != x.UID {
		c.fail("S4", "a deleted set %s is brought back over the present one", k)
	}
	for _, v := range c.volumes {
		releasedByDeletion := s.deletedAt != 0 && v.releasedAt >= s.deletedAt && strings.HasPrefix(v.identity, k+"-")
		recoverable := v.inTrash() && !v.aside && !v.given && !v.emptying
		if releasedByDeletion && recoverable {
			v.undo = true
		}
	}
	s.deleting, s.deletedAt = false, 0

	// A set with leave hooks takes back the members whose scale-down the deletion has interrupted.
	if now := c.ref.Set(x.Namespace, x.Name); s.hooked() && now.Start() <= s.start && now.Start()+now.Replicas() >= s.start+s.replicas {
		s.start, s.replicas = now.Start(), now.Replicas()
		s.spec.Replicas, s.spec.Ordinals = &s.replicas, now.Spec.Ordinals
	}
}

// defineAgain makes an earlier definition the present one, for the checker and for the operators.
func (c *checker) defineAgain(k string, s *setRecord) {
	c.sets[k] = s
	for _, o := range c.world.ops {
		if namespace+"/"+o.name == k {
			o.fixed = &spec.StatefulSetSpec{ServiceName: s.spec.ServiceName, Network: s.spec.Network, Volumes: s.spec.Volumes}
		}
	}
}
