package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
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
}

// report prints the events of concurrent go test commands, and remembers their results.
type report struct {
	verbose bool

	mu       sync.Mutex // guards the fields below
	out      io.Writer
	finished []test
	skips    []skip
}

func (r *report) announce(j job) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "%s starting %s: %s\n", time.Now().Format(time.TimeOnly), j.dir, strings.Join(j.names, " "))
}

// read handles the output of one command.
func (r *report) read(events io.Reader) error {
	logs := map[test][]byte{} // the output of each unfinished test
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "build-output", Output: string(line)}
		}
		r.handle(e, logs)

		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

var progressLine = regexp.MustCompile(`^=== (RUN|PAUSE|CONT|NAME) `)

func (r *report) handle(e event, logs map[test][]byte) {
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
		r.finished = append(r.finished, t)
		delete(logs, t)
	}
}

var okLine = regexp.MustCompile(`(?m)^ok .*\n`)

// describeResult returns what to print when a test or a package finishes.
func describeResult(e event, t test, logs map[test][]byte) string {
	isPackage := t.name == ""
	isSlowTest := waittest.SuiteOf(t.name) != waittest.QuickSuite && !strings.Contains(t.name, "/")

	switch {
	case e.Action == "fail" && isPackage:
		return describeUnfinished(t.dir, logs) + string(logs[t])
	case e.Action == "fail":
		return fmt.Sprintf("=== output of %s\n%s", t, logs[t])
	case isPackage:
		return string(okLine.Find(logs[t]))
	case e.Action == "pass" && (isSlowTest || e.Elapsed >= notableSeconds):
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

// checkFinished returns an error for each test without a result, such as one that a build constraint hides.
func (r *report) checkFinished(tests []test) error {
	var missing []error
	for _, t := range tests {
		if !slices.Contains(r.finished, t) {
			missing = append(missing, fmt.Errorf("%s reported no result", t))
		}
	}
	return errors.Join(missing...)
}
