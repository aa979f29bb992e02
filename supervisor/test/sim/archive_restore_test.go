package sim

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

func worldWithRestores(seed uint64, m Machine) *World {
	w := worldWithArchives(seed, m)
	w.enableRestores()
	return w
}

func TestWalkWithRestores(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	reached := map[string]int{"PutSet Run": 0, "PutSet Abandon": 0, "a restore that replaces a volume": 0}
	for seed := range uint64(waittest.Rounds(6, 100)) {
		w := worldWithRestores(seed+1, Real())
		if v := w.Walk(walkSteps); v != nil {
			t.Errorf("seed %d: %v", seed+1, v)
		}
		for event := range reached {
			reached[event] += w.check.accepted[event]
		}
	}

	for event, count := range reached {
		if count == 0 {
			t.Errorf("no walk has reached %s", event)
		}
	}
}

func TestAnApplyThatEndsARestoreIsFound(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	m := Real()
	m.Apply = func(v *state.View, i uint64, e state.Entry) (*state.View, state.Result) {
		if put, isPut := e.Cmd.(*state.PutSet); isPut && put.Spec.Restore == nil && v.Set(put.Namespace, put.Name).RestorePending() {
			unchecked := *put
			unchecked.Restore = spec.AbandonRestore
			e.Cmd = &unchecked
		}
		return v.Apply(i, e)
	}

	for seed := range uint64(archiveSeeds) {
		if v := worldWithRestores(seed+1, m).Walk(walkSteps); v != nil {
			if v.Property != "archive" {
				t.Errorf("seed %d: got %v, want a violation of the property archive", seed+1, v)
			}
			return
		}
	}
	t.Errorf("the checker did not find the planted bug in %d walks", archiveSeeds)
}
