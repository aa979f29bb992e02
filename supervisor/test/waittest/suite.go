package waittest

import (
	"os"
	"regexp"
	"testing"
)

// Suite is a group of tests that run together. The prefix of a test's name selects its suite.
type Suite string

// The suites. CI runs all of them except SoakSuite.
const (
	QuickSuite Suite = ""
	LongSuite  Suite = "TestLong" // too slow for make test
	LabSuite   Suite = "TestLab"  // boots hosts
	SoakSuite  Suite = "TestSoak" // too slow for CI
)

// LongReason is the reason that Long gives for skipping a test.
const LongReason = "slow tests run only with SUPD_TEST_LONG=1, which make test-long sets"

var suitePrefix = regexp.MustCompile(`^(TestLong|TestLab|TestSoak)[A-Z]`)

// SuiteOf returns the suite of a test or subtest. The prefix must be a whole word, so TestLabels is a quick test.
func SuiteOf(name string) Suite {
	if match := suitePrefix.FindStringSubmatch(name); match != nil {
		return Suite(match[1])
	}
	return QuickSuite
}

// Long skips a slow test unless SUPD_TEST_LONG is set. It fails a test whose name selects no slow suite, because no target would run it.
func Long(t testing.TB) {
	t.Helper()
	if SuiteOf(t.Name()) == QuickSuite {
		t.Fatalf("%s calls waittest.Long, so its name must start with %s, %s or %s", t.Name(), LongSuite, LabSuite, SoakSuite)
	}
	if os.Getenv("SUPD_TEST_LONG") == "" {
		t.Skip(LongReason)
	}
}
