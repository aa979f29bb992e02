package settings

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Values has the values of settings by name.
type Values map[string]string

// agreesWith reports whether both have the same value for a name, or neither has one.
func (v Values) agreesWith(other Values, name string) bool {
	value, has := v[name]
	otherValue, otherHas := other[name]
	return has == otherHas && value == otherValue
}

// with returns a copy that agrees with another about a name.
func (v Values) with(other Values, name string) Values {
	result := Values{}
	maps.Copy(result, v)
	delete(result, name)
	if value, has := other[name]; has {
		result[name] = value
	}
	return result
}

// history has the last values that worked. It is in the data directory, so it outlives the member's run directory.
type history struct {
	// Loaded has the values of the last successful reload, except those that waited for a restart.
	Loaded Values `json:"loaded,omitempty"`
	// Started has the values with which a server last started.
	Started Values `json:"started,omitempty"`
}

// record describes the latest server in the run directory.
type record struct {
	// Setup is the input of Choose.
	Setup []byte `json:"setup"`
	// History is the path of the history.
	History string `json:"history,omitempty"`
	// Declared has the values that the set declared at the server's start, and Started those that the server got.
	Declared Values `json:"declared,omitempty"`
	Started  Values `json:"started,omitempty"`
	// Failures counts the consecutive earlier servers with the same Declared that were never seen running.
	Failures int `json:"failures,omitempty"`
	// Confirmed means that the server has been seen running.
	Confirmed bool `json:"confirmed,omitempty"`
	// Loaded has the values that are in effect, except for the names in Uncertain, whose last change is incomplete.
	Loaded    Values   `json:"loaded,omitempty"`
	Uncertain []string `json:"uncertain,omitempty"`
}

// failuresBefore returns Failures for the next start.
func (r record) failuresBefore(declared Values) int {
	hasFailed := r.Setup != nil && !r.Confirmed
	if !hasFailed || !maps.Equal(r.Declared, declared) {
		return 0
	}
	return r.Failures + 1
}

// candidates returns the values that a start considers, in order. Some values pass every check and still stop the server, so
// each failed start moves on to the next candidate. The cause may lie elsewhere, so the declared values get another turn.
func candidates(declared Values, earlier history, failures int) []Values {
	if len(declared) == 0 { // the server has already run without the values that a reload could withdraw
		earlier.Started = nil
	}

	var distinct []Values
	for _, values := range []Values{declared, earlier.Loaded, earlier.Started} {
		if !slices.ContainsFunc(distinct, func(other Values) bool { return maps.Equal(other, values) }) {
			distinct = append(distinct, values)
		}
	}

	first := failures % len(distinct)
	return slices.Concat(distinct[first:], distinct[:first])
}

// valuesForStart returns the first candidate that the server accepts. The best known values are those that last worked, or the declared ones
// on a member without a history. If the server refuses even those, as when an upgrade has retired an option, it gets the part that it
// accepts. One outdated name would otherwise cost it all of its settings.
func valuesForStart(declared Values, earlier history, failures int, accepts func(Values) bool) Values {
	bestKnown := earlier.Loaded
	if len(bestKnown) == 0 {
		bestKnown = declared
	}

	for _, values := range candidates(declared, earlier, failures) {
		if len(values) == 0 || accepts(values) {
			return values
		}
		if !maps.Equal(values, bestKnown) {
			continue
		}
		if part := acceptedPart(values, accepts); len(part) > 0 {
			return part
		}
	}
	return nil
}

// acceptedPart adds one value at a time. It tries the refused ones again while the part grows, because a setting can depend on another.
func acceptedPart(values Values, accepts func(Values) bool) Values {
	part := Values{}
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for _, name := range slices.Sorted(maps.Keys(values)) {
			if larger := part.with(values, name); len(larger) > len(part) && accepts(larger) {
				part, hasGrown = larger, true
			}
		}
	}
	return part
}

// names returns the settings that a reload must examine: the declared ones, and those that it may have to withdraw.
func (r record) names(declared Values) []string {
	names := slices.Concat(slices.Collect(maps.Keys(declared)), slices.Collect(maps.Keys(r.Loaded)), r.Uncertain)
	slices.Sort(names)
	return slices.Compact(names)
}

// isLoaded reports whether the server has already received the declared value, or the lack of one.
func (r record) isLoaded(declared Values, name string) bool {
	return r.Loaded.agreesWith(declared, name) && !slices.Contains(r.Uncertain, name)
}

// fellBack reports whether the server runs with earlier values because it did not start with the declared ones.
func (r record) fellBack(declared Values) bool {
	return r.Failures > 0 && maps.Equal(r.Declared, declared) && !maps.Equal(r.Started, declared)
}

// State is what a running server reports about one setting.
type State struct {
	// Value is comparable with the results of Server.Try, if IsKnown is true.
	Value   string
	IsKnown bool
	// IsDynamic means that the running server accepts a new value.
	IsDynamic bool
}

type step int

const (
	keep step = iota
	change
	awaitRestart
)

// decide chooses the step for one setting. wanted is the result of Server.Try.
func decide(name string, wanted Values, current State, isLoaded bool) step {
	value, isWanted := wanted[name]
	switch {
	case isWanted && current.IsKnown && current.Value == value:
		return keep
	case isWanted && current.IsDynamic:
		return change
	case isLoaded: // the server has adjusted the value, and would do so again
		return keep
	}
	return awaitRestart
}

var amount = regexp.MustCompile(`^(\d+)([kmgt]?)b?$`)

// reductions describes the declared amounts of which the server has less, for example because it cannot open enough files.
func reductions(declared Values, current map[string]State, pending []string) (found []string) {
	const rounding = 0.99 // servers round sizes to whole blocks

	for _, name := range slices.Sorted(maps.Keys(declared)) {
		match := amount.FindStringSubmatch(strings.ToLower(declared[name]))
		actual, err := strconv.ParseFloat(current[name].Value, 64)
		if match == nil || err != nil || slices.Contains(pending, name) {
			continue
		}

		number, _ := strconv.ParseFloat(match[1], 64) // too many digits give infinity
		smallestUnit := math.Pow10(3 * strings.Index(" kmgt", match[2]))
		if actual < number*smallestUnit*rounding {
			found = append(found, fmt.Sprintf("%s is %s instead of %s", name, current[name].Value, declared[name]))
		}
	}
	return found
}
