package sim

import (
	"testing"

	"supd/supervisor/test/waittest"
)

// Few walks of TestWalk are calm enough to complete the move of a retained volume.
func TestRetainedVolumesMoveWithTheirData(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	switched := 0
	for seed := uint64(1); seed <= 6; seed++ {
		w := worldOf(t, seed)
		w.enableCopies()
		w.enableRetainedMoves()
		w.faultRate, w.commandRate = 0.1, 0.05
		if v := w.Walk(walkSteps); v != nil {
			t.Errorf("seed %d: %v", seed, v)
		}
		switched += w.check.accepted["the switch of a retained volume"]
		if switched > 0 && int(seed) >= waittest.Rounds(1, 6) {
			break
		}
	}
	if switched == 0 {
		t.Error("no walk has moved a retained volume")
	}
}
