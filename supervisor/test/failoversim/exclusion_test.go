package failoversim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/supervisor/test/waittest"
)

// listedExclusions counts the exclusions that the primary has not confirmed yet.
func listedExclusions(r *state.Replication) int {
	return xslices.Count(r.Replicas, func(x state.Replica) bool { return r.Excludes(x.Ordinal) })
}

// successiveFaults get the primary's host and that of a random member.
var successiveFaults = []func(w *world, primary, other *host){
	func(w *world, _, other *host) { stopSupd(w, other); w.excludeEarly(other) },
	func(w *world, _, other *host) { w.powerOff(other) },
	func(_ *world, _, other *host) { other.cut = true },
	func(_ *world, _, other *host) { other.off, other.cut, other.supdDown = false, false, false },
	func(w *world, _, other *host) { w.crash(other) },
	func(w *world, primary, _ *host) { w.powerOff(primary) },
	func(w *world, primary, _ *host) { w.powerOff(primary); primary.off = false },
	func(_ *world, primary, _ *host) { primary.cut = true },
	func(w *world, primary, _ *host) { stopSupd(w, primary) },
	func(w *world, primary, _ *host) { w.crash(primary) },
	func(w *world, _, _ *host) {
		w.attempt(&state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{Switchover: w.chance(0.5)}})
	},
}

// excludeEarly proposes what the planner would after five minutes, for a replica that keeps up.
func (w *world) excludeEarly(h *host) {
	if db := h.database(); db != nil {
		w.attempt(&state.SetReplication{InTerm: w.inTerm(), Exclude: new(db.ordinal)})
	}
}

// unevenRound is a round in which each agent may be late. If lags is set, only the replicas that supd cannot see receive anything.
func (w *world) unevenRound(lags bool) {
	w.pass(time.Second)
	w.lead()
	for _, h := range w.hosts {
		w.write(h)
	}
	for _, h := range w.hosts {
		if !lags || !h.connected() {
			w.replicate(h, w.writes)
		}
		if w.chance(0.8) {
			w.act(h, len(w.views)-1)
		}
		if w.chance(0.8) {
			w.report(h)
		}
	}
}

// successiveWalk takes five members through failures that follow each other, the first of which concerns a replica.
func successiveWalk(t *testing.T, seed uint64, b bug) *world {
	t.Helper()
	w := newWorld(t, seed, b, setup{members: 5, volatile: seed%3 == 0, failover: spec.FailoverSpec{After: new(spec.Duration(3 * time.Second))}})
	for i := 0; i < 100 && !w.protected(); i++ {
		w.round(time.Second)
	}

	const replicaFaults = 3
	choices := successiveFaults[:replicaFaults]
	w.disturbedAt = w.now.Add(time.Hour) // the agents are too late for checkSuccessor
	for range 4 {
		choices[w.rand.IntN(len(choices))](w, w.hostOf(w.record().Last), w.hostOf(1+w.rand.IntN(w.size-1)))
		choices = successiveFaults

		rounds := 2 + w.rand.IntN(12)
		lagsFrom := w.rand.IntN(2 * rounds)
		for round := 0; round < rounds && w.failure == ""; round++ {
			w.unevenRound(round >= lagsFrom)
		}
	}
	return w
}

// checkSuccessiveWalks also checks that every member returns without an operator.
func checkSuccessiveWalks(t *testing.T, from, to uint64) {
	t.Helper()
	exclusions, failovers := 0, 0
	for seed := from; seed < to; seed++ {
		w := successiveWalk(t, seed, "")
		w.endFaults()
		recovered := func() bool {
			return w.protected() && len(w.record().Excluded) == 0 && len(w.record().Replicas) == w.size-1
		}
		for i := 0; i < 300 && w.failure == "" && (i < 2 || !recovered()); i++ {
			w.round(time.Second)
		}
		if w.failure != "" || !recovered() {
			t.Fatalf("seed %d: got the violation %q, want none and a recovered set: %s", seed, w.failure, w.describe())
		}
		exclusions, failovers = exclusions+w.exclusions, failovers+w.laterFailovers
	}
	if t.Logf("%d exclusions, %d failovers without an excluded member", exclusions, failovers); exclusions == 0 || failovers == 0 {
		t.Error("the walks had no exclusion or no failover after one, want both")
	}
}

func TestSuccessiveFailures(t *testing.T) {
	t.Parallel()
	checkSuccessiveWalks(t, 0, 20)
}

func TestSoakSuccessiveFailures(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	checkSuccessiveWalks(t, 0, 20_000)
}

func TestSoakExclusionFindsMutations(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	for _, b := range []bug{unlistEarly, promotionForgets, keepOldMark, restartReadmits} {
		wantNoticed(t, b, 20_000, successiveWalk)
	}
}

