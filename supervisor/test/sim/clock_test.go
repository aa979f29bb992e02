package sim

import (
	"testing"

	"supd/supervisor/test/waittest"
)

// TestLongWalksFindTrustInHostClocks runs nodes that take their times from single hosts, as 0.6.0 does.
func TestLongWalksFindTrustInHostClocks(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	missing := map[string]bool{"waits": true, "expiry": true}
	for seed := uint64(1); seed <= 1000 && len(missing) > 0; seed++ {
		w := NewWorld(seed, Real())
		w.enableClocks()
		w.planted.TrustsHostClocks = true
		if v := w.Walk(walkSteps); v != nil && missing[v.Property] {
			t.Logf("seed %d: %s", seed, v.Message)
			delete(missing, v.Property)
		}
	}
	if len(missing) > 0 {
		t.Errorf("no walk has violated %v", missing)
	}
}

func TestLongWalksFindTrustInMonotonicClocks(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for seed := uint64(1); seed <= 1000; seed++ {
		w := NewWorld(seed, Real())
		w.enableClocks()
		w.clocks.TrustsJumps = true
		if v := w.Walk(walkSteps); v != nil && (v.Property == "majority" || v.Property == "expiry") {
			t.Logf("seed %d: %s", seed, v.Message)
			return
		}
	}
	t.Error("no walk has found that a monotonic clock's jump moves the cluster's time")
}
