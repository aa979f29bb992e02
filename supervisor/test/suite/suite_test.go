package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"supd/supervisor/test/waittest"
)

const sampleDir = "supervisor/test/suite/testdata/sample"

// sample returns a command that runs the tests of package sample.
func sample(args ...string) *exec.Cmd {
	cmd := exec.Command("go", append([]string{"test", "-json", "-vet=off", "./testdata/sample"}, args...)...)
	cmd.Env = append(os.Environ(), "SUPD_TEST_LONG=")
	return cmd
}

func TestReportShowsFailuresAndSkips(t *testing.T) {
	t.Parallel()
	const dir = sampleDir
	var out strings.Builder
	results := &report{out: &out}
	ended, err := results.follow(sample(), func(result) {})
	if err == nil || !strings.Contains(err.Error(), "--- FAIL: "+dir+" TestFails") {
		t.Errorf("got the error %v, want one that names the failed test", err)
	}

	got := out.String() + describeSkips(results.skips)
	for _, want := range []string{
		"got 1, want 2\n--- FAIL: TestFails",
		"--- PASS: TestLongPasses (",
		"TestLabels calls waittest.Long, so its name must start with",
		"last message before the crash",
		"FAIL\tsupd/" + dir,
		"Skipped (1): needs a tape drive\n    " + dir + " TestSkips\n",
		"Skipped (1): needs a printer\n    " + dir + " TestScript/print\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the report lacks %q:\n%s", want, got)
		}
	}
	if strings.Contains(got, "log of a passing test") {
		t.Errorf("the report has the log of a passing test:\n%s", got)
	}
	if err := checkRan(selection{test: test{dir, "TestHidden"}}, ended); err == nil {
		t.Error("a test that never ran counts as finished")
	}

	list := "# * *\n* TestScript/* # no printer\n"
	advice := dir + " TestSkips # needs a tape drive"
	if err := checkSkips(results.skips, "skips", list); err == nil || !strings.HasSuffix(err.Error(), "skips:\n"+advice) {
		t.Errorf("got %v, want the advice to add only %q", err, advice)
	}
	if err := checkSkips(results.skips, "skips", list+advice); err != nil {
		t.Errorf("after following the advice: %v", err)
	}
}

func TestReportKeepsTheClosingLine(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	_, err := (&report{out: &out}).follow(sample("-run=TestPasses"), func(result) {})
	if err != nil || !strings.Contains(out.String(), "ok  \tsupd/") {
		t.Errorf("got %q and error %v, want the ok line of go test", out.String(), err)
	}
}

// The test changes the working directory, so it cannot be parallel.
func TestLongSuiteContinuesWhereItStopped(t *testing.T) {
	waittest.Long(t) // the first job compiles test2json
	t.Chdir("../../..")
	file := filepath.Join(t.TempDir(), "progress")
	r := &runner{binaries: t.TempDir(), compiled: map[string]func() (string, error){}}
	for _, name := range []string{"TestLongPasses", "TestFails", "TestSkips", "TestScript"} {
		r.all = append(r.all, test{sampleDir, name})
	}
	run := func(s stage) (ran []string, err error) {
		if r.passed, err = readProgress(file, "0123abc"); err != nil {
			t.Fatal(err)
		}
		r.results = &report{out: io.Discard}
		err = r.slow(s)
		for _, ended := range r.results.results {
			if ended.name != "" {
				ran = append(ran, ended.name)
			}
		}
		return ran, err
	}

	three := stage{jobs: 1, patterns: []string{"TestLongPasses", "TestFails", "TestSkips"}}
	for _, want := range [][]string{three.patterns, {"TestFails", "TestSkips"}} {
		if got, err := run(three); err == nil || !slices.Equal(got, want) {
			t.Errorf("got the tests %q and the error %v, want %q and a failure", got, err, want)
		}
	}

	otherRelease := stage{jobs: 1, patterns: []string{"TestLongPasses"}, env: []string{"LAB_RELEASE=bookworm"}}
	if got, err := run(otherRelease); err != nil || len(got) != 1 {
		t.Errorf("with another environment: got the tests %q and the error %v, want the test to run again", got, err)
	}
	if _, err := run(stage{jobs: 1, patterns: []string{"TestScript/renamed"}}); err == nil {
		t.Error("a pattern that matches no subtest is not an error")
	}

	text, err := os.ReadFile(file)
	line := `0123abc \d+ ` + sampleDir + " TestLongPasses"
	if want := regexp.MustCompile("^" + line + "\n" + line + " LAB_RELEASE=bookworm\n$"); !want.Match(text) {
		t.Errorf("got the progress %q and the error %v, want %q", text, err, want)
	}
}

