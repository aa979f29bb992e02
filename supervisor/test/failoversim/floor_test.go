package failoversim

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// withFloor returns a healthy set whose members have all reported positions.
func withFloor(t *testing.T, s setup) *world {
	t.Helper()
	w := formed(t, s)
	w.wait(t, 21*time.Second)
	return w
}

// wantAdvice waits until the set needs a user, and checks that the advice precedes any mention of a forced failover.
func (w *world) wantAdvice(t *testing.T, advice string) {
	t.Helper()
	w.until(t, "the set waits for a user", func() bool { return w.waitsFor(spec.ReasonNoPrimary) })
	for _, wait := range w.plan().Waits {
		first, _, _ := strings.Cut(wait.Sentence(), "--accept-data-loss")
		if wait.Reason == spec.ReasonNoPrimary && !strings.Contains(first, advice) {
			t.Errorf("got %q, want the advice %q first", wait.Sentence(), advice)
		}
	}
}

func TestAPrimaryThatRestartsBehindLosesItsRole(t *testing.T) {
	t.Parallel()
	for title, restart := range map[string]func(*world, *host){
		"in place": (*world).crash,
		"with its host": func(w *world, h *host) {
			w.powerOff(h)
			h.off = false
		},
	} {
		w := withFloor(t, setup{members: 3})
		d := w.diskOf(0)

		restart(w, w.hostOf(0))
		d.data, d.behind = d.data[:1], true
		if gap := w.untilWrites(t); gap > 5*time.Second {
			t.Errorf("after a restart %s, writes paused for %s, want at most 5s", title, gap)
		}
		w.wantPrimary(t, 1)
		w.until(t, "the old primary has rejoined", w.protected)
	}
}

func TestAPrimaryThatRestartsWithItsDataKeepsItsRole(t *testing.T) {
	t.Parallel()
	for _, volatile := range []bool{false, true} {
		w := withFloor(t, setup{members: 3, volatile: volatile})
		db, term := w.hostOf(0).database(), w.record().Term
		db.found.Unsaved = true
		w.wait(t, 2*time.Second)
		db.found.Unsaved = false
		w.wait(t, 2*time.Second)

		w.crash(w.hostOf(0))
		w.wait(t, 15*time.Second)
		if w.record().Term != term {
			t.Errorf("the restart caused an election: %s", w.describe())
		}
	}
}

func TestAnUnsavedPrimaryDoesNotReturn(t *testing.T) {
	t.Parallel()
	for _, inPlace := range []bool{true, false} {
		w := withFloor(t, setup{members: 3, volatile: true})
		h := w.hostOf(0)
		h.database().found.Unsaved = true
		w.wait(t, 2*time.Second)

		if inPlace {
			w.crash(h)
		} else {
			w.powerOff(h)
			h.off = false
		}
		w.untilWrites(t)
		w.wantPrimary(t, 1)
	}
}

func TestOnlyAUserPromotesAPrimaryThatIsBehind(t *testing.T) {
	t.Parallel()
	w := withFloor(t, setup{members: 3, volatile: true})
	w.hostOf(0).database().found.Unsaved = true
	w.wait(t, 2*time.Second)
	for _, h := range w.hosts {
		w.powerOff(h)
		h.off = false
	}

	w.wantAdvice(t, "has lost acknowledged commits in a restart")
	w.wait(t, 30*time.Second)
	if err := w.propose(&state.Promote{InTerm: w.inTerm(), Ordinal: 0, IfEpoch: w.member(0).Epoch}); err == nil {
		t.Fatalf("the empty primary was promoted: %s", w.describe())
	}

	w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{To: new(1), AcceptDataLoss: true}})
	w.until(t, "the forced failover is complete", func() bool { return w.set().IsPrimary(w.member(1)) && w.member(1).Ready() })
}

func TestAnUnsavedReplicaDoesNotTakeOver(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 2, volatile: true})
	replica := w.hostOf(1).database()
	replica.found.Unsaved = true
	w.wait(t, 2*time.Second)

	w.wantNoFailover(t, "has not saved its data")
	if got := w.setStatus().Replication.Protection; got == string(state.Protected) {
		t.Errorf("the set is %s, although its only replica is unsaved", got)
	}
	if err := w.request(state.PrimaryRequest{Switchover: true}); err == nil {
		t.Error("a switchover was accepted")
	}

	w.powerOff(w.hostOf(0))
	w.wait(t, 30*time.Second)
	if w.record().Last != 0 {
		t.Fatalf("the unsaved replica was promoted: %s", w.describe())
	}
	replica.found.Unsaved = false
	w.untilWrites(t)
	w.wantPrimary(t, 1)
}

func TestAReplicaIsPreferredToAPrimaryWhoseDataCannotBeChecked(t *testing.T) {
	t.Parallel()
	for history, primary := range map[string]int{"": 0, "changes-with-each-restart": 1} {
		w := withFloor(t, setup{members: 3, volatile: true, history: history})
		h := w.hostOf(0)

		w.powerOff(h)
		h.off = false
		w.untilWrites(t)
		w.wantPrimary(t, primary)
	}
}