func (w *world) replicationStatus() *spec.ReplicationStatus {
	return explain.StatefulSet(w.view(), w.set(), known.Facts{Now: w.now}, nil).Status.Replication
}

func (w *world) wantNote(t *testing.T, text string) {
	t.Helper()
	if notes := strings.Join(w.replicationStatus().Notes, "\n"); !strings.Contains(notes, text) {
		t.Errorf("got the notes %q, want one with %q", notes, text)
	}
}

// untilExcluded waits until a failover is possible without a member.
func (w *world) untilExcluded(t *testing.T, member string) time.Duration {
	t.Helper()
	return w.until(t, member+" is excluded", func() bool {
		status := w.replicationStatus()
		return status.Possible && slices.Contains(status.Excluded, member)
	})
}

func TestFiveMembersSurviveTwoSuccessiveFailures(t *testing.T) {
	t.Parallel()
	for title, fault := range map[string]func(*world, *host){"a dead host": (*world).powerOff, "a frozen host": freezeHost, "frozen volumes": freezeVolumes} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			w := formed(t, setup{members: 5})
			volume, epoch := w.diskOf(4), w.member(4).Epoch
			fault(w, w.hostOf(4))
			w.wait(t, 5*time.Second)
			w.wantNote(t, "supd excludes replica db-4 at")
			if took := 5*time.Second + w.untilExcluded(t, "db-4"); took < 9*time.Second || took > 14*time.Second {
				t.Errorf("a failover was possible again after %s, want 9s to 14s", took)
			}
			w.wantNote(t, "db-4 is excluded")
			if err := w.propose(&state.ScaleSet{Namespace: ns, Name: name, Replicas: 3}); err == nil {
				t.Fatal("the scale-down was accepted, want a refusal")
			}

			w.powerOff(w.hostOf(0))
			w.untilWrites(t)
			w.endFaults()
			w.until(t, "all members are back", func() bool { return w.protected() && len(w.record().Replicas) == 4 })
			if len(w.record().Excluded) > 0 || w.diskOf(4) != volume || w.member(4).Epoch == epoch {
				t.Errorf("want db-4 to have rejoined with its own volume: %s", w.describe())
			}
		})
	}
}

func TestAReplicaIsNotExcludedWithoutTheConditions(t *testing.T) {
	t.Parallel()
	for why, prepare := range map[string]func(*testing.T, *world){
		"the cluster is frozen":          func(t *testing.T, w *world) { w.must(t, &state.SetFrozen{Frozen: true}) },
		"the set has no healthy primary": func(_ *testing.T, w *world) { stopSupd(w, w.hostOf(0)) },
		"no other replica is streaming":  func(_ *testing.T, w *world) { w.hostOf(1).database().found.Syncing = "copying" },
		"replica db-1 does not support":  func(_ *testing.T, w *world) { w.hostOf(1).database().outdated = true },
		"the primary db-0 does not":      func(_ *testing.T, w *world) { w.hostOf(0).database().outdated = true },
		"a node runs an earlier version": func(t *testing.T, w *world) {
			w.must(t, w.hosts[3].registration(state.LevelWithout(state.ReplicaExclusion)))
		},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			w := formed(t, setup{members: 3})
			prepare(t, w)
			freezeHost(w, w.hostOf(2))
			w.waitLong(t, 30*time.Second)

			w.wantNote(t, "supd cannot exclude that replica, because "+why)
			if err := w.propose(&state.SetReplication{InTerm: w.inTerm(), Exclude: new(2)}); err == nil || len(w.record().Excluded) > 0 {
				t.Errorf("the replica was excluded, want a refusal: %s", w.describe())
			}
		})
	}
}

func TestAPrimaryThatCannotExcludeIsNotProtectedBesideAnExcludedMember(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 5})
	stopSupd(w, w.hostOf(4))
	w.waitLong(t, 5*time.Minute)
	w.untilExcluded(t, "db-4")

	w.outdated = true
	w.powerOff(w.hostOf(0))
	w.hostOf(0).off = false
	w.waitLong(t, 30*time.Second)
	if w.wantPrimary(t, 0); w.record().Protection != state.CatchingUp {
		t.Errorf("got %s, want %s", w.record().Protection, state.CatchingUp)
	}
}

func TestAReturningReplicaThatNeverReachedThePrimaryHoldsUpNoElection(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 5, volatile: true, history: "first"})
	isListed := func() bool { _, listed := w.record().Replica(1); return listed }
	returning := w.hostOf(1)
	w.powerOff(returning)
	w.until(t, "the set is protected without db-1", func() bool { return !isListed() && w.record().Protection == state.Protected })

	returning.off = false
	w.until(t, "db-1 is a replica again", isListed)
	if returning.database().upstream != nil {
		t.Fatal("db-1 has already streamed")
	}
	w.powerOff(w.hostOf(0))
	w.wantSuccessor(t, 2)
}