// The job's last test never ends, as after an interruption.
func TestPassIsRecordedBeforeItsJobEnds(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "progress")
	r := &runner{results: &report{out: io.Discard}, passed: &progress{path: file, commit: "0123abc"}}
	cmd := exec.Command("cat")
	events, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- r.record(stage{}, job{dir: "a", names: []string{"TestLongA", "TestLongB"}}, cmd) }()

	// The test waits a minute for its turn, and its parallel subtests then take 90 seconds.
	fmt.Fprint(events, `{"Time":"2030-01-01T00:00:00Z","Action":"run","Package":"supd/a","Test":"TestLongA"}
{"Time":"2030-01-01T00:01:00Z","Action":"cont","Package":"supd/a","Test":"TestLongA"}
{"Time":"2030-01-01T00:02:30Z","Action":"pass","Package":"supd/a","Test":"TestLongA"}
`)
	waittest.Until(t, "the pass is recorded", func() error { _, err := os.Stat(file); return err })
	text, err := os.ReadFile(file)
	if want := "0123abc 90 a TestLongA\n"; string(text) != want {
		t.Errorf("got the progress %q and the error %v, want %q", text, err, want)
	}

	events.Close()
	if err := <-ended; err == nil {
		t.Error("a job with an unfinished test has passed")
	}
}

func TestContinuedRunCountsThePassesOfOtherCommits(t *testing.T) {
	t.Parallel()
	earlier := []pass{{commit: "aaa"}, {commit: "bbb"}, {commit: "bbb"}, {commit: "bbb-dirty"}}
	for commit, want := range map[string]string{"aaa": "those, 3 ", "bbb": "those, 2 ", "bbb-dirty": "those, 4 "} {
		if got := (&progress{commit: commit, earlier: earlier}).describeEarlier(); !strings.Contains(got, want) {
			t.Errorf("on %s: got %q, want %q in it", commit, got, want)
		}
	}
}

func TestAdditionalJobsStartOnlyOnIdleCores(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		unused float64
		want   []time.Duration
	}{
		"busy cores": {0.1, []time.Duration{0, time.Hour, 2 * time.Hour}},
		"idle cores": {0.5, []time.Duration{0, idleWindow + time.Second, time.Hour + time.Second}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			cores := &idleCores{read: func() (coreTimes, error) {
				total := time.Since(began).Seconds()
				return coreTimes{unused: c.unused * total, total: total}, nil
			}}
			free := slots{usual: 1, most: 2, cores: cores, ended: make(chan struct{}, len(c.want))}

			var starts []time.Duration
			for range c.want {
				free.take()
				starts = append(starts, time.Since(began))
				defer time.AfterFunc(time.Hour, free.release).Stop()
			}
			if !slices.Equal(starts, c.want) {
				t.Errorf("%s: jobs of an hour started after %v, want %v", name, starts, c.want)
			}
		})
	}
}

// The test changes the working directory, so it cannot be parallel.
func TestLongSuiteFailsWithOneLaneAndStopsNoStage(t *testing.T) {
	waittest.Long(t) // the first job compiles test2json
	t.Chdir("../../..")
	r := &runner{
		results:  &report{out: io.Discard},
		passed:   &progress{},
		all:      []test{{sampleDir, "TestLongPasses"}, {sampleDir, "TestFails"}},
		binaries: t.TempDir(),
		compiled: map[string]func() (string, error){},
	}
	passes := stage{jobs: 1, patterns: []string{"TestLongPasses"}}
	fails := stage{jobs: 1, patterns: []string{"TestFails"}}

	err := r.runLanes([]lane{{passes}, {fails, passes}})

	passedTests := slices.DeleteFunc(r.results.results, func(ended result) bool { return ended.name == "" || ended.outcome != passed })
	if err == nil || len(passedTests) != 2 {
		t.Errorf("got the error %v and the passed tests %v, want a failure and two runs of TestLongPasses", err, passedTests)
	}
}

func TestCostsListEachExpensiveTestOnce(t *testing.T) {
	t.Parallel()
	results := []result{
		{test: test{"a", ""}, seconds: 900},
		{test: test{"a", "TestSteps/first"}, seconds: 80},
		{test: test{"a", "TestSteps"}, seconds: 90},
		{test: test{"a", "TestScripts/move"}, seconds: 70},
		{test: test{"a", "TestScripts"}, seconds: 0},
	}
	for seconds := range 20 {
		results = append(results, result{test: test{"b", fmt.Sprint("Test", seconds)}, seconds: float64(seconds)})
	}

	lines := strings.Split(strings.TrimSpace(describeCosts(results)), "\n")[1:]
	want := []string{"     90s  a TestSteps", "     70s  a TestScripts/move", "     19s  b Test19"}
	if len(lines) != costliest || !slices.Equal(lines[:len(want)], want) {
		t.Errorf("got %q, want %d lines that begin with %q", lines, costliest, want)
	}
}

