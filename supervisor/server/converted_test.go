package server_test

import (
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/preview"
	"supd/supervisor/spec"
)

func TestAConvertedUnitWithoutItsDataGetsAWarning(t *testing.T) {
	t.Parallel()
	s := newArchivedWeb(t)
	ordinary := s.View()
	s.apply(func(set *spec.StatefulSetSpec) {
		set.SystemdDefaults, set.Archive = true, nil
		set.Processes[0].Image, set.Processes[0].Command = "", []string{"/bin/server"}
	})
	converted := s.View()
	s.Do(&state.DeleteSet{Namespace: "shop", Name: "web"})
	s.Settle()

	for name, c := range map[string]struct {
		before, after *state.View
		warns         bool
	}{
		"without volumes":  {state.New(), converted, true},
		"with its volumes": {s.View(), converted, false},
		"an ordinary set":  {state.New(), ordinary, false},
	} {
		got := strings.Join(preview.DataWarnings(c.before, c.after, "shop", "web", time.Time{}), "\n")
		if strings.Contains(got, "supd import --unit") != c.warns {
			t.Errorf("%s: got the warnings %q, want the one on the import to be %t", name, got, c.warns)
		}
	}
}
