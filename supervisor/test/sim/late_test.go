package sim

import (
	"testing"

	"supd/supervisor/test/waittest"
)

// lateSeeds is how many rollouts of revisions that die late are tried.
const lateSeeds = 60

// With default settings, a bad revision takes down few members, whenever its program dies and on whichever members.
func TestABadRevisionCostsLittle(t *testing.T) {
	t.Parallel()
	for seed := range uint64(waittest.Seeds(waittest.Rounds(6, lateSeeds))) {
		if *seedFlag != 0 {
			seed = *seedFlag
		}
		if v := NewWorld(seed, real()).Late(); v != nil {
			t.Fatalf("seed %d: %v", seed, v)
		}
	}
}

// The checker finds bugs that let a rollout continue too early.
func TestPrematureRolloutsAreFound(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	for _, p := range []plant{
		{name: "a rollout trusts a member as soon as it is ready", plan: believesTheReady},
		{name: "a member counts as ready across a crash", world: func(w *World) { w.planted.HidesRestarts = true }},
	} {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(lateSeeds) {
				w := NewWorld(seed, p.machine())
				if p.world != nil {
					p.world(w)
				}
				if v := w.Late(); v != nil {
					if v.Property != "trial" {
						t.Errorf("the bug violated %s, want trial: %v", v.Property, v)
					}
					t.Logf("seed %d: %s", seed, v.Message)
					return
				}
			}
			t.Errorf("the checker did not find the planted bug in %d rollouts", lateSeeds)
		})
	}
}