func TestVerdictIsShortAndEndsWithTheCounts(t *testing.T) {
	t.Parallel()
	common := []result{
		{test: test{"a", "TestWorks"}, outcome: passed},
		{test: test{"a", "TestMount"}, outcome: skipped},
		{test: test{"a", ""}, outcome: passed},
		{test: test{"untested", ""}, outcome: skipped},
	}
	failedPackage := []result{{test: test{"b", ""}, outcome: failed}}
	manyFailures := slices.Repeat([]result{{test: test{"b", "TestFails"}, outcome: failed}}, 30)

	for name, c := range map[string]struct {
		more []result
		err  error
		want string
	}{
		"success":             {want: "PASS\n1 passed, 0 failed, 1 skipped\n"},
		"many failures":       {more: slices.Concat(manyFailures, failedPackage), want: "26 more, whose output is above\n1 passed, 30 failed, 1 skipped\n"},
		"compilation error":   {more: failedPackage, want: "FAIL: b \n1 passed, 1 failed, 1 skipped\n"},
		"no test is at fault": {err: errors.New("lint"), want: "FAIL: lint\n1 passed, 1 failed, 1 skipped\n"},
	} {
		results := slices.Concat(common, c.more)
		err := errors.Join(c.err, describeFailures(results))

		got := describeBriefly([]skip{{test{"a", "TestMount"}, "needs root"}}, err) + describeCounts(results, err)
		if !strings.HasSuffix(got, c.want) || strings.Count(got, "\n") > 7 {
			t.Errorf("%s: got %q, want at most 7 lines that end with %q", name, got, c.want)
		}
	}
}

func TestRootRepeatsOnlyThePackagesWithSkips(t *testing.T) {
	t.Parallel()
	output := describeSkips([]skip{
		{test{"volumes", "TestMount"}, "needs root"},
		{test{"volumes", "TestQuota"}, "needs root and XFS"},
		{test{"keeper/engine", "TestStop/cgroups"}, "needs root"},
		{test{"server", "TestLongWatch"}, waittest.LongReason},
	})
	output += describeCosts([]result{{test: test{"plan", "TestWalk"}, seconds: 100}})

	if got, want := packagesWithSkips(output), []string{"./keeper/engine", "./volumes"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyShortTestsShareAJob(t *testing.T) {
	t.Parallel()
	const system = "supervisor/test/system"
	all := []test{
		{"volumes", "TestLongA"},
		{system, "TestLabB"},
		{system, "TestLabC"},
		{system, "TestLabD"},
		{system, "TestLongE"},
		{system, "TestLongF"},
		{system, "TestSoakG"},
		{"volumes", "TestLongH"},
	}
	selected, err := selectTests(all, []string{"TestLong.*", "TestLab.*", "TestLabB"}, "TestLabD")
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, j := range planJobs(selected) {
		got = append(got, strings.Join(j.names, " "))
	}
	if want := []string{"TestLongA TestLongH", "TestLongE", "TestLongF", "TestLabB", "TestLabC"}; !slices.Equal(got, want) {
		t.Errorf("got the jobs %q, want %q", got, want)
	}
}

func TestPatternWithoutATestIsAnError(t *testing.T) {
	t.Parallel()
	if got, err := selectTests([]test{{"volumes", "TestLongCopyRenamed"}}, []string{"TestLong.*", "TestLongCopy"}, ""); err == nil {
		t.Errorf("got %v, want an error", got)
	}
}

// CI does not run targets such as make chaos or make test-full, so it would not otherwise notice that one names a renamed test.
func TestTargetsNameExistingTests(t *testing.T) {
	t.Parallel()
	all, err := findTests(os.DirFS("../../.."))
	if err != nil {
		t.Fatal(err)
	}
	makefile, err := os.ReadFile("../../../Makefile")
	if err != nil {
		t.Fatal(err)
	}

	names := regexp.MustCompile(`\bTest(Long|Lab|Soak)[A-Z][\w.*]*`).FindAllString(string(makefile), -1)
	for _, tier := range tiers {
		for _, s := range slices.Concat(tier.lanes...) {
			names = append(names, s.patterns...)
		}
	}
	if found, err := selectTests(all, names, ""); err != nil || len(found) == 0 {
		t.Errorf("the targets name %d tests: %v", len(found), err)
	}
}
