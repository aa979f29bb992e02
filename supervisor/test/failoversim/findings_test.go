package failoversim

import (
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

func (w *world) wantNoFailover(t *testing.T, cause string) {
	t.Helper()
	got := explain.StatefulSet(w.view(), w.set(), known.Facts{Now: w.now}, nil).Status.Replication
	if got.Possible || !strings.Contains(got.Message, cause) {
		t.Errorf("got the status %+v, want no failover because of %q", got, cause)
	}
}

func TestAWeakenedPrimaryIsNotProtected(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	db, round := w.hostOf(0).database(), w.record().Round

	db.found.Weakened = "fsync"
	w.wait(t, 5*time.Second)
	w.wantNoFailover(t, "fsync")
	if r := w.record(); r.Protection != state.CatchingUp || r.Round != round+1 {
		t.Errorf("got %s in round %d, want CatchingUp in round %d", r.Protection, r.Round, round+1)
	}

	db.found.Weakened = ""
	w.until(t, "the set is protected again", w.protected)
}

func TestBrokenReplicasAreRepairedOneAtATime(t *testing.T) {
	t.Parallel()
	for _, needsRebuild := range []bool{false, true} {
		w := formed(t, setup{members: 3})
		for _, ordinal := range []int{1, 2} {
			w.hostOf(ordinal).database().found.Broken = "error-1032"
			w.diskOf(ordinal).broken = needsRebuild
		}
		w.wait(t, 2*time.Second)
		w.wantNoFailover(t, "cannot replicate (error-1032)")

		w.until(t, "both replicas are repaired", func() bool {
			if len(w.record().Replicas) == 0 {
				t.Fatalf("both replicas are being repaired: %s", w.describe())
			}
			return w.protected()
		})
		w.untilWrites(t)
		w.wantPrimary(t, 0)
	}
}

func TestASynchronizingReplicaIsNotInterrupted(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	db, epoch := w.hostOf(1).database(), w.member(1).Epoch

	db.source, db.found.Syncing = "", "copying"
	w.wait(t, 70*time.Second)
	w.wantNoFailover(t, "is still synchronizing (copying)")
	db.found.Syncing = ""
	w.wait(t, 10*time.Second)
	if w.member(1).Epoch != epoch {
		t.Fatalf("the replica was restarted: %s", w.describe())
	}

	w.until(t, "the idle replica has rejoined", w.protected)
}

func TestCrashRecoveryIsNotInterrupted(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	h := w.hostOf(1)

	w.powerOff(h)
	h.off, w.diskOf(1).recovering = false, true
	w.until(t, "the replica is recovering", func() bool { return h.database() != nil })
	db := h.database()
	w.wait(t, 70*time.Second)

	db.recovering = false
	w.until(t, "the replica is streaming", w.protected)
	if h.database() != db {
		t.Errorf("the replica was restarted: %s", w.describe())
	}
}

func TestReplicasThatWentBackwardAreNotPromoted(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3})
	w.switchTo(t, 1) // sets the mark after some commits
	primary := w.hostOf(1)

	w.powerOff(primary)
	w.diskOf(0).data, w.diskOf(2).data = nil, nil
	w.until(t, "the set waits for its primary", func() bool { return w.waitsFor(spec.ReasonNoPrimary) })

	primary.off = false
	w.untilWrites(t)
	w.wantPrimary(t, 1)
}

func TestBlockedCommitsAreCritical(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 3, failover: spec.FailoverSpec{Automatic: new(false)}})
	w.hostOf(1).database().source, w.hostOf(2).database().source = "", ""
	w.wait(t, 15*time.Second)

	w.wantNoFailover(t, "no replica is streaming")
	w.wantProblem(t, api.SeverityCritical, "cannot commit")
}

func (w *world) wantProblem(t *testing.T, severity, title string) {
	t.Helper()
	got := explain.Problems(explain.Reading{View: w.view(), Now: w.now, Known: known.Facts{Now: w.now}}, explain.Scope{}, explain.Checkup{}).Items
	if !slices.ContainsFunc(got, func(p api.Problem) bool {
		return p.Severity == severity && strings.Contains(p.Title, title)
	}) {
		t.Errorf("got the problems %+v, want %q with the severity %s", got, title, severity)
	}
}

func TestAPrimaryThatAdmitsNeitherSupdNorAReplicaCanBeRestarted(t *testing.T) {
	t.Parallel()
	for title, c := range map[string]struct {
		lockOut func(*database)
		problem string
	}{
		"a removed account":       {func(db *database) { db.found.Refusing = "password" }, "db-0 refuses supd's own login"},
		"a full connection table": {func(db *database) { db.found.Refusing = "connections" }, "db-0 refuses new sessions"},
		"a failing command":       {func(db *database) { db.failsCommands = true }, ""},
	} {
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			w := formed(t, setup{members: 3})
			db := w.hostOf(0).database()
			c.lockOut(db)
			w.hostOf(1).database().source, w.hostOf(2).database().source = "", ""
			w.waitLong(t, 15*time.Second)

			w.wantProblem(t, api.SeverityCritical, "cannot commit")
			if c.problem != "" {
				w.wantProblem(t, api.SeverityError, c.problem)
			}
			if w.hostOf(0).database() != db {
				t.Fatalf("the primary was stopped without a request: %s", w.describe())
			}

			w.must(t, &state.Restart{Namespace: ns, Set: name, Ordinals: []int{0}})
			if gap := w.untilWrites(t); gap > 5*time.Second {
				t.Errorf("writes resumed %s after the request, want at most 5s", gap)
			}
		})
	}
}

func TestNoSecondFaultEndsTheAlertAboutAnOutage(t *testing.T) {
	waittest.Extra(t)
	t.Parallel()
	outage := api.Problem{Object: api.Ref{Kind: api.RefSet, Namespace: ns, Name: name}, Reason: spec.ReasonNoPrimary}
	isOver := func(w *world) bool {
		rd := explain.Reading{View: w.view(), Now: w.now, Known: known.Facts{Now: w.now}}
		entries := explain.Problems(rd, explain.Scope{}, nil).Items
		isListed := slices.ContainsFunc(entries, func(p api.Problem) bool { return explain.KeyOf(p) == explain.KeyOf(outage) })
		return !isListed && explain.IsObserved(rd, nil, outage)
	}

	for title, fault := range map[string]func(*host){
		"a stopped daemon":  func(h *host) { h.supdDown = true },
		"a partition":       func(h *host) { h.cut = true },
		"a firewall":        func(h *host) { h.firewalled = true },
		"refused sessions":  func(h *host) { h.database().found.Refusing = "connections" },
		"a failing command": func(h *host) { h.database().failsCommands = true },
		"a failing probe":   func(h *host) { h.database().failsProbe = true },
	} {
		for ordinal := range 2 {
			w := formed(t, setup{members: 3, failover: spec.FailoverSpec{Automatic: new(false)}})
			primary := w.hostOf(0).database()
			primary.found.Blocked = "read-only"
			w.wait(t, 15*time.Second)

			fault(w.hostOf(ordinal))
			for range 30 {
				if w.wait(t, time.Second); isOver(w) {
					t.Fatalf("the alert ended after %s on the host of member %d: %s", title, ordinal, w.describe())
				}
			}

			w.endFaults()
			primary.found.Blocked = ""
			w.until(t, "the alert has ended", func() bool { return isOver(w) })
		}
	}
}
