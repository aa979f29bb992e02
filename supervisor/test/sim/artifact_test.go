package sim

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/ideal"
	"supd/supervisor/core/plan"
)

func TestAStopBeforeTheDownloadIsFound(t *testing.T) {
	t.Parallel()
	m := Real()
	m.Plan = func(v *state.View, now time.Time, f plan.Facts) plan.Plan {
		for _, s := range v.ArtifactSets() {
			for _, r := range ideal.Downloads(v, s) {
				v, _ = v.Apply(v.Index+1, state.Entry{Cmd: r})
			}
		}
		return plan.Make(v, now, f)
	}
	for seed := range uint64(plantSeeds) {
		w := NewWorld(seed+1, m)
		w.EnableArtifacts()
		if v := w.Walk(walkSteps); v != nil {
			if v.Property != "artifacts" {
				t.Errorf("seed %d: %v", seed+1, v)
			}
			return
		}
	}
	t.Errorf("the checker did not find the planted bug in %d walks", plantSeeds)
}
