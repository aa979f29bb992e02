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

// selection is a test, or those of its subtests that match a pattern of go test -run.
type selection struct {
	test
	subtests string
}

func (s selection) String() string { return strings.TrimSuffix(s.test.String()+"/"+s.subtests, "/") }

// selectTests returns the tests that match a pattern, in the order of the patterns. Each pattern must match a test, so that a
// renamed test cannot silently stop running.
func selectTests(all []test, patterns []string, except string) ([]selection, error) {
	excluded, err := matching(all, except)
	if err != nil {
		return nil, err
	}

	var selected []selection
	for _, pattern := range patterns {
		name, subtests, _ := strings.Cut(pattern, "/")
		found, err := matching(all, name)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("no test matches %s", name)
		}

		for _, t := range found {
			if next := (selection{t, subtests}); !slices.Contains(excluded, t) && !slices.Contains(selected, next) {
				selected = append(selected, next)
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
	// Each test of slowestPackages takes minutes and fills a job by itself.
	slowestPackages = []string{"supervisor/test/e2e", "supervisor/test/system"}
	// mostlyWaiting are the packages and tests that need little processor time, and so run more subtests in parallel.
	mostlyWaiting = []string{"supervisor/daemon", "TestLongEndToEnd", "TestLongScripts"}
)

// job is one run of a package's test binary.
type job struct {
	dir      string
	suite    waittest.Suite
	parallel int
	names    []string
	subtests string
}

func (j job) String() string {
	return selection{test{j.dir, strings.Join(j.names, " ")}, j.subtests}.String()
}

func (j job) selections() (all []selection) {
	for _, name := range j.names {
		all = append(all, selection{test{j.dir, name}, j.subtests})
	}
	return all
}

// planJobs keeps the tests' order, and puts the short ones of a package into one job. Labs are configured through the
// environment of their process, so each gets its own job. The number of concurrent jobs therefore limits the number of clusters.
func planJobs(tests []selection) []job {
	var jobs []job
	for _, t := range tests {
		next := job{dir: t.dir, suite: waittest.SuiteOf(t.name), parallel: 2, names: []string{t.name}, subtests: t.subtests}
		if slices.Contains(mostlyWaiting, t.dir) || slices.Contains(mostlyWaiting, t.name) {
			next.parallel = 4
		}

		if i := slices.IndexFunc(jobs, next.canJoin); i >= 0 {
			jobs[i].names = append(jobs[i].names, t.name)
		} else {
			jobs = append(jobs, next)
		}
	}
	return jobs
}

func (j job) canJoin(other job) bool {
	bothShort := j.suite == waittest.LongSuite && other.suite == waittest.LongSuite && !slices.Contains(slowestPackages, j.dir)
	return bothShort && j.dir == other.dir && j.parallel == other.parallel && j.subtests == other.subtests
}

// arguments returns those of the test binary.
func (j job) arguments() []string {
	pattern := "^(" + strings.Join(j.names, "|") + ")$"
	for level := range strings.SplitSeq(j.subtests, "/") {
		if level != "" {
			pattern += "/(" + level + ")"
		}
	}
	return []string{"-test.v=test2json", "-test.paniconexit0", "-test.timeout=3h", "-test.parallel=" + strconv.Itoa(j.parallel), "-test.run=" + pattern}
}
