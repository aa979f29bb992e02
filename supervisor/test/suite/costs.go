package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// costliest is the number of tests that describeCosts lists.
const costliest = 10

// describeCosts lists the tests that took longest. A test's time includes its subtests, which are therefore left out.
// Only the parallel subtests of a quick test count separately.
func describeCosts(results []result) string {
	longestFirst := func(a, b result) int { return cmp.Or(cmp.Compare(b.seconds, a.seconds), cmp.Compare(a.name, b.name)) }

	var listed []result
	for _, r := range slices.SortedFunc(slices.Values(results), longestFirst) {
		contains := func(other result) bool { return other.dir == r.dir && strings.HasPrefix(r.name, other.name+"/") }
		if r.name != "" && r.outcome != skipped && len(listed) < costliest && !slices.ContainsFunc(listed, contains) {
			listed = append(listed, r)
		}
	}
	if len(listed) == 0 {
		return ""
	}

	var text strings.Builder
	text.WriteString("The most expensive tests:\n")
	for _, r := range listed {
		fmt.Fprintf(&text, "%7.0fs  %s\n", r.seconds, r.test)
	}
	return text.String()
}

// describeTime compares a run with its tier's budget.
func describeTime(t tier, took time.Duration) string {
	if t.budget == 0 {
		return ""
	}
	return fmt.Sprintf("%s took %s, which is %.0f%% of its budget of %s on two idle cores.\n",
		t.command, took.Round(time.Second), 100*took.Seconds()/t.budget.Seconds(), t.budget)
}
