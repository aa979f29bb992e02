package failoversim

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
)

func TestTheOldestDatabaseVersionIsPromoted(t *testing.T) {
	t.Parallel()
	for name, endTerm := range map[string]func(*testing.T, *world){
		"drain":    func(t *testing.T, w *world) { t.Helper(); w.must(t, &state.DrainNode{Name: w.hostOf(0).name}) },
		"failover": func(_ *testing.T, w *world) { w.powerOff(w.hostOf(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := formed(t, setup{members: 3})
			for ordinal, version := range [][2]int{{10, 11}, {11, 8}, {10, 11}} {
				w.hostOf(ordinal).databaseVersion = version
			}
			w.wait(t, 3*time.Second)

			const want = "db-2 runs version 10.11, and may be unable to copy or follow db-1, which runs 11.8"
			if got := explain.VersionWarnings(w.view(), ns, "db"); len(got) != 2 || !strings.HasPrefix(got[1], want) {
				t.Errorf("got the warnings %q, want two, the second with %q", got, want)
			}
			endTerm(t, w)
			w.wantSuccessor(t, 2)
		})
	}
}
