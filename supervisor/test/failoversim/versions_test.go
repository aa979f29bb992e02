package failoversim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
)

var older, newer = [2]int{10, 11}, [2]int{11, 8}

// runVersions gives each member's host and running server a version.
func (w *world) runVersions(t *testing.T, versions ...[2]int) {
	t.Helper()
	for ordinal, version := range versions {
		h := w.hostOf(ordinal)
		h.databaseVersion, h.database().version = version, version
	}
	w.wait(t, 3*time.Second)
}

func TestTheOldestDatabaseVersionIsPromoted(t *testing.T) {
	t.Parallel()
	for name, endTerm := range map[string]func(*testing.T, *world){
		"drain":    func(t *testing.T, w *world) { t.Helper(); w.must(t, &state.DrainNode{Name: w.hostOf(0).name}) },
		"failover": func(_ *testing.T, w *world) { w.powerOff(w.hostOf(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := formed(t, setup{members: 3})
			w.runVersions(t, older, newer, older)

			const want = "db-2 runs version 10.11, and may be unable to copy or follow db-1, which runs 11.8"
			if got := explain.VersionWarnings(w.view(), ns, "db"); len(got) != 2 || !strings.HasPrefix(got[1], want) {
				t.Errorf("got the warnings %q, want two, the second with %q", got, want)
			}
			endTerm(t, w)
			w.wantSuccessor(t, 2)
		})
	}
}

// rebootingWithOneReplica shuts the primary's host down while db-2 is stopped, so that only db-1 can win.
func rebootingWithOneReplica(t *testing.T, s setup, versions ...[2]int) *world {
	t.Helper()
	w := withFloor(t, s)
	w.runVersions(t, versions...)
	w.must(t, &state.SetStopped{Namespace: ns, Set: name, Ordinal: new(2), Stopped: true})
	w.until(t, "db-2 has left the list", func() bool { return len(w.record().Replicas) == 1 && w.record().Protection == state.Protected })
	w.shutDown(t, 0, 0)
	return w
}

func TestARebootMakesNoPrimaryThatNoMemberCanFollow(t *testing.T) {
	t.Parallel()
	for kind, s := range databaseKinds {
		for _, away := range []time.Duration{0, 5 * time.Second, 2 * time.Minute} {
			t.Run(fmt.Sprint(kind, " after ", away), func(t *testing.T) {
				t.Parallel()
				w := rebootingWithOneReplica(t, s, older, newer, older)
				w.must(t, &state.SetStopped{Namespace: ns, Set: name, Ordinal: new(2)})
				w.wait(t, away)
				w.bootAll(t)
				w.wantPrimary(t, 0)
			})
		}
	}
}

func TestARebootHandsOverToAMemberThatAnotherCanFollow(t *testing.T) {
	t.Parallel()
	for situation, versions := range map[string][][2]int{
		"all versions are equal":       {older, older, older},
		"the stopped replica is newer": {older, newer, newer},
		"no member reports a version":  {{}, {}, {}},
	} {
		t.Run(situation, func(t *testing.T) {
			t.Parallel()
			rebootingWithOneReplica(t, databaseKinds["Redis"], versions...).wantPrimary(t, 1)
		})
	}
}

func TestTheWaitForARebootingPrimaryEnds(t *testing.T) {
	t.Parallel()
	for cause, end := range map[string]func(*testing.T, *world){
		"its host does not return": func(t *testing.T, w *world) { t.Helper(); w.wait(t, 150*time.Second) },
		"its host was upgraded":    func(_ *testing.T, w *world) { w.hostOf(0).databaseVersion, w.hostOf(0).off = newer, false },
		"a user asks for a failover": func(t *testing.T, w *world) {
			t.Helper()
			if err := w.request(state.PrimaryRequest{}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			w := rebootingWithOneReplica(t, databaseKinds["Redis"], older, newer, older)
			if w.wait(t, time.Minute); w.record().Last != 0 {
				t.Fatalf("the newer replica was promoted: %s", w.describe())
			}
			end(t, w)
			w.wantSuccessor(t, 1)
		})
	}
}

func TestAMemberThatSortsDifferentlyIsPromotedLast(t *testing.T) {
	t.Parallel()
	w := formed(t, databaseKinds["PostgreSQL"])
	w.hostOf(1).database().warning = state.CollationWarning + "app"
	w.wait(t, 3*time.Second)

	const want = "db-2 could not trust the indexes that db-1 writes"
	if got := explain.SuccessorWarnings(w.view(), ns, "db"); len(got) != 2 || !strings.HasPrefix(got[1], want) {
		t.Errorf("got the warnings %q, want two, the second with %q", got, want)
	}
	w.shutDown(t, 0, 0)
	w.wantSuccessor(t, 2)
}
