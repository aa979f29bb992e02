package sim

import (
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/test/waittest"
)

// SUPD_SIM_SEEDS sets the number of seeds, as for TestWalk.
func TestMistakesCanBeUndone(t *testing.T) {
	t.Parallel()
	playSeeds(t, waittest.Seeds(waittest.Rounds(5, 500)), (*World).Mistakes)
}

func TestOutagesNeitherSpreadNorBlockARollout(t *testing.T) {
	t.Parallel()
	playSeeds(t, waittest.Seeds(waittest.Rounds(4, 100)), (*World).Outages)
}

func playSeeds(t *testing.T, count int, scenario func(*World) *Violation) {
	t.Helper()
	first, last := uint64(1), uint64(seedCount(t, count))
	if *seedFlag != 0 {
		first, last = *seedFlag, *seedFlag
	}
	for seed := first; seed <= last; seed++ {
		if v := scenario(NewWorld(seed, Real())); v != nil {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

// In this walk, the first member of an undo restarts, and a peer that still has the wrong file locks it out.
func TestAnUndoReachesThePeerThatLocksOutItsFirstMember(t *testing.T) {
	t.Parallel()
	if v := NewWorld(8073, Real()).Mistakes(); v != nil {
		t.Error(v)
	}
}

// In this walk, the operator asks for a restart, a host fails, and the operator undoes a reloaded file.
func TestAPendingRestartDoesNotDelayAnUndo(t *testing.T) {
	t.Parallel()
	if v := NewWorld(276, Real()).Mistakes(); v != nil {
		t.Error(v)
	}
}

// In these walks, hosts reboot or members crash while a rollout is stuck.
func TestARebootDoesNotSpreadAMistake(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, seed := range []uint64{99, 286, 308, 354, 360, 478} {
		if v := NewWorld(seed, Real()).Mistakes(); v != nil {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

func TestEachPropertyOfMistakesFindsItsBug(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	replacesReload := func(v *state.View, c state.Command) bool {
		stop, ok := c.(*state.StopMember)
		return ok && !v.Set(stop.Namespace, stop.Set).NeedsRestart(v.Member(stop.Namespace, stop.Set, stop.Ordinal))
	}

	for _, p := range []plant{
		{name: "a broken member is only reloaded", by: []string{"recovery"}, from: 3, plan: without(replacesReload)},
		{name: "a failed reload does not halt the set", by: []string{"reload"}, from: 6, apply: forgetsFailedReload},
		{name: "an undo runs no hook", by: []string{"same result"}, from: 4, world: func(w *World) { w.planted.SkipsHookOfUndo = true }},
		{name: "a starting process gets the signal", by: []string{"containment"}, from: 6, world: func(w *World) { w.planted.SignalsAtOnce = true }},
		{name: "the next member reloads before the probe can fail", by: []string{"containment"}, from: 20, world: func(w *World) { w.planted.TrialEndsByTime = true }},
		{name: "a rollout completes before the probe can fail", by: []string{"honest status"}, from: 37, world: func(w *World) { w.planted.TrialEndsByTime = true }},
	} {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			for seed := p.from; seed < p.from+plantSeeds; seed++ {
				w := NewWorld(seed, p.machine())
				if p.world != nil {
					p.world(w)
				}
				if v := w.Mistakes(); v != nil && v.Property == p.by[0] {
					t.Logf("seed %d: %s", seed, v.Message)
					return
				}
			}
			t.Errorf("the property %q did not find the planted bug in %d seeds", p.by[0], plantSeeds)
		})
	}
}
