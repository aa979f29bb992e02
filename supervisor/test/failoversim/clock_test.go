package failoversim

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/clocktest"
)

func hostNames(hosts []*host) []string {
	return xslices.Map(hosts, func(h *host) string { return h.name })
}

// enableClocks gives each host its own clock.
func (w *world) enableClocks(seed uint64) {
	w.clocks, w.leader = clocktest.New(seed, w.now, hostNames(w.hosts)), w.hosts[0]
	w.keepTime()
}

// clusterTime is the time of the leader's entries and plans.
func (w *world) clusterTime() time.Time {
	if w.clocks == nil {
		return w.now
	}
	return w.clocks.Now(w.leader.name, w.now, w.view())
}

// wallTime is what a host's clock shows.
func (w *world) wallTime(h *host) time.Time {
	if w.clocks == nil {
		return w.now
	}
	return w.now.Add(w.clocks.Skew[h.name])
}

// keepTime replaces a leader that is gone, and lets the leader compare the clocks.
func (w *world) keepTime() {
	connected := xslices.Filter(w.hosts, (*host).connected)
	if w.clocks == nil || len(connected) == 0 {
		return
	}
	if !w.leader.connected() {
		w.leader = connected[w.clocks.Rand.IntN(len(connected))]
	}
	if step := w.clocks.Exchange(w.leader.name, hostNames(connected), w.now, w.view()); step != nil {
		w.attempt(step)
	}
	if err := w.clocks.CheckMajority(w.now, w.view()); err != nil && w.view().GuardsTime() {
		w.violate("%v", err)
	}
}

// stepClock sets a host's clock. Sometimes its daemon then starts again, and becomes the leader.
func (w *world) stepClock(h *host) {
	w.clocks.Step(h.name)
	if w.clocks.Rand.IntN(3) == 0 && h.connected() {
		w.clocks.Restart(h.name)
		w.leader = h
	}
	w.keepTime()
}

// failOverAfterSteps deletes a definition, restarts replicas under wrong clocks, and cuts the primary's power.
func failOverAfterSteps(t *testing.T, seed uint64, level state.Level) (isLate, hasLostDefinition bool) {
	t.Helper()
	w := formed(t, setup{members: 3})
	for _, h := range w.hosts {
		w.must(t, h.registration(level))
	}
	w.enableClocks(seed)
	w.must(t, &state.PutProgram{Namespace: ns, Name: "deleted", UID: w.uid()})
	w.must(t, &state.DeleteProgram{Namespace: ns, Name: "deleted", Retention: state.Retention{Keep: spec.Duration(state.DefinitionKeep)}})

	for range 4 {
		replica := 1 + w.clocks.Rand.IntN(2)
		w.stepClock(w.hostOf(replica))
		w.must(t, &state.DeleteMember{Namespace: ns, Set: name, Ordinal: replica})
		w.wait(t, 3*time.Second)
		w.until(t, "the set is protected", w.protected)
		w.stepClock(w.hosts[w.clocks.Rand.IntN(len(w.hosts))])
	}

	w.powerOff(w.hostOf(0))
	w.wait(t, 13*time.Second) // the usual 12s, on a clock that may run 10% slower
	return !w.acked[w.writes] || w.failovers == 0, w.propose(&state.Undelete{Kind: spec.KindProgram, Namespace: ns, Name: "deleted"}) != nil
}

func TestWrongClocksDelayNothingAndDeleteNothing(t *testing.T) {
	t.Parallel()
	oldWasLate, oldHasLost := false, false
	for seed := range uint64(16) {
		if isLate, hasLost := failOverAfterSteps(t, seed, state.OwnLevel()); isLate || hasLost {
			t.Errorf("seed %d: the failover is late: %t, the deleted definition is lost: %t, want neither", seed, isLate, hasLost)
		}
		if !oldWasLate || !oldHasLost {
			isLate, hasLost := failOverAfterSteps(t, seed, clocktest.UnguardedLevel())
			oldWasLate, oldHasLost = oldWasLate || isLate, oldHasLost || hasLost
		}
	}
	if !oldWasLate || !oldHasLost {
		t.Errorf("with the rules of 0.6.0, a failover was late: %t, a definition was lost: %t, want both", oldWasLate, oldHasLost)
	}
}

func TestStepsFindTrustInMonotonicClocks(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		w := formed(t, setup{members: 3})
		w.enableClocks(seed)
		w.clocks.TrustsJumps = true
		w.stepClock(w.leader)
		w.must(t, &state.PutProgram{Namespace: ns, Name: "later", UID: w.uid()})
		if w.clocks.CheckMajority(w.now, w.view()) != nil {
			return
		}
	}
	t.Error("no jump of the leader's monotonic clock has moved the cluster's time, although the leader trusts it")
}
