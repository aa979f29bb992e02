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
)

// rollOut applies a definition with another command, and returns its revision.
func (w *world) rollOut(t *testing.T, command string, autoRollback bool) string {
	t.Helper()
	next := w.set().Spec.Clone()
	next.Processes[0].Command, next.AutoRollback = []string{command}, autoRollback
	template, problems := spec.Resolve(next, nil)
	if problems = spec.Errors(problems); len(problems) > 0 {
		t.Fatal(problems)
	}

	w.must(t, &state.PutSet{Namespace: ns, Name: name, Spec: next, Template: template, Rules: state.RulesNow})
	return w.set().Revision
}

func (w *world) setStatus() *spec.StatefulSetStatus {
	var waits []spec.Wait
	for _, wait := range w.plan().Waits {
		waits = append(waits, wait.Wait)
	}
	return explain.StatefulSet(w.view(), w.set(), known.Facts{Now: w.now}, waits).Status
}

func (w *world) isTentative() bool { return w.record().Primary != nil && w.record().Primary.Tentative }

// wantHalt waits until a former primary has its role back. It checks that the set then stays as it is, and counts as stalled,
// which ends a command with --wait.
func (w *world) wantHalt(t *testing.T, former int, advice string) {
	t.Helper()
	w.until(t, "the promotion is reverted", func() bool { return w.set().Halted() != nil })
	w.untilWrites(t)
	w.wantPrimary(t, former)

	term := w.record().Term
	w.wait(t, time.Minute)
	if w.record().Term != term || !w.waitsFor(spec.ReasonPromotionFailed) {
		t.Fatalf("the set did not halt: %s", w.describe())
	}

	conditions := w.setStatus().Conditions
	stalled := conditions[slices.IndexFunc(conditions, func(c spec.Condition) bool { return c.Type == spec.ConditionStalled })]
	explains := strings.Contains(stalled.Message, advice) && !strings.Contains(stalled.Message, "no progress")
	if stalled.Status != "True" || stalled.Reason != spec.ReasonPromotionFailed || !explains {
		t.Errorf("got the condition %+v, want a failed promotion with the advice %q", stalled, advice)
	}
}

func TestAFailedPromotionHaltsTheRollout(t *testing.T) {
	t.Parallel()
	for _, s := range []setup{{members: 3}, {members: 2, volatile: true}} {
		w := formed(t, s)
		good := w.set().Revision
		w.badRevision = w.rollOut(t, "/bin/hardened", false)

		w.wantHalt(t, 0, "supctl rollout undo db")
		if got := w.member(0).Revision; got != good {
			t.Errorf("the former primary has revision %s, want %s", got, good)
		}

		w.rollOut(t, "/bin/corrected", false)
		w.until(t, "the corrected definition is rolled out", w.protected)
	}
}

func TestAHaltedRolloutCanBeRetried(t *testing.T) {
	t.Parallel()
	for title, retry := range map[string]func(*world){
		"a switchover": func(w *world) { w.switchTo(t, 1) },
		"an undo and the same definition": func(w *world) {
			w.rollOut(t, "/bin/db", false)
			w.until(t, "the rollout is undone", w.protected)
			w.rollOut(t, "/bin/hardened", false)
		},
	} {
		w := formed(t, setup{members: 3})
		w.badRevision = w.rollOut(t, "/bin/hardened", false)
		w.wantHalt(t, 0, "supctl switchover db")

		w.badRevision = ""
		retry(w)
		w.until(t, "the rollout completes after "+title, w.protected)
	}
}

func TestAFailedPromotionIsRolledBackAutomatically(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	good := w.set().Revision

	w.badRevision = w.rollOut(t, "/bin/hardened", true)
	w.until(t, "the set is rolled back", func() bool { return w.set().Revision == good && w.protected() })
	w.wantPrimary(t, 0)
}

func TestAFailedPromotionHaltsTheScaleDown(t *testing.T) {
	t.Parallel()
	for replicas, retry := range map[int]func(*world){
		1: func(w *world) {
			w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{Switchover: true}})
		},
		2: func(w *world) {
			w.must(t, &state.ScaleSet{Namespace: ns, Name: name, Replicas: 3})
			w.must(t, &state.ScaleSet{Namespace: ns, Name: name, Replicas: 2})
		},
	} {
		w := formed(t, setup{members: 3})
		w.switchTo(t, 2)
		w.diskOf(0).failsPromote, w.diskOf(1).failsPromote = true, true

		w.must(t, &state.ScaleSet{Namespace: ns, Name: name, Replicas: replicas})
		w.wantHalt(t, 2, "supctl scale db --replicas 3")

		w.endFaults()
		retry(w)
		w.until(t, "the scale-down completes", w.protected)
		w.untilWrites(t)
	}
}

