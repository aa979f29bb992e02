package waittest

import (
	"os"
	"regexp"
	"testing"
)

// Suite is a group of tests that run together. The prefix of a test's name selects its suite.
type Suite string

// The suites. supervisor/test/suite/tiers.go says which tier runs which tests.
const (
	QuickSuite Suite = ""
	LongSuite  Suite = "TestLong" // too slow for make test
	LabSuite   Suite = "TestLab"  // boots hosts
	SoakSuite  Suite = "TestSoak" // runs only if a tier or a target names it
)

// LongVariable enables the slow tests, and the full number of rounds in the quick ones.
const LongVariable = "SUPD_TEST_LONG"

// LongReason is the reason that Long gives for skipping a test.
const LongReason = "slow tests run only with SUPD_TEST_LONG=1, which make test-full sets"

// ExtraVariable enables the part of the quick tests that make test leaves to CI. See Extra and Seeds.
const ExtraVariable = "SUPD_TEST_EXTRA"

// ExtraReason is the reason that Extra gives for skipping a test.
const ExtraReason = "extra tests run only with SUPD_TEST_EXTRA=1, which CI sets"

// NothingRan is what a test binary prints if its pattern matches no test or subtest.
const NothingRan = "testing: warning: no tests to run"

// SlowNames matches the names of the tests that are not in QuickSuite.
const SlowNames = `^(TestLong|TestLab|TestSoak)[A-Z]`

var suitePrefix = regexp.MustCompile(SlowNames)

// SuiteOf returns the suite of a test or subtest. The prefix must be a whole word, so TestLabels is a quick test.
func SuiteOf(name string) Suite {
	if match := suitePrefix.FindStringSubmatch(name); match != nil {
		return Suite(match[1])
	}
	return QuickSuite
}

// Thorough reports whether a quick test should try all of its inputs and variants. It does wherever the slow tests run.
func Thorough() bool { return os.Getenv(LongVariable) != "" }

// Rounds returns how often a test repeats its check with other inputs.
func Rounds(quick, thorough int) int {
	if Thorough() {
		return thorough
	}
	return quick
}

func runsExtras() bool { return Thorough() || os.Getenv(ExtraVariable) != "" }

// Seeds returns how many of a test's n seeds to try: a quarter in make test, and all of them in the other tiers.
func Seeds(n int) int {
	if runsExtras() {
		return n
	}
	return max(n/4, 1)
}

// Extra leaves a test to CI and make test-full. It is for planted bugs, and for costly variants of what other quick tests cover.
func Extra(t testing.TB) {
	t.Helper()
	if !runsExtras() {
		t.Skip(ExtraReason)
	}
}

// Long skips a slow test unless SUPD_TEST_LONG is set. It fails a test whose name selects no slow suite, because no target would run it.
func Long(t testing.TB) {
	t.Helper()
	if SuiteOf(t.Name()) == QuickSuite {
		t.Fatalf("%s calls waittest.Long, so its name must start with %s, %s or %s", t.Name(), LongSuite, LabSuite, SoakSuite)
	}
	if !Thorough() {
		t.Skip(LongReason)
	}
}
