package sim

import (
	"testing"

	"supd/supervisor/test/waittest"
)

// SUPD_SIM_SEEDS sets the number of seeds, as for TestWalk.
func TestMistakesCanBeUndone(t *testing.T) {
	t.Parallel()
	first, last := uint64(1), uint64(seedCount(t, waittest.Rounds(10, 500)))
	if *seedFlag != 0 {
		first, last = *seedFlag, *seedFlag
	}
	for seed := first; seed <= last; seed++ {
		if v := NewWorld(seed, Real()).Mistakes(); v != nil {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}
