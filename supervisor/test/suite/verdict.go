package main

import (
	"fmt"
	"slices"
	"strings"

	"supd/supervisor/test/waittest"
)

// briefErrorLines keeps a brief verdict within ten lines, together with the two that go run and make add after a failure.
const briefErrorLines = 4

// describeBriefly summarizes the skipped tests, and says whether the run has passed.
func describeBriefly(skips []skip, err error) string {
	slow := 0
	for _, s := range skips {
		if s.reason == waittest.LongReason || s.reason == waittest.ExtraReason {
			slow++
		}
	}

	var text strings.Builder
	if len(skips) > 0 {
		fmt.Fprintf(&text, "Skipped: %d slow, and %d for other reasons, such as the lack of root or a tool (V=1 lists them).\n", slow, len(skips)-slow)
	}

	lines := slices.Collect(strings.Lines(describeOutcome(err)))
	if omitted := len(lines) - briefErrorLines; omitted > 0 {
		lines = append(lines[:briefErrorLines], fmt.Sprintf("... and %d more, whose output is above\n", omitted))
	}
	return text.String() + strings.Join(lines, "")
}

func describeOutcome(err error) string {
	if err != nil {
		return fmt.Sprintf("FAIL: %v\n", err)
	}
	return "PASS\n"
}

// describeCounts returns the last line of a run. Subtests count as tests.
func describeCounts(results []result, err error) string {
	counts := map[outcome]int{}
	for _, r := range results {
		if r.name != "" {
			counts[r.outcome]++
		}
	}

	// A run also fails outside its tests, as in lint, and must then not end with "0 failed".
	failures := len(failedTests(results))
	if err != nil {
		failures = max(failures, 1)
	}
	return fmt.Sprintf("%d passed, %d failed, %d skipped\n", counts[passed], failures, counts[skipped])
}

// failedTests returns the tests that have failed, and the packages that have failed without one, as when they do not compile.
func failedTests(results []result) (tests []test) {
	for _, r := range results {
		// A package's result follows those of its tests.
		isExplained := r.name == "" && slices.ContainsFunc(tests, func(t test) bool { return t.dir == r.dir })
		if r.outcome == failed && !isExplained {
			tests = append(tests, r.test)
		}
	}
	return tests
}
