package sim

import (
	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// plantsInInterventions are faults in stop, undelete and volume adopt, and in the repair of a set that waits.
func plantsInInterventions() []plant {
	refusing := func(w *World) { w.enableInterventions(); w.hasMayStop, w.commandRate = true, 0.12 }
	return []plant{
		{name: "a stop that waits for consent suspends repair", by: []string{"S9"}, from: 25, world: refusing, plan: waitsInstead(func(_ *state.View, c state.Command) bool {
			x, ok := c.(*state.StartMember)
			return ok && x.StopPending
		})},
		{name: "a stop that waits for consent suspends failover", by: []string{"S9"}, from: 312, plan: without(func(v *state.View, c state.Command) bool {
			x, ok := c.(*state.TakeOver)
			return ok && v.Set(x.Namespace, x.Set).Stopped != nil
		}), world: func(w *World) { refusing(w); w.enableKeeperFaults(); w.noVolumes, w.faultRate = true, 0.1 }},
		{name: "a Recreate that waits for consent suspends repair", by: []string{"S9"}, from: 60, world: refusing, plan: waitsInstead(func(v *state.View, c state.Command) bool {
			x, ok := c.(*state.StartMember)
			if !ok {
				return false
			}
			s := v.Set(x.Namespace, x.Set)
			return s.Spec.UpdateStrategy.Type == spec.Recreate && s.Wants(x.Ordinal) && x.Revision != s.DesiredRevision(x.Ordinal)
		})},
		{name: "a fence does not count after a change to Keep", by: []string{"S9"}, from: 9, plan: without(func(_ *state.View, c state.Command) bool {
			x, ok := c.(*state.TakeOver)
			return ok && x.StillFenced
		}), world: func(w *World) { w.enableKeeperFaults(); w.noVolumes, w.commandRate = true, 0.25 }},
		{name: "undelete forgets the stop of a member", by: []string{"stop"}, from: 42, world: (*World).enableInterventions, apply: editing(func(c *state.DropMember) { c.KeepStop = false })},
		{name: "one of two directories is adopted", by: []string{"adoption", "S7"}, from: 47, apply: editing(func(c *state.AdoptVolume) { c.Together = false }), world: func(w *World) {
			w.enableInterventions()
			w.enableKeeperFaults()
			w.faultRate = 0.1
		}},
	}
}

// editing makes Apply see every command of one kind as edit leaves it.
func editing[T any, C interface {
	*T
	state.Command
}](edit func(C)) func(*state.View, uint64, state.Entry) (*state.View, state.Result) {
	return func(v *state.View, i uint64, e state.Entry) (*state.View, state.Result) {
		if c, ok := e.Cmd.(C); ok {
			edited := *c
			edit(&edited)
			e.Cmd = C(&edited)
		}
		return v.Apply(i, e)
	}
}
