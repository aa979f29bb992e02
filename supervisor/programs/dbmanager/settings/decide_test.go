package settings

import (
	"fmt"
	"maps"
	"testing"
)

func TestStepForOneSetting(t *testing.T) {
	t.Parallel()
	wanted := Values{"a": "2"}
	for name, c := range map[string]struct {
		wanted   Values
		current  State
		isLoaded bool
		want     step
	}{
		"the server has the value":             {wanted, State{Value: "2", IsKnown: true}, false, keep},
		"a dynamic setting differs":            {wanted, State{Value: "1", IsKnown: true, IsDynamic: true}, false, change},
		"a user has changed a loaded setting":  {wanted, State{Value: "1", IsKnown: true, IsDynamic: true}, true, change},
		"a fixed setting differs":              {wanted, State{Value: "1", IsKnown: true}, false, awaitRestart},
		"the start has adjusted a fixed value": {wanted, State{Value: "1", IsKnown: true}, true, keep},
		"an empty value cannot be observed":    {Values{"a": ""}, State{}, false, awaitRestart},
		"the trial does not show the value":    {nil, State{IsKnown: true, IsDynamic: true}, false, awaitRestart},
	} {
		if got := decide("a", c.wanted, c.current, c.isLoaded); got != c.want {
			t.Errorf("%s: got step %d, want %d", name, got, c.want)
		}
	}
}

func TestFailedStartsTryEachCandidateInTurn(t *testing.T) {
	t.Parallel()
	declared, loaded, started := Values{"a": "3"}, Values{"a": "2"}, Values{"a": "1"}
	for name, c := range map[string]struct {
		earlier history
		want    string
	}{
		"a new member":                        {history{}, "3--3--3--"},
		"values that waited for this restart": {history{Loaded: loaded, Started: started}, "3-2-1-3-2-1-"},
		"values that were loaded":             {history{Loaded: declared, Started: started}, "3-1-3-1-3-1-"},
		"values that have started before":     {history{Loaded: declared, Started: declared}, "3-3-3-3-3-3-"},
	} {
		var previous record
		var got string
		for range 6 {
			next := record{Setup: []byte{0}, Declared: declared, Failures: previous.failuresBefore(declared)}
			next.Started = candidates(declared, c.earlier, next.Failures)[0]
			if want := next.Started["a"] != "3"; next.fellBack(declared) != want {
				t.Errorf("%s: got fellBack = %t for %+v, want %t", name, !want, next, want)
			}
			got, previous = got+next.Started["a"]+"-", next
		}
		if got != c.want {
			t.Errorf("%s: got the starts %s, want %s", name, got, c.want)
		}
	}
}

func TestASetWithoutSettingsFallsBackOnThoseThatItStillHad(t *testing.T) {
	t.Parallel()
	earlier := history{Loaded: Values{"fixed": "1"}, Started: Values{"fixed": "1", "withdrawn": "1"}}
	for failures, want := range []string{"map[]", "map[fixed:1]", "map[]"} {
		if got := fmt.Sprint(candidates(nil, earlier, failures)[0]); got != want {
			t.Errorf("got %s after %d failures, want %s", got, failures, want)
		}
	}
}

func TestAStartKeepsTheValuesThatStillWork(t *testing.T) {
	accepts := func(v Values) bool {
		lacksPlugin := v["audit"] != "" && v["plugin"] == ""
		return v["retired"] == "" && v["misspelled"] == "" && !lacksPlugin
	}
	worked, rest := Values{"audit": "1", "plugin": "1", "retired": "1"}, Values{"audit": "1", "plugin": "1"}
	wrong, started := Values{"size": "2", "misspelled": "1"}, Values{"size": "1"}

	for name, c := range map[string]struct {
		declared, want Values
		earlier        history
		failures       int
	}{
		"an upgrade has retired a setting":         {declared: worked, earlier: history{Loaded: worked, Started: worked}, want: rest},
		"the settings were added by a reload":      {declared: worked, earlier: history{Loaded: worked}, want: rest},
		"the definition has also become wrong":     {declared: wrong, earlier: history{Loaded: worked}, want: rest},
		"the only loaded setting is retired":       {declared: wrong, earlier: history{Loaded: Values{"retired": "1"}, Started: started}, want: started},
		"a new volume has no history":              {declared: worked, want: rest},
		"the accepted part has stopped the server": {declared: worked, failures: 1},
	} {
		if got := valuesForStart(c.declared, c.earlier, c.failures, accepts); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyLowerAmountsCountAsReduced(t *testing.T) {
	t.Parallel()
	declared := Values{"count": "30000", "size": "2G", "decimal": "1k", "rounded": "1000000", "automatic": "0", "word": "1", "pending": "9"}
	current := map[string]State{
		"count": {Value: "16770"}, "size": {Value: "1073741824"}, "decimal": {Value: "1000"}, "rounded": {Value: "999424"},
		"automatic": {Value: "80"}, "word": {Value: "ON"}, "pending": {Value: "1"},
	}
	got := fmt.Sprint(reductions(declared, current, []string{"pending"}))
	if want := "[count is 16770 instead of 30000 size is 1073741824 instead of 2G]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyAFailedStartWithTheSameValuesCounts(t *testing.T) {
	t.Parallel()
	declared := Values{"a": "1"}
	for name, previous := range map[string]record{
		"the server was seen running": {Setup: []byte{0}, Declared: declared, Failures: 1, Confirmed: true},
		"the values have changed":     {Setup: []byte{0}, Declared: Values{"a": "2"}, Failures: 1},
	} {
		if got := previous.failuresBefore(declared); got != 0 {
			t.Errorf("%s: got %d failures, want 0", name, got)
		}
	}
}

func TestReloadExaminesRemovedAndInterruptedSettings(t *testing.T) {
	t.Parallel()
	r := record{Loaded: Values{"kept": "1", "removed": "", "retried": "1"}, Uncertain: []string{"abandoned", "retried"}}
	declared := Values{"added": "", "kept": "1", "retried": "1"}

	var got string
	for _, name := range r.names(declared) {
		got += fmt.Sprintf("%s=%t ", name, r.isLoaded(declared, name))
	}
	if want := "abandoned=false added=false kept=true removed=false retried=false "; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
