package sim

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/plan"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// recovery turns a saved View into the View with which a recovered cluster continues.
type recovery func(v *state.View, incarnation string, now time.Time) *state.View

func realRecovery(v *state.View, incarnation string, now time.Time) *state.View {
	return v.RecoveredFromFile(incarnation, "test", now)
}

// shortLeap leaps from the snapshot's epoch only.
func shortLeap(v *state.View, incarnation string, now time.Time) *state.View {
	out := *realRecovery(v, incarnation, now)
	out.Cluster.Epoch = v.Cluster.Epoch + state.EpochLeap
	return &out
}

// Members survive the loss of all logs. So a second recovery from a snapshot must not reuse the epochs that were assigned
// after the first.
func TestTwoRecoveriesReuseNoEpoch(t *testing.T) {
	t.Parallel()
	const seeds = 12
	found := 0
	for seed := range uint64(seeds) {
		if twice := recoverTwice(seed+1, realRecovery); len(twice) > 0 {
			t.Errorf("seed %d: epochs %v are assigned twice, want each once", seed+1, twice)
		}
		if len(recoverTwice(seed+1, shortLeap)) > 0 {
			found++
		}
		if found > 0 && int(seed+1) >= waittest.Rounds(2, seeds) {
			break
		}
	}
	if found == 0 {
		t.Errorf("a recovery that leaps from the snapshot's epoch only is not found in %d walks", seeds)
	}
}

// recoverTwice saves a snapshot in the middle of a walk, and recovers from it twice after the walk. It returns the epochs
// that were assigned more than once.
func recoverTwice(seed uint64, from recovery) (twice []uint64) {
	w := NewWorld(seed, real())
	for range walkSteps / 2 {
		w.turn()
	}
	saved := w.check.ref
	for range walkSteps / 4 {
		w.turn()
	}
	given := map[uint64]bool{}
	for e := range w.check.epochs {
		given[e] = e > saved.Cluster.Epoch
	}
	for i := range 2 {
		now := birth.Add(w.now + time.Duration(i+1)*time.Hour)
		for _, e := range restartAll(from(saved, fmt.Sprint("recovery", i), now), now) {
			if given[e] {
				twice = append(twice, e)
			}
			given[e] = true
		}
	}
	return twice
}

// restartAll stops and restarts all members on the nodes of a View, and returns their new epochs.
func restartAll(v *state.View, now time.Time) (epochs []uint64) {
	apply := func(c state.Command) {
		v, _ = v.Apply(v.Index+1, state.Entry{At: now, Who: "test", Cmd: c})
	}
	apply(&state.SetFrozen{})
	apply(&state.SetStopping{})
	for _, n := range slices.Collect(v.Nodes()) {
		r := &state.Report{Node: n.Name, Run: n.Run, Seq: n.Seq + 1}
		for m := range v.NodeMembers(n.Name) {
			r.Members = append(r.Members, state.MemberReport{
				Namespace: m.Namespace, Set: m.Set, Ordinal: m.Ordinal, Seen: state.Observation{Epoch: m.Epoch, Phase: spec.MemberStopped},
			})
		}
		apply(r)
	}
	before := epochsOf(v)
	uid := 0
	out := plan.Make(v, now, plan.Facts{
		Silent: func(string) bool { return false }, UID: func() string { uid++; return fmt.Sprint("r", uid) },
		Since: now,
	})
	for _, c := range out.Commands {
		apply(c)
	}
	after := epochsOf(v)
	for _, id := range slices.Sorted(maps.Keys(after)) {
		if after[id] != before[id] {
			epochs = append(epochs, after[id])
		}
	}
	return epochs
}

func epochsOf(v *state.View) map[string]uint64 {
	out := map[string]uint64{}
	for n := range v.Nodes() {
		for m := range v.NodeMembers(n.Name) {
			out[identity(m)] = m.Epoch
		}
	}
	return out
}
