package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"supd/supervisor/test/waittest"
)

// notableSeconds is the duration from which a quick test or a subtest is listed when it passes.
const notableSeconds = 10

// event is a line of go test -json.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
	Time                          time.Time
}

// outcome is the action of the event that ends a test.
type outcome string

const (
	passed  outcome = "pass"
	failed  outcome = "fail"
	skipped outcome = "skip"
)

// result is how a test or a package has ended.
type result struct {
	test
	outcome outcome
	seconds float64
	// ranNothing is set for a package in which the pattern has matched no test or subtest.
	ranNothing bool
}

// report prints the events of concurrent test commands, and remembers their results.
type report struct {
	verbose bool

	mu      sync.Mutex // guards the fields below
	out     io.Writer
	results []result
	skips   []skip
}

func (r *report) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, format, args...)
}

// follow runs a command that prints the events of go test -json, and returns its results. It passes each to onEnd immediately.
func (r *report) follow(cmd *exec.Cmd, onEnd func(result)) ([]result, error) {
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	results, err := r.read(events, onEnd)
	return results, errors.Join(err, cmd.Wait(), describeFailures(results))
}

// read handles the output of one command.
func (r *report) read(events io.Reader, onEnd func(result)) (results []result, err error) {
	logs := map[test][]byte{} // the output of each unfinished test
	began := stopwatch{}
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "build-output", Output: string(line)}
		}
		e.Elapsed = began.elapsed(e)
		if ended, ok := r.handle(e, logs); ok {
			onEnd(ended)
			results = append(results, ended)
		}

		if errors.Is(err, io.EOF) {
			return results, nil
		}
		if err != nil {
			return results, err
		}
	}
}

// stopwatch holds the time at which each slow test has begun or resumed.
type stopwatch map[test]time.Time

// elapsed returns the seconds of the test that an event ends. A slow test's time includes its parallel subtests, which go test leaves out.
func (s stopwatch) elapsed(e event) float64 {
	t := test{e.Package, e.Test}
	if !isSlowTest(t) {
		return e.Elapsed
	}

	if e.Action == "run" || e.Action == "cont" {
		s[t] = e.Time
	}
	return max(e.Elapsed, e.Time.Sub(s[t]).Seconds())
}

// isSlowTest is false for subtests.
func isSlowTest(t test) bool {
	return waittest.SuiteOf(t.name) != waittest.QuickSuite && !strings.Contains(t.name, "/")
}

var progressLine = regexp.MustCompile(`^=== (RUN|PAUSE|CONT|NAME) `)

// handle returns a result if the event ends a test or a package.
func (r *report) handle(e event, logs map[test][]byte) (ended result, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := test{strings.TrimPrefix(e.Package, "supd/"), e.Test}

	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)

	case "output":
		if r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
		if !progressLine.MatchString(e.Output) {
			logs[t] = append(logs[t], e.Output...)
		}

	case "pass", "fail", "skip":
		if !r.verbose {
			fmt.Fprint(r.out, describeResult(e, t, logs))
		}
		if e.Action == "skip" && t.name != "" {
			r.skips = append(r.skips, skip{t, skipReason(string(logs[t]))})
		}

		ended = result{test: t, outcome: outcome(e.Action), seconds: e.Elapsed}
		ended.ranNothing = t.name == "" && strings.Contains(string(logs[t]), waittest.NothingRan)
		r.results = append(r.results, ended)
		delete(logs, t)
		return ended, true
	}
	return result{}, false
}

var okLine = regexp.MustCompile(`(?m)^ok .*\n`)

// describeResult returns what to print when a test or a package finishes.
func describeResult(e event, t test, logs map[test][]byte) string {
	isPackage := t.name == ""

	switch {
	case e.Action == "fail" && isPackage:
		return describeUnfinished(t.dir, logs) + string(logs[t])
	case e.Action == "fail":
		return fmt.Sprintf("=== output of %s\n%s", t, logs[t])
	case isPackage:
		return string(okLine.Find(logs[t]))
	case e.Action == "pass" && (isSlowTest(t) || e.Elapsed >= notableSeconds):
		return fmt.Sprintf("--- PASS: %s (%.2fs)\n", t.name, e.Elapsed)
	}
	return ""
}

// describeUnfinished returns the output of the tests that a panic or a timeout has interrupted.
func describeUnfinished(dir string, logs map[test][]byte) string {
	var text strings.Builder
	byName := func(a, b test) int { return strings.Compare(a.name, b.name) }
	for _, t := range slices.SortedFunc(maps.Keys(logs), byName) {
		if t.dir == dir && t.name != "" {
			fmt.Fprintf(&text, "=== output of %s, which did not finish\n%s", t, logs[t])
		}
	}
	return text.String()
}

// describeFailures names the tests that have failed, so that the end of a long output lists them.
func describeFailures(results []result) (err error) {
	for _, t := range failedTests(results) {
		err = errors.Join(err, fmt.Errorf("--- FAIL: %s", t))
	}
	return err
}

// checkRan returns an error for a selected test that has not run, because a build constraint hides it or because it lacks the
// selected subtests.
func checkRan(sel selection, results []result) error {
	if slices.ContainsFunc(results, func(r result) bool { return r.ranNothing }) {
		return fmt.Errorf("nothing matches %s", sel)
	}
	if !slices.ContainsFunc(results, func(r result) bool { return r.test == sel.test }) {
		return fmt.Errorf("%s reported no result", sel)
	}
	return nil
}

// explained reports whether the tests' own outcomes account for that of their process. They do not if the process has
// failed after its last test, for example because a goroutine has leaked.
func explained(results []result) bool {
	return !slices.ContainsFunc(failedTests(results), func(t test) bool { return t.name == "" })
}
