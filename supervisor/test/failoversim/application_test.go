package failoversim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
	"supd/supervisor/core/known"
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
	if entries := w.statusText(); strings.Contains(entries, "supctl rebuild db-1") {
		t.Errorf("got the entries %s, want no advice to rebuild the new primary", entries)
	}

	namesHolder := slices.ContainsFunc(slices.Collect(w.view().EventsOf(ns)), func(e *state.Event) bool {
		return e.Reason == "TablesLeftBehind" && strings.Contains(e.Message, "app.invoices") && strings.Contains(e.Message, "--to db-0")
	})
	if !namesHolder {
		t.Error("no event names the former primary, which alone has the tables")
	}
}

func (w *world) statusText() string {
	reading := explain.Reading{View: w.view(), Now: w.now, Known: known.Facts{Now: w.now}}
	return fmt.Sprintf("%+v", explain.Problems(reading, explain.Scope{}, explain.Checkup{}).Items)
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

func TestAPrimaryIsNotBlamedForReplicasThatASlowCommandBlocks(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, volatile: true})
	primary := w.primary()
	for _, db := range w.replicas() {
		db.hangs = true
	}
	primary.found.Blocked = state.CauseReplicas

	w.wait(t, 30*time.Second)
	w.wantEntry(t, api.SeverityCritical, "db cannot commit", "waiting for a replica")
	entries := w.statusText()
	for _, blame := range []string{"is down", "no working primary", "supctl failover"} {
		if strings.Contains(entries, blame) {
			t.Errorf("got the entries %s, want none with %q", entries, blame)
		}
	}

	for _, db := range w.replicas() {
		db.hangs = false
	}
	primary.found.Blocked = ""
	if w.untilWrites(t); w.primary() != primary {
		t.Errorf("the working primary was replaced: %s", w.describe())
	}
}

func TestADivergedMemberIsRebuiltOnlyWhileCommitsWaitForIt(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.powerOff(w.hostOf(0))
	w.powerOff(w.hostOf(1))
	w.wait(t, 15*time.Second)
	if err := w.request(state.PrimaryRequest{To: new(2), AcceptDataLoss: true}); err != nil {
		t.Fatal(err)
	}
	w.waitLong(t, 5*time.Minute)
	volume, old := w.view().Volume(ns, spec.VolumeName("data", name, 0)), w.diskOf(0)
	data := slices.Clone(old.data)

	w.hostOf(0).off, w.hostOf(1).off = false, false
	if w.waitLong(t, 45*time.Second); w.diskOf(0) != old {
		t.Fatal("the member was rebuilt before an operator could choose its data")
	}
	w.waitLong(t, 5*time.Minute)
	if outage := w.watchVerdict(5 * time.Second); outage > 0 {
		t.Fatalf("commits still wait: %s", w.describe())
	}

	isKept := slices.ContainsFunc(slices.Collect(w.view().SetVolumes(ns, name)), func(vol *state.Volume) bool {
		return vol.UID == volume.UID && vol.Phase == spec.VolumeAbandoned
	})
	if !isKept || !slices.Equal(old.data, data) {
		t.Errorf("the skipped volume was released or changed: %s", w.describe())
	}
	if reason := w.member(1).Seen.Reason; reason != spec.ReasonDiverged {
		t.Errorf("the member that no commit needs has the reason %q, want Diverged", reason)
	}
}

func TestTheStatusNamesTheVolumeToReleaseWhenARepairHasNoRoom(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 2, failover: spec.FailoverSpec{Synchronous: spec.SyncRequired}})
	old := w.view().Volume(ns, spec.VolumeName("data", name, 1))
	w.hostOf(1).lacksRoomForCopy = true
	incidents["a statement that no replica can apply"](t, w)
	w.waitLong(t, 3*time.Minute)

	release := old.Name() + "." + old.UID[:8]
	w.wantEntry(t, api.SeverityCritical, "db cannot commit")
	w.wantEntry(t, api.SeverityError, "db-1 is waiting for disk space", "supctl volume release "+release+" --now")

	// The failure of the previous attempt remains until the next one has ended.
	w.member(1).Seen.Replication.Status.Progress.Done = 1
	if entries := w.statusText(); strings.Contains(entries, "volume release") {
		t.Errorf("got the entries %s during a copy, want no advice to release a volume", entries)
	}

	w.hostOf(1).lacksRoomForCopy = false
	w.untilWrites(t)
	w.wantPrimary(t, 0)
}

func TestTheStatusNamesTheVolumeThatHoldsUpARebuild(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	old := w.view().Volume(ns, spec.VolumeName("data", name, 2))
	for range 2 {
		db := w.hostOf(2).database()
		db.found.Broken, db.broken = "sql-error-1118", true
		w.waitLong(t, 2*time.Minute)
	}
	w.wantEntry(t, api.SeverityError, "db-2 needs a rebuild", old.Name()+"."+old.UID[:8]+" has not been released")
}

func TestAnInexactCopyAcknowledgesCommitsUntilAnotherReplicaIsRebuilt(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	incidents["a statement that no replica can apply"](t, w) // so that both members have an old volume
	w.until(t, "both replicas are rebuilt", func() bool {
		return len(w.replicas()) == 2 && len(w.assess().Streaming) == 2 && w.member(2).LastMove != nil
	})

	for _, db := range w.replicas() {
		db.found.Broken, db.broken, db.inexact = state.BrokenInexactCopy, true, true
	}
	if outage := w.watchVerdict(3 * time.Minute); outage > 0 {
		t.Errorf("commits waited for %s, so the next copy could be inexact again", outage)
	}
	if a := w.assess(); len(a.Streaming) != 2 || !a.Possible() {
		t.Errorf("exact copies have not replaced both inexact ones: %s", w.describe())
	}
}

func TestAnInexactCopyIsKeptWhileNoOtherReplicaAcknowledgesCommits(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, failover: spec.FailoverSpec{Synchronous: spec.SyncRequired}})
	w.powerOff(w.hostOf(2))
	w.wait(t, 30*time.Second)
	db := w.hostOf(1).database()
	db.found.Broken, db.broken, db.inexact = state.BrokenInexactCopy, true, true
	if outage := w.watchVerdict(5 * time.Minute); outage > 0 || w.hostOf(1).database() != db {
		t.Fatalf("commits waited for %s, want the copy to keep running: %s", outage, w.describe())
	}
	w.wantEntry(t, api.SeverityError, "db-1", "once another replica works", "supctl rebuild db-1")

	w.hostOf(2).off = false
	if outage := w.watchVerdict(3 * time.Minute); outage > 0 || len(w.assess().Streaming) != 2 {
		t.Errorf("commits waited for %s, want two exact replicas without a wait: %s", outage, w.describe())
	}
}
