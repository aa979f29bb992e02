package reconcile

import (
	"reflect"
	"slices"
	"testing"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestHookResultsKeepTheLatestOfEachHook(t *testing.T) {
	t.Parallel()
	status := func(hook, process string, run uint64) spec.HookStatus {
		return spec.HookStatus{Name: hook, Process: process, Run: run}
	}
	old := HookResults{Position: new(int64(7))}.WithStatus(status("b", "main", 1)).WithStatus(status("a", "side", 2))
	got := old.With(HookResults{Statuses: []spec.HookStatus{status("b", "main", 3), {}, status("a", "main", 4)}})
	if want := []spec.HookStatus{status("a", "main", 4), status("a", "side", 2), status("b", "main", 3)}; !slices.Equal(got.Statuses, want) {
		t.Errorf("got the statuses %v, want %v", got.Statuses, want)
	}
	if got.Position == nil || *got.Position != 7 {
		t.Errorf("got the position %v, want the earlier one", got.Position)
	}
	if run := old.Status("b", "main").Run; run != 1 {
		t.Errorf("the earlier results now show run %d, want 1", run)
	}
}

// A new value must be merged, reported and compared. This test fails until all of results.go handles it.
func TestEveryHookValueIsCarried(t *testing.T) {
	t.Parallel()
	for field := range reflect.TypeFor[HookResults]().Fields() {
		if field.Name == "Statuses" {
			continue
		}
		var results HookResults
		value := reflect.New(field.Type.Elem())
		if field.Type.Kind() == reflect.Slice {
			value = reflect.MakeSlice(field.Type, 1, 1)
		}
		reflect.ValueOf(&results).Elem().FieldByIndex(field.Index).Set(value)
		var obs state.Observation
		HookResults{}.With(results).With(HookResults{}).addTo(&obs)
		if !reflect.DeepEqual(ResultsOf(obs), results) {
			t.Errorf("%s is lost on the way to the observation and back", field.Name)
		}
		if SameObservation(state.Observation{}, obs) {
			t.Errorf("a change of %s would not be reported", field.Name)
		}
	}
}