func TestASwitchoverIsRevertedIfTheSuccessorFails(t *testing.T) {
	t.Parallel()
	for title, fail := range map[string]func(*world, *host){
		"its command keeps failing": func(*world, *host) {},
		"its host is lost":          (*world).powerOff,
		"its host reboots": func(w *world, h *host) {
			w.powerOff(h)
			h.off = false
		},
		"it restarts without its data": func(w *world, h *host) {
			w.crash(h)
			db := h.database()
			db.data, db.behind, db.failsPromote = nil, true, false
		},
	} {
		w := formed(t, setup{members: 3})
		w.diskOf(1).failsPromote = true
		w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{To: new(1), Switchover: true}})
		w.until(t, "the promotion has begun", w.isTentative)
		w.wait(t, time.Second)
		if got := w.resolve(t, spec.RolePrimary); len(got) > 0 {
			t.Errorf("the name of the primary resolves to %v before the promotion is complete", got)
		}

		fail(w, w.hostOf(1))
		w.until(t, "member 0 is the primary again after "+title, func() bool { return w.set().IsPrimary(w.member(0)) })
		w.untilWrites(t)
	}
}

func TestARolloutSparesTheLastGoodReplicaWhileThePrimaryIsAway(t *testing.T) {
	t.Parallel()
	for title, fail := range map[string]func(*world, *host){
		"lost":    (*world).powerOff,
		"cut off": func(_ *world, h *host) { h.cut = true },
	} {
		w := formed(t, setup{members: 3})
		w.diskOf(2).recovering = true
		w.rollOut(t, "/bin/never-ready", false)
		w.wait(t, 15*time.Second)
		good := w.hostOf(1).database()

		fail(w, w.hostOf(0))
		w.wait(t, time.Minute)
		w.endFaults()
		w.untilWrites(t)
		if w.hostOf(1).database() != good {
			t.Errorf("the replica was restarted while the primary's host was %s: %s", title, w.describe())
		}
	}
}

func TestASlowPromotionIsNotInterrupted(t *testing.T) {
	t.Parallel()
	for _, planned := range []bool{true, false} {
		w := formed(t, setup{members: 3})
		db := w.hostOf(1).database()
		db.promotesSlowly, db.found.Role = true, spec.RoleReplica
		if planned {
			w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{To: new(1), Switchover: true}})
		} else {
			w.powerOff(w.hostOf(0))
		}

		w.wait(t, 2*time.Minute)
		if w.wantPrimary(t, 1); w.waitsFor(spec.ReasonNoPrimary) {
			t.Errorf("the promotion counts as failed: %s", w.describe())
		}
		db.promotesSlowly, db.found.Role = false, spec.RolePrimary
		w.untilWrites(t)
	}
}

func TestACompletePromotionCannotBeReverted(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.switchTo(t, 1)

	if err := w.propose(&state.StartElection{InTerm: w.inTerm(), Cause: state.PromotionFailed}); err == nil {
		t.Errorf("the promotion was reverted: %s", w.describe())
	}
}

func TestAReturningPrimaryThatCannotServeIsReplaced(t *testing.T) {
	t.Parallel()
	for title, fail := range map[string]func(*world, *database){
		"its promotion fails": func(_ *world, db *database) { db.failsPromote = true },
		"it refuses the status command": func(w *world, db *database) {
			w.until(t, "its promote command has run", func() bool { return db.writable })
			db.found.Refusing = "connections"
		},
	} {
		w := formed(t, setup{members: 3})
		h := w.hostOf(0)
		w.powerOff(h)
		h.off = false
		w.until(t, "the primary has started", func() bool { return h.database() != nil })

		fail(w, h.database())
		w.until(t, "a replica takes over because "+title, func() bool { return w.set().IsPrimary(w.member(1)) })
		w.untilWrites(t)
	}
}

