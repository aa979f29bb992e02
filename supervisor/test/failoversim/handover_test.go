package failoversim

import (
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// differences has the ways in which a replica can differ from a primary that reports the files "a b d".
var differences = map[string]func(*database){
	"access rules":    func(db *database) { db.notices = state.FilesNotice + " c b d\n" },
	"ALTER SYSTEM":    func(db *database) { db.notices = state.FilesNotice + " a c d\n" },
	"postgresql.conf": func(db *database) { db.notices = state.FilesNotice + " a b c\n" },
	"collations":      func(db *database) { db.warning = state.CollationWarning + "app" },
}

func makeEqual(db *database) { db.notices, db.warning = state.FilesNotice+" a b d\n", "" }

// eachDifference runs a check for each difference, on a set of three in which these replicas have it.
func eachDifference(t *testing.T, ordinals []int, check func(*testing.T, *world)) {
	t.Helper()
	for name, differ := range differences {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := formed(t, databaseKinds["PostgreSQL"])
			for ordinal := range 3 {
				makeEqual(w.hostOf(ordinal).database())
			}
			for _, ordinal := range ordinals {
				differ(w.hostOf(ordinal).database())
			}
			w.wait(t, 3*time.Second)
			check(t, w)
		})
	}
}

func (w *world) wantHeldForLoss(t *testing.T) {
	t.Helper()
	w.wait(t, time.Minute)
	w.wantPrimary(t, 0)
	if !w.waitsFor(spec.ReasonHandoverLoss) {
		t.Fatalf("got %s, want a wait for %s", w.describe(), spec.ReasonHandoverLoss)
	}
}

func TestADrainWaitsForAReplicaThatEqualsThePrimary(t *testing.T) {
	t.Parallel()
	eachDifference(t, []int{1, 2}, func(t *testing.T, w *world) {
		w.must(t, &state.DrainNode{Name: w.hostOf(0).name})
		w.wantHeldForLoss(t)

		makeEqual(w.hostOf(2).database())
		w.wantSuccessor(t, 2)
	})
}

func TestAConfirmedSwitchoverEndsTheWaitOfADrain(t *testing.T) {
	t.Parallel()
	eachDifference(t, []int{1, 2}, func(t *testing.T, w *world) {
		w.must(t, &state.DrainNode{Name: w.hostOf(0).name})
		w.wantHeldForLoss(t)

		w.must(t, &state.RequestPrimary{Namespace: ns, Set: name, PrimaryRequest: state.PrimaryRequest{Switchover: true}})
		w.wantSuccessor(t, 1)
	})
}

func TestADrainWaitsWhileThePrimaryHasSlotsOfItsOwn(t *testing.T) {
	t.Parallel()
	w := formed(t, databaseKinds["PostgreSQL"])
	w.hostOf(0).database().found.Notice = state.NoticeLocalSlots
	w.wait(t, 3*time.Second)
	w.must(t, &state.DrainNode{Name: w.hostOf(0).name})
	w.wantHeldForLoss(t)

	w.hostOf(0).database().found.Notice = ""
	w.wantSuccessor(t, 1)
}

func TestAPrimaryThatNoReplicaEqualsKeepsItsRoleThroughARestart(t *testing.T) {
	t.Parallel()
	for trigger, restart := range map[string]func(*testing.T, *world){
		"restart": func(t *testing.T, w *world) { t.Helper(); w.must(t, &state.Restart{Namespace: ns, Set: name}) },
		"rollout": func(t *testing.T, w *world) { t.Helper(); w.rollOut(t, "/bin/newer", false) },
	} {
		t.Run(trigger, func(t *testing.T) {
			t.Parallel()
			eachDifference(t, []int{1, 2}, func(t *testing.T, w *world) {
				replica := *w.hostOf(1).database()
				keepDifferences := func() { // a restarted server reports the same as before
					for _, ordinal := range []int{1, 2} {
						if db := w.hostOf(ordinal).database(); db != nil {
							db.notices, db.warning = replica.notices, replica.warning
						}
					}
				}

				epoch := w.member(0).Epoch
				restart(t, w)
				w.until(t, "the primary stops", func() bool { keepDifferences(); return w.member(0).Stopping() })
				pause := w.until(t, "the primary is back", func() bool { return w.member(0).Epoch > epoch && w.record().Primary != nil })
				w.wantPrimary(t, 0)
				if after := w.set().Spec.Failover.Wait(); pause >= after {
					t.Errorf("the set had no primary for %s, want less than the failover delay of %s", pause, after)
				}
				w.until(t, "the set is protected", w.protected)
			})
		})
	}
}

func TestARolloutOfNewFilesSwitchesOver(t *testing.T) {
	t.Parallel()
	w := formed(t, databaseKinds["PostgreSQL"])
	for ordinal := range 3 {
		makeEqual(w.hostOf(ordinal).database())
	}
	w.wait(t, 3*time.Second)

	next := w.set().Spec.Clone()
	next.Processes[0].Files = []spec.File{{Path: "/etc/hba.conf", Content: "host all all all reject"}}
	template, problems := spec.Resolve(next, nil)
	if problems = spec.Errors(problems); len(problems) > 0 {
		t.Fatal(problems)
	}
	w.must(t, &state.PutSet{Namespace: ns, Name: name, Spec: next, Template: template, Rules: state.RulesNow})

	reportNewRules := func() {
		for _, ordinal := range []int{1, 2} {
			if db := w.hostOf(ordinal).database(); db != nil {
				differences["access rules"](db)
			}
		}
	}
	w.until(t, "the primary stops", func() bool { reportNewRules(); return w.member(0).Stopping() })
	if !w.member(1).DiffersFrom(w.member(0)) || !w.member(2).DiffersFrom(w.member(0)) {
		t.Fatalf("a replica has not reported its new rules: %s", w.describe())
	}
	w.until(t, "the election has begun", func() bool { return w.record().Primary == nil })
	w.until(t, "the set has a primary", func() bool { return w.record().Primary != nil })
	if w.view().PrimaryOf(w.set()).Ordinal == 0 {
		t.Error("the election waited for the former primary, want a replica")
	}
}

// termEnds has the ways in which the term of the primary db-0 can end.
var termEnds = map[string]func(*testing.T, *world){
	"drain":    func(t *testing.T, w *world) { t.Helper(); w.must(t, &state.DrainNode{Name: w.hostOf(0).name}) },
	"shutdown": func(t *testing.T, w *world) { t.Helper(); w.shutDown(t, 0, 0) },
	"failure":  func(_ *testing.T, w *world) { w.powerOff(w.hostOf(0)) },
}

func TestEveryElectionPrefersAReplicaThatEqualsThePrimary(t *testing.T) {
	t.Parallel()
	for trigger, endTerm := range termEnds {
		t.Run(trigger, func(t *testing.T) {
			t.Parallel()
			eachDifference(t, []int{1}, func(t *testing.T, w *world) {
				endTerm(t, w)
				w.wantSuccessor(t, 2)
			})
		})
	}
}

func TestADifferenceDelaysNeitherAFailoverNorAShutdown(t *testing.T) {
	t.Parallel()
	for _, trigger := range []string{"shutdown", "failure"} {
		t.Run(trigger, func(t *testing.T) {
			t.Parallel()
			eachDifference(t, []int{1, 2}, func(t *testing.T, w *world) {
				begin := w.now
				termEnds[trigger](t, w)
				w.wantSuccessor(t, 1)
				if took := w.now.Sub(begin); took >= state.UsualReboot {
					t.Errorf("the change of primary took %s, want no wait for the last primary", took)
				}
			})
		})
	}
}
