package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// enableRestores lets operators restore sets from archives, correct such a restore and abandon it. Call it after EnableArchives.
func (w *World) enableRestores() {
	w.backups.archives.restores = true
	w.enableInterventions()
}

func (w *World) hasRestores() bool { return w.hasArchives() && w.backups.archives.restores }

// requestRestore sometimes sends what supctl restore does, or the stop that precedes it.
func (w *World) requestRestore() {
	if !w.hasRestores() || w.faultsOver || w.backups.rng.IntN(4) > 0 {
		return
	}
	r := w.backups.rng
	o := w.ops[r.IntN(len(w.ops))]
	if s := w.check.sets[namespace+"/"+o.name]; s != nil && s.stop == nil && r.IntN(2) == 0 {
		w.submit(w.stop(o.name, r))
		return
	}

	put := w.define(o, kindGood)
	put.Restore = []spec.RestoreAction{spec.RunRestore, spec.ReplaceData, spec.ReplaceData, spec.AbandonRestore}[r.IntN(4)]
	if put.Restore != spec.AbandonRestore {
		put.Spec.Replicas = new(1)
		put.Spec.Restore = &spec.RestoreSpec{From: "/backups", Set: fmt.Sprint("source", o.version)}
	}
	w.submit(put)
}

// addRestore keeps a pending restore in an ordinary definition, as resolving does. The restore can change before the entry arrives.
func (w *World) addRestore(put *state.PutSet) {
	if stored := w.check.ref.Set(put.Namespace, put.Name); put.Restore == "" && stored.RestorePending() {
		put.Spec.Restore, put.Restore = stored.Spec.Restore, spec.KeepRestore
	}
	put.Template.Restore = put.Spec.Restore
}

// checkRestoresLast checks that only an explicit command ends a pending restore.
func (c *checker) checkRestoresLast(before *state.View, cmd state.Command) {
	if put, isPut := cmd.(*state.PutSet); isPut && put.Restore == spec.AbandonRestore {
		return
	}

	for was := range before.Sets("") {
		if is := c.ref.Set(was.Meta.Namespace, was.Meta.Name); was.RestorePending() && is != nil && is.Spec.Restore == nil {
			c.fail("archive", "%s makes %s forget its pending restore", name(cmd), was.Meta.Name)
		}
	}
}

// keepsRestore reports whether a snapshot of the cluster must leave a set alone, because it would change a pending restore.
func (c *checker) keepsRestore(k string, saved *setRecord) bool {
	name := strings.TrimPrefix(k, namespace+"/")
	present := c.ref.Set(namespace, name)
	if present == nil {
		return c.world.hasRestores() // the set was deleted during its restore
	}
	return present.RestorePending() && (saved.spec.Restore == nil || *saved.spec.Restore != *present.Spec.Restore)
}

// takeRestoreAction is takeSet for an entry of supctl restore.
func (c *checker) takeRestoreAction(x *state.PutSet, res state.Result) {
	c.accepted["PutSet "+string(x.Restore)]++
	if x.Restore == spec.ReplaceData {
		c.takeReplacedData(x)
	}
	c.takeSet(x, res)

	s, stored := c.sets[x.Namespace+"/"+x.Name], c.ref.Set(x.Namespace, x.Name)
	s.current, s.paused, s.halted = stored.Current, stored.Paused != nil, stored.FailedReload != nil
	if stored.Stopped == nil {
		s.stop = nil
	}

	for _, m := range c.ref.SetMembers(x.Namespace, x.Name) {
		if known := c.members[identity(m)]; known != nil {
			known.desired = m.Desired
			continue
		}

		slot := state.Slot{Ordinal: m.Ordinal, Node: m.Node, IP: m.IP, VolumeUIDs: map[string]string{}}
		for _, v := range x.Spec.Volumes {
			slot.VolumeUIDs[v.Name] = derivedUID(m.UID, v.Name)
		}
		c.takeAside(&state.Reserve{Namespace: x.Namespace, Set: x.Name, Slots: []state.Slot{slot}})
		c.takeSlot(x.Namespace, x.Name, slot, true)
	}
}

// takeReplacedData checks that no member runs when it loses its directories, and that those are kept.
func (c *checker) takeReplacedData(x *state.PutSet) {
	setKey := x.Namespace + "/" + x.Name
	for _, m := range c.setMembers(setKey) {
		if now := c.ref.Member(x.Namespace, x.Name, m.ordinal); now == nil || now.UID == derivedUID(x.UID, m.name()) {
			c.gone(key(x.Namespace, x.Name, m.ordinal), "is restored")
			delete(c.members, key(x.Namespace, x.Name, m.ordinal))
		}
	}
	if s, stored := c.sets[setKey], c.ref.Set(x.Namespace, x.Name); s != nil && stored.RestoredInPlace {
		s.marked = false // the restored data has had its onFormed hook
		s.accept, s.gone = nil, nil
	}

	for _, k := range slices.Sorted(maps.Keys(c.volumes)) {
		v := c.volumes[k]
		set, _ := v.member()
		now := c.ref.Volume(namespace, strings.TrimPrefix(k, namespace+"/"))
		if set != x.Name || v.inTrash() || (now != nil && now.UID == v.uid) {
			continue
		}

		if kept := c.ref.Volume(namespace, strings.TrimPrefix(v.asideName(k), namespace+"/")); kept == nil || kept.Phase != spec.VolumeAbandoned {
			c.fail("archive", "a restore does not keep %s", k)
		}
		c.accepted["a restore that replaces a volume"]++
		c.abandonForRestore(k)
	}
}
