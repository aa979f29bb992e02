package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"supd/supervisor/test/waittest"
)

// test identifies a test by its package's directory and its name. An empty name stands for the package.
type test struct{ dir, name string }

func (t test) String() string { return t.dir + " " + t.name }

var testDeclaration = regexp.MustCompile(`(?m)^func (Test\w+)\(\w+ \*testing\.T\)`)

// findTests reads the tests' names from the source, because go test -list would link every package's tests.
func findTests(source fs.FS) ([]test, error) {
	var tests []test
	err := fs.WalkDir(source, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := file != "." && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (hidden || entry.Name() == "testdata") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}

		text, err := fs.ReadFile(source, file)
		for _, match := range testDeclaration.FindAllSubmatch(text, -1) {
			tests = append(tests, test{path.Dir(file), string(match[1])})
		}
		return err
	})
	return tests, err
}

// selectTests returns the tests that match a pattern, in the order of the patterns. Each pattern must match a test, so that a
// renamed test cannot silently stop running.
func selectTests(all []test, patterns []string, except string) ([]test, error) {
	excluded, err := matching(all, except)
	if err != nil {
		return nil, err
	}

	var selected []test
	for _, pattern := range patterns {
		found, err := matching(all, pattern)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("no test matches %s", pattern)
		}

		for _, t := range found {
			if !slices.Contains(excluded, t) && !slices.Contains(selected, t) {
				selected = append(selected, t)
			}
		}
	}
	return selected, nil
}

func matching(all []test, pattern string) ([]test, error) {
	wholeName, err := regexp.Compile("^(?:" + pattern + ")$")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(all), func(t test) bool { return !wholeName.MatchString(t.name) }), nil
}

// These lists only tune the schedule. They never decide whether a test runs.
var (
	// slowestPackages start first, so that short jobs fill the end of a run.
	slowestPackages = []string{"supervisor/test/e2e", "supervisor/test/system"}
	// mostlyWaiting are the packages and tests that need little processor time, and so run more subtests in parallel.
	mostlyWaiting = []string{"supervisor/daemon", "TestLongEndToEnd"}
)

// job is one go test command.
type job struct {
	dir      string
	suite    waittest.Suite
	parallel int
	names    []string
}

// planJobs puts the long tests of a package into one job. Every other test gets its own, because labs are configured through
// the environment of their process. The number of concurrent jobs therefore limits the number of labs.
func planJobs(tests []test) []job {
	var jobs []job
	for _, t := range tests {
		next := job{dir: t.dir, suite: waittest.SuiteOf(t.name), parallel: 2, names: []string{t.name}}
		if slices.Contains(mostlyWaiting, t.dir) || slices.Contains(mostlyWaiting, t.name) {
			next.parallel = 4
		}

		if i := slices.IndexFunc(jobs, next.canJoin); i >= 0 {
			jobs[i].names = append(jobs[i].names, t.name)
		} else {
			jobs = append(jobs, next)
		}
	}

	slices.SortStableFunc(jobs, func(a, b job) int { return b.weight() - a.weight() })
	return jobs
}

func (j job) canJoin(other job) bool {
	bothLong := j.suite == waittest.LongSuite && other.suite == waittest.LongSuite
	return bothLong && j.dir == other.dir && j.parallel == other.parallel
}

// weight is greater for a job that probably takes longer.
func (j job) weight() int {
	if slices.Contains(slowestPackages, j.dir) {
		return len(j.names)
	}
	return 0
}

// arguments returns those of go test. The build tag spares the quick tests the compilation of the browser's driver.
func (j job) arguments(subtests string) []string {
	pattern := "^(" + strings.Join(j.names, "|") + ")$"
	if subtests != "" {
		pattern += "/(" + subtests + ")"
	}
	return []string{"-count=1", "-timeout=3h", "-tags=browser", "-parallel=" + strconv.Itoa(j.parallel), "-run=" + pattern, "./" + j.dir}
}
