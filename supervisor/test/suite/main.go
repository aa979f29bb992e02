// Suite runs go test for the Makefile. It prints each failure as it happens, the durations of slow tests, and a verdict.
//
//	suite [flags] tier NAME           runs one of the tiers in tiers.go
//	suite [flags] slow PATTERN...     runs the tests whose whole names match a pattern, with SUPD_TEST_LONG=1
//
// A pattern of the form TEST/SUBTEST selects subtests, as go test -run does. Suite must run in the root of the module.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

var (
	packages     = flag.String("packages", "./...", "the packages whose quick tests run")
	subtests     = flag.String("subtests", "", "run only the subtests of slow tests that match this `pattern`")
	verbose      = flag.Bool("v", false, "print all output, not only that of failed tests")
	brief        = flag.Bool("brief", false, "end with only the verdict, without the lists of skipped and expensive tests")
	allowedSkips = flag.String("allowed-skips", "", "fail if a test is skipped that this `file` does not list")
	progressFile = flag.String("progress", "", "leave out the work that this `file` lists, and add the commit and time of all work that passes")
)

func main() {
	flag.Parse()
	results := &report{out: os.Stdout, verbose: *verbose}
	err := run(flag.Args(), results)

	if *brief {
		fmt.Print(describeBriefly(results.skips, err))
	} else {
		fmt.Print(describeOutcome(err))
	}
	fmt.Print(describeCounts(results.results, err))
	if err != nil {
		os.Exit(1)
	}
}

func run(args []string, results *report) error {
	chosen, err := chooseTier(args)
	if err != nil {
		return err
	}
	var allowed []byte
	if *allowedSkips != "" {
		if allowed, err = os.ReadFile(*allowedSkips); err != nil {
			return err
		}
	}
	passed, err := readProgress(*progressFile, sourceCommit())
	if err != nil {
		return err
	}

	began := time.Now()
	err = runTier(chosen, results, passed)

	if !*brief {
		fmt.Print(describeSkips(results.skips))
		fmt.Print(describeCosts(results.results))
		fmt.Print(describeTime(chosen, time.Since(began)))
		fmt.Print(passed.describeEarlier())
	}
	if *allowedSkips != "" {
		err = errors.Join(err, checkSkips(results.skips, *allowedSkips, string(allowed)))
	}
	return err
}

func chooseTier(args []string) (tier, error) {
	if len(args) >= 2 && args[0] == "slow" {
		return tier{lanes: []lane{{stage{jobs: 1, patterns: args[1:]}}}}, nil
	}
	if len(args) == 2 && args[0] == "tier" {
		if chosen, exists := tiers[args[1]]; exists {
			return chosen, nil
		}
	}
	return tier{}, errors.New("usage: suite [flags] tier quick|ci|full|versions, or suite [flags] slow PATTERN...")
}
