package failoversim

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/api"
	"supd/supervisor/core/explain"
)

// lackingLibrary returns a set of three in which the hosts of these members lack an extension.
func lackingLibrary(t *testing.T, ordinals ...int) *world {
	t.Helper()
	w := formed(t, setup{members: 3})
	for _, ordinal := range ordinals {
		w.hostOf(ordinal).database().notices = state.LibrariesNotice + " postgis-3\n"
	}
	w.wait(t, 3*time.Second)
	return w
}

func TestASuccessorHasTheLibraries(t *testing.T) {
	t.Parallel()
	for name, endTerm := range map[string]func(*testing.T, *world){
		"drain":    func(t *testing.T, w *world) { t.Helper(); w.must(t, &state.DrainNode{Name: w.hostOf(0).name}) },
		"failover": func(_ *testing.T, w *world) { w.powerOff(w.hostOf(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := lackingLibrary(t, 1)
			w.wantEntry(t, api.SeverityWarning, "n1", "postgis-3")

			endTerm(t, w)
			w.wantSuccessor(t, 2)
		})
	}
}

func TestMissingLibrariesAreReportedButDelayNoFailover(t *testing.T) {
	t.Parallel()
	w := lackingLibrary(t, 1, 2)
	w.wantNoFailover(t, "Node n1 lacks postgis-3")
	w.wantEntry(t, api.SeverityWarning, "some statements fail on its successor")

	w.powerOff(w.hostOf(0))
	w.wantSuccessor(t, 1)
}

func TestALibraryThatEveryHostLacksLeavesAFailoverPossible(t *testing.T) {
	t.Parallel()
	w := lackingLibrary(t, 0, 1, 2)
	w.wantEntry(t, api.SeverityWarning, "n0", "postgis-3")
	if why := w.assess().WhyNoFailover; why != "" {
		t.Errorf("no failover is possible, because %s", why)
	}
}

func TestEachHostIsNamedWithTheLibrariesThatItLacks(t *testing.T) {
	t.Parallel()
	w := lackingLibrary(t, 1)
	w.hostOf(2).database().notices = state.LibrariesNotice + " vector\n"
	w.wait(t, 3*time.Second)
	w.wantEntry(t, api.SeverityWarning, "node n1 lacks postgis-3", "node n2 lacks vector")
}

func TestOnlyTheDrainOfThePrimaryWarnsOfMissingLibraries(t *testing.T) {
	t.Parallel()
	w := lackingLibrary(t, 1, 2)
	reading := explain.Reading{View: w.view(), Now: w.now}
	for node, want := range map[string]bool{"n0": true, "n1": false} {
		if got := strings.Join(reading.DrainWarnings(node), "\n"); strings.Contains(got, "lacks postgis-3") != want {
			t.Errorf("the drain of %s: got the warnings %q, want one about the library: %t", node, got, want)
		}
	}
}

func TestTheLibrariesOfAReplicaThatDoesNotStreamDoNotCount(t *testing.T) {
	t.Parallel()
	w := formed(t, setup{members: 4})
	for _, ordinal := range []int{1, 2} {
		w.hostOf(ordinal).database().notices = state.LibrariesNotice + " postgis-3\n"
	}
	w.hostOf(3).database().source = ""
	w.wait(t, 3*time.Second)
	w.wantNoFailover(t, "Node n1 lacks postgis-3")
}
