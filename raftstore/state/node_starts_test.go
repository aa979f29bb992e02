package state_test

import (
	"testing"

	"supd/raftstore/state"
)

func TestStartsLack(t *testing.T) {
	t.Parallel()
	history := state.Starts{{ID: "a", First: 5, Last: 8}, {ID: "b", First: 9, Last: 9}, {ID: "c", First: 10, Last: 10}}
	for name, c := range map[string]struct {
		start string
		count uint64
		want  bool
	}{
		"the present generation":                                 {"c", 10, false},
		"an earlier generation":                                  {"a", 6, false},
		"a generation from before the history":                   {"x", 4, false},
		"no generation":                                          {"", 0, false},
		"a known count without a start":                          {"", 9, false},
		"a higher count without a start":                         {"", 11, true},
		"another start with the same count":                      {"x", 10, true},
		"an unknown start with a count that the copy has passed": {"x", 9, true},
		"a higher count of an earlier start":                     {"a", 9, true},
		"a higher count of the present start":                    {"c", 11, true},
	} {
		n := state.Node{Run: state.RunOf(c.start, "run"), Life: c.count}
		if got := history.Lacks(n.LastStoreGeneration()); got != c.want {
			t.Errorf("%s: Lacks = %v, want %v", name, got, c.want)
		}
		if state.Starts(nil).Lacks(n.LastStoreGeneration()) {
			t.Errorf("%s: a version without a history is refused", name)
		}
	}
}
