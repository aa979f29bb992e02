package failoversim

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

// hideLocks costs no commit.
const hideLocks bug = "a primary does not report a lock that blocks all commits"

// incidents has what an application can do to a healthy set. Each function returns when the application has finished.
var incidents = map[string]func(*testing.T, *world){
	"a statement that no replica can apply": func(_ *testing.T, w *world) {
		for _, db := range w.replicas() {
			db.found.Broken, db.broken = "sql-error-1118", true
		}
	},
	"a statement that crashes every replica": func(_ *testing.T, w *world) {
		for ordinal, db := range w.replicas() {
			db.failsStart, db.broken = spec.ReasonCrashLoop, true
			w.powerOff(w.hostOf(ordinal))
			w.hostOf(ordinal).off = false
		}
	},
	"a write without the binary log": func(t *testing.T, w *world) {
		t.Helper()
		for ordinal, db := range w.replicas() {
			db.notices = state.TablesNotice + " app.invoices\n"
			w.watchVerdict(15 * time.Second)
			if w.hostOf(ordinal).database() != db {
				w.violate("a replica was restarted, only because it lacks a table")
			}
			w.wantEntry(t, api.SeverityWarning, "app.invoices", "supctl rebuild db-")
		}
	},
	"a full pool": func(_ *testing.T, w *world) {
		db := w.primary()
		db.found.Refusing = "connections"
		w.watchVerdict(40 * time.Second)
		db.found.Refusing = ""
	},
	"a long lock": func(_ *testing.T, w *world) {
		db := w.primary()
		if db.locked = true; w.bug != hideLocks {
			db.found.Blocked = "lock"
		}
		w.watchVerdict(40 * time.Second)
		db.locked, db.found.Blocked = false, ""
	},
}

func (w *world) primary() *database { return w.hostOf(w.record().Last).database() }

// replicas returns the running servers of the listed replicas, by ordinal.
func (w *world) replicas() map[int]*database {
	running := map[int]*database{}
	for _, x := range w.record().Replicas {
		if db := w.hostOf(x.Ordinal).database(); db != nil {
			running[x.Ordinal] = db
		}
	}
	return running
}

// watchVerdict runs rounds, and checks that the status contradicts nothing that has held for 15 seconds. It returns the longest outage.
func (w *world) watchVerdict(d time.Duration) (longest time.Duration) {
	for lastWrite, lastFailure, end := w.now, w.now, w.now.Add(d); w.now.Before(end); {
		before := len(w.acked)
		if w.round(time.Second); len(w.acked) > before {
			lastWrite = w.now
		} else {
			lastFailure = w.now
		}

		outage, verdict := w.now.Sub(lastWrite), w.assess().Writes
		longest = max(longest, outage)
		hidesOutage := outage >= 15*time.Second && verdict.Accepted == state.WritesYes
		inventsOutage := w.now.Sub(lastFailure) >= 15*time.Second && verdict.Accepted == state.WritesNo
		if hidesOutage || inventsOutage {
			w.violate("the last write was %s ago, but the verdict is %+v", outage, verdict)
		}
	}
	return longest
}

// incidentWalk expects the same primary to commit again after each incident. No operator acts, so no volume is released.
func incidentWalk(t *testing.T, seed uint64, b bug) *world {
	t.Helper()
	s := setup{members: 2 + int(seed%3), volatile: seed%2 == 0, failover: spec.FailoverSpec{Synchronous: spec.SyncRequired}}
	w := newWorld(t, seed, b, s)
	w.until(t, "the set is protected", w.protected)
	names, primary := slices.Sorted(maps.Keys(incidents)), w.primary()

	for i := 0; i < 10 && w.failure == ""; i++ {
		incident := names[w.rand.IntN(len(names))]
		incidents[incident](t, w)

		w.watchVerdict(100 * time.Second)
		if outage := w.watchVerdict(5 * time.Second); outage > 0 || w.primary() != primary {
			w.violate("the primary does not commit after incident %d, %s", i, incident)
		}
		if writes := w.assess().Writes; writes.Accepted != state.WritesYes {
			w.violate("the primary commits after %s, but the verdict is %+v", incident, writes)
		}
	}
	return w
}

func TestWalksWithIncidents(t *testing.T) {
	t.Parallel()
	for seed := range uint64(waittest.Seeds(waittest.Rounds(6, 30))) {
		if w := incidentWalk(t, seed, ""); w.failure != "" {
			t.Fatalf("seed %d: %s\n%s", seed, w.failure, w.describe())
		}
	}
}

func TestWalksWithIncidentsFindMutations(t *testing.T) {
	t.Parallel()
	wantNoticed(t, hideLocks, 10, incidentWalk)
}

func TestMissingTablesAreNamedBeforeAChangeOfPrimaryButDelayNone(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	incidents["a write without the binary log"](t, w)

	warnings := strings.Join(explain.Reading{View: w.view(), Now: w.now}.DrainWarnings("n0"), "\n")
	for _, want := range []string{"app.invoices", "supctl rebuild db-1", "supctl rebuild db-2"} {
		if !strings.Contains(warnings, want) {
			t.Errorf("got the warnings %q for a drain, want %q", warnings, want)
		}
	}

	w.powerOff(w.hostOf(0))
	w.wantSuccessor(t, 1)
}

func TestAPlannedChangeWaitsForALongStatementWhileThePrimaryServes(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	for _, db := range w.replicas() {
		db.stall()
		db.found.Notice = state.NoticeLongStatement
	}
	w.wait(t, 2*time.Second)
	if err := w.request(state.PrimaryRequest{Switchover: true}); err != nil {
		t.Fatal(err)
	}

	// The successor's commits would wait for the other replica, which must apply its log before it follows.
	for ordinal := 1; ordinal <= 2; ordinal++ {
		if outage := w.watchVerdict(10 * time.Second); outage > 0 || !w.assess().Possible() {
			t.Fatalf("writes paused for %s, want none, and a possible failover: %s", outage, w.describe())
		}
		w.wantPrimary(t, 0)
		w.wantWait(t, "is applying a long statement")
		db := w.hostOf(ordinal).database()
		db.stalled, db.found.Notice = false, ""
	}
	w.wantSuccessor(t, 1)
}

func TestAStatementThatNeverEndsOnOneReplicaOnlyDelaysAPlannedChange(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 4})
	db := w.hostOf(3).database()
	db.stall()
	db.found.Notice = state.NoticeLongStatement
	w.wait(t, 2*time.Second)
	w.switchTo(t, 1)
}