func TestReplicasThatDiscardedCommitsAreNotPromoted(t *testing.T) {
	t.Parallel()
	// The floor also covers commands that do not notice the loss.
	for _, b := range []bug{"", forgetReceived} {
		w := formed(t, setup{members: 3, volatile: true})
		primary, replicas := w.hostOf(0), []*database{w.hostOf(1).database(), w.hostOf(2).database()}
		w.bug = b
		for _, db := range replicas {
			db.stall()
		}
		w.wait(t, 5*time.Second)

		w.powerOff(primary)
		w.wait(t, 20*time.Second)
		for _, db := range replicas {
			w.discardBacklog(db)
			db.stalled = false
		}
		w.wait(t, 20*time.Second)
		w.wantAdvice(t, "Bring the missing members back")

		primary.off = false
		w.until(t, "the set has recovered", w.protected)
		w.wantPrimary(t, 0)
	}
}

func TestOnlyTheWinnerHasToApplyItsLog(t *testing.T) {
	t.Parallel()
	for _, planned := range []bool{false, true} {
		w := formed(t, setup{members: 3})
		w.hostOf(1).database().stall()
		w.wait(t, time.Minute)

		if planned {
			w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{Switchover: true}})
		} else {
			w.powerOff(w.hostOf(0))
		}
		if took := w.until(t, "member 2 is promoted", func() bool { return w.set().IsPrimary(w.member(2)) }); took > 12*time.Second {
			t.Errorf("the promotion took %s, want at most 12s", took)
		}
		w.untilWrites(t)
	}
}

func TestAnElectionWaitsForTheReplicaThatHasReceivedTheMost(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	slow := w.hostOf(1).database()
	slow.stall()
	w.hostOf(2).database().source = ""
	w.wait(t, 10*time.Second)

	w.powerOff(w.hostOf(0))
	for range 4 {
		w.wait(t, 30*time.Second)
		slow.stalledAt++
		if !w.waitsFor(spec.ReasonElecting) || w.waitsFor(spec.ReasonNoPrimary) {
			t.Fatalf("the election does not wait for a replica that makes progress: %s", w.describe())
		}
	}
	w.wantAdvice(t, "Wait until replica db-1 has applied its log")

	slow.stalled = false
	w.untilWrites(t)
	w.wantPrimary(t, 1)
}

func TestASafeStepPrecedesTheForcedFailover(t *testing.T) {
	t.Parallel()
	for advice, cause := range map[string]func(*world){
		"Correct what keeps db-1 from being promoted": func(w *world) {
			w.diskOf(1).failsPromote = true
			w.powerOff(w.hostOf(0))
		},
		"supctl node uncordon": func(w *world) {
			w.diskOf(1).failsPromote = true
			w.must(t, &state.DrainNode{Name: w.hostOf(0).name})
		},
		"supctl start db-0": func(w *world) {
			w.diskOf(1).failsPromote = true
			w.must(t, &state.SetStopped{Namespace: ns, Set: name, Ordinal: new(0), Stopped: true})
		},
		"Wait until replica db-2 has reported its position": func(w *world) {
			h := w.hostOf(2)
			w.powerOff(h)
			h.off, w.diskOf(2).recovering = false, true
			w.wait(t, 2*time.Second)

			w.crash(w.hostOf(0))
			w.diskOf(0).data, w.diskOf(0).behind = nil, true
		},
	} {
		w := withFloor(t, setup{members: 3})
		cause(w)
		w.wantAdvice(t, advice)
	}
}

func TestAStoppedPrimaryReturnsIfNoReplicaHasItsWrites(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		lags     bool
		refusing string
		want     int
	}{{want: 1}, {lags: true}, {lags: true, refusing: state.RefusingBusy}} {
		w := withFloor(t, setup{members: 3, volatile: true, history: "h"})
		primary := w.hostOf(0)
		if err := w.request(state.PrimaryRequest{Switchover: true}); err != nil {
			t.Fatal(err)
		}
		w.lead()

		w.write(primary)
		w.acknowledge(primary.database(), primary.database().data) // as Redis does without a replica
		primary.database().found.Refusing = c.refusing
		if !c.lags {
			w.replicate(w.hostOf(1), w.writes)
		}
		w.act(primary, len(w.views)-1)
		if primary.database() != nil {
			t.Fatal("the primary has not stopped")
		}

		w.untilWrites(t)
		w.wantPrimary(t, c.want)
		if warned := w.hasEvent("LastWriteUnknown"); warned != (c.refusing != "") {
			t.Errorf("with %+v, got a warning of an unknown position: %t", c, warned)
		}
	}
}

func TestTheWaitForAStoppedPrimaryThatCannotStartNamesBothCauses(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{spec.ReasonDiskFull, spec.ReasonCrashLoop} {
		w := withFloor(t, setup{members: 3, volatile: true, history: "h"})
		primary := w.hostOf(0)
		if err := w.request(state.PrimaryRequest{Switchover: true}); err != nil {
			t.Fatal(err)
		}
		w.lead()

		w.write(primary)
		w.acknowledge(primary.database(), primary.database().data)
		w.diskOf(0).failsStart = reason
		w.act(primary, len(w.views)-1)
		w.wantAdvice(t, "correct what keeps "+w.member(0).Name()+" from starting")
		w.wantWait(t, state.WhyReplicasBehind)

		w.diskOf(0).failsStart = ""
		w.untilWrites(t)
		w.wantPrimary(t, 0)
	}
}
