package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/test/waittest"
)

// worldOf returns the world that TestWalk checks for a seed. Every fifth one has backups, another fifth has secrets, and
// every ninth has artifacts. Moves have forecasts if the seed is even.
func worldOf(t *testing.T, seed uint64) *World {
	t.Helper()
	w := NewWorld(seed, withMemory(t, seed, real()))
	if seed%5 == 0 {
		w.EnableBackups()
	}
	if seed%5 == 1 {
		w.EnableSecrets()
	}
	if seed%2 == 0 {
		w.enableForecasts()
	}
	if seed%3 == 0 {
		w.enableClocks()
	}
	if seed%9 == 4 {
		w.EnableArtifacts()
	}
	return w
}

func TestLongAnInterruptedBackupThatNeverFailsIsFound(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	m := Real()
	m.Plan = func(v *state.View, now time.Time, f plan.Facts) plan.Plan {
		p := plan.Make(v, now, f)
		p.Commands = slices.DeleteFunc(p.Commands, func(c state.Command) bool { return state.Kind(c) == "FailBackup" })
		return p
	}
	for seed := range uint64(plantSeeds) {
		w := NewWorld(seed+1, m)
		w.EnableBackups()
		if v := w.Walk(walkSteps); v != nil {
			if !strings.Contains(v.Message, "unfinished backup") {
				t.Errorf("seed %d: %v", seed+1, v)
			}
			return
		}
	}
	t.Errorf("the checker did not find the planted bug in %d walks", plantSeeds)
}
