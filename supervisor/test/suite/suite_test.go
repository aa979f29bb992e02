package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestReportShowsFailuresAndSkips(t *testing.T) {
	t.Parallel()
	const dir = "supervisor/test/suite/testdata/sample"
	var out strings.Builder
	results := &report{out: &out}
	if err := goTest(results, []string{"./testdata/sample"}, "SUPD_TEST_LONG="); err == nil {
		t.Error("a run with failures returned no error")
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
	if results.checkFinished([]test{{dir, "TestHidden"}}) == nil {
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
	err := goTest(&report{out: &out}, []string{"-run=TestPasses", "./testdata/sample"})
	if err != nil || !strings.Contains(out.String(), "ok  \tsupd/") {
		t.Errorf("got %q and error %v, want the ok line of go test", out.String(), err)
	}
}

func TestOnlyLongTestsShareAJob(t *testing.T) {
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
	}
	selected, err := selectTests(all, []string{"TestLong.*", "TestLab.*", "TestLabB"}, "TestLabD")
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, j := range planJobs(selected) {
		got = append(got, strings.Join(j.names, " "))
	}
	if want := []string{"TestLongE TestLongF", "TestLabB", "TestLabC", "TestLongA"}; !slices.Equal(got, want) {
		t.Errorf("got the jobs %q, want %q", got, want)
	}
}

func TestPatternWithoutATestIsAnError(t *testing.T) {
	t.Parallel()
	if got, err := selectTests([]test{{"volumes", "TestLongCopyRenamed"}}, []string{"TestLong.*", "TestLongCopy"}, ""); err == nil {
		t.Errorf("got %v, want an error", got)
	}
}

// CI does not run targets such as make chaos, so it would not otherwise notice that one names a renamed test.
func TestMakefileNamesExistingTests(t *testing.T) {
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
	if found, err := selectTests(all, names, ""); err != nil || len(found) == 0 {
		t.Errorf("the Makefile names %d tests: %v", len(found), err)
	}
}
