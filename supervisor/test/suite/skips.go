package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"supd/supervisor/test/waittest"
)

type skip struct {
	test   test
	reason string
}

var logEntry = regexp.MustCompile(`(?m)^ +(\S+\.go):\d+: (.+)$`)

// skipReason returns the last message of a skipped test. It ignores the transcript that testscript logs after a skip.
func skipReason(log string) string {
	for _, entry := range slices.Backward(logEntry.FindAllStringSubmatch(log, -1)) {
		if entry[1] != "testscript.go" {
			return entry[2]
		}
	}
	return "no reason was given"
}

// describeSkips lists the skipped tests by reason. It only counts those that belong to a slow suite.
func describeSkips(skips []skip) string {
	byReason := map[string][]string{}
	for _, s := range skips {
		byReason[s.reason] = append(byReason[s.reason], s.test.String())
	}

	var text strings.Builder
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		tests := byReason[reason]
		fmt.Fprintf(&text, "Skipped (%d): %s\n", len(tests), reason)
		if reason != waittest.LongReason {
			slices.Sort(tests)
			fmt.Fprintf(&text, "    %s\n", strings.Join(tests, "\n    "))
		}
	}
	return text.String()
}

var listedSkip = regexp.MustCompile(`(?m)^    (\S+) (?:Test|Fuzz)\S*$`)

// packagesWithSkips returns the packages of the tests that describeSkips has listed in the output of a run.
func packagesWithSkips(output string) (dirs []string) {
	for _, match := range listedSkip.FindAllStringSubmatch(output, -1) {
		dirs = append(dirs, "./"+match[1])
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// checkSkips returns an error with the lines that the list of allowed skips lacks.
func checkSkips(skips []skip, file, list string) error {
	allowed := parseAllowed(list)
	var missing []string
	for _, s := range skips {
		if s.reason != waittest.LongReason && !allowed.MatchString(s.test.String()) {
			missing = append(missing, s.test.String()+" # "+s.reason)
		}
	}
	if len(missing) == 0 {
		return nil
	}

	slices.Sort(missing)
	return fmt.Errorf("tests were skipped unexpectedly. Give them what they need, or add these lines to %s:\n%s", file, strings.Join(missing, "\n"))
}

// parseAllowed reads lines of the form "DIRECTORY TEST # comment", in which an asterisk matches any text.
func parseAllowed(list string) *regexp.Regexp {
	var patterns []string
	for line := range strings.Lines(list) {
		words := strings.Fields(line)
		if len(words) >= 2 && !strings.HasPrefix(words[0], "#") {
			literal := regexp.QuoteMeta(test{words[0], words[1]}.String())
			patterns = append(patterns, strings.ReplaceAll(literal, `\*`, ".*"))
		}
	}
	return regexp.MustCompile("^(?:" + strings.Join(patterns, "|") + ")$")
}