func TestASlowStopAndStartKeepsThePrimary(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		primary, slow int
		volatile      bool
	}{{2, 2, false}, {2, 1, false}, {1, 0, true}} {
		w := formed(t, setup{members: 3, volatile: c.volatile, history: "h"})
		w.switchTo(t, c.primary)
		w.diskOf(c.slow).stopsSlowly = true

		w.must(t, &state.SetStopped{Namespace: ns, Set: name, Stopped: true})
		w.wait(t, time.Minute)
		w.diskOf(c.slow).stopsSlowly = false
		w.until(t, "the set has stopped", func() bool { return w.member(0).Down() })

		w.diskOf(c.primary).recovering = true
		w.must(t, &state.SetStopped{Namespace: ns, Set: name})
		w.wait(t, 2*time.Minute)
		w.diskOf(c.primary).recovering = false

		w.until(t, "the set has started", w.protected)
		if w.wantPrimary(t, c.primary); w.failovers != 1 {
			t.Errorf("%+v: the primary changed during the stop or the start: %s", c, w.describe())
		}
	}
}

func TestASlowRecoveryOfThePrimaryAloneCausesAFailover(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	h := w.hostOf(0)

	w.powerOff(h)
	h.off, w.diskOf(0).recovering = false, true
	if gap := w.untilWrites(t); gap > 15*time.Second {
		t.Errorf("writes paused for %s, want at most 15s", gap)
	}
	w.wantPrimary(t, 1)
}

func TestTheWaitForAFailoverDoublesAtMostTwice(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	for _, want := range []time.Duration{10 * time.Second, 20 * time.Second, 40 * time.Second, 40 * time.Second} {
		h, due := w.hostOf(w.record().Last), w.now.Add(want)
		w.powerOff(h)
		w.wait(t, 5*time.Second)
		if at := w.setStatus().Replication.FailoverAt; at == nil || at.Sub(due).Abs() > time.Second {
			t.Errorf("the status expects the failover at %v, want %v", at, due)
		}

		w.untilWrites(t)
		if late := w.now.Sub(due); late < 0 || late > 3*time.Second {
			t.Errorf("writes paused for %s, want about %s", want+late, want)
		}
		h.off = false
		w.until(t, "the old primary has rejoined", func() bool { return w.protected() && len(w.record().Replicas) == 2 })
	}
}

// failOver kills the primary's host, and brings it back once a replica has taken over.
func (w *world) failOver(t *testing.T) {
	t.Helper()
	h := w.hostOf(w.record().Last)
	w.powerOff(h)
	w.untilWrites(t)
	h.off = false
	w.until(t, "the old primary has rejoined", func() bool { return w.protected() && len(w.record().Replicas) == w.size-1 })
}

// wantDelayAfter checks the failover delay after some time. It uses few rounds.
func (w *world) wantDelayAfter(t *testing.T, minutes int, want time.Duration) {
	t.Helper()
	for range 2 * minutes {
		w.round(30 * time.Second)
	}
	if got := w.assess().After; got != want {
		t.Fatalf("after %d minutes, the failover delay is %s, want %s: %s", minutes, got, want, w.describe())
	}
}

func TestTheWaitForAFailoverIsResetAfterFiveProtectedMinutes(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.failOver(t)
	w.failOver(t)
	w.wantDelayAfter(t, 4, 40*time.Second)
	w.wantDelayAfter(t, 1, 10*time.Second)

	w.failOver(t)
	w.wantDelayAfter(t, 0, 20*time.Second)
}

func TestALapseOfProtectionPostponesTheResetOfTheWait(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.failOver(t)
	db := w.hostOf(1).database()
	db.found.Weakened = "fsync"
	w.wantDelayAfter(t, 6, 20*time.Second)

	db.found.Weakened = ""
	w.until(t, "the set is protected again", w.protected)
	w.wantDelayAfter(t, 4, 20*time.Second)
	w.wantDelayAfter(t, 1, 10*time.Second)
}

// An older node would compute another state from the same log.
func TestTheResetOfTheWaitNeedsAllNodesUpgraded(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, oldNodes: true})
	w.failOver(t)
	w.wantDelayAfter(t, 6, 20*time.Second)
	if at := w.record().ProtectedAt; !at.IsZero() {
		t.Errorf("the record has ProtectedAt %v, which an older node lacks", at)
	}

	for _, h := range w.hosts {
		w.must(t, h.registration(state.OwnLevel()))
	}
	w.wantDelayAfter(t, 1, 10*time.Second)
}
