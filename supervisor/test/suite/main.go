// Suite runs go test for the Makefile. It prints each failure as it happens, the durations of slow tests, and what was skipped.
//
//	suite [flags] quick ARGUMENT...   runs go test with the arguments
//	suite [flags] slow PATTERN...     runs the tests whose whole names match a pattern, with SUPD_TEST_LONG=1
//
// It must run in the root of the module.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sync/errgroup"
)

var (
	concurrency  = flag.Int("jobs", 1, "the number of go test commands that run at the same time")
	except       = flag.String("except", "", "leave out the slow tests whose whole names match this `pattern`")
	subtests     = flag.String("subtests", "", "run only the subtests of slow tests that match this `pattern`")
	verbose      = flag.Bool("v", false, "print all output, not only that of failed tests")
	allowedSkips = flag.String("allowed-skips", "", "fail if a test is skipped that this `file` does not list")
)

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 || (args[0] != "quick" && args[0] != "slow") {
		return errors.New("usage: suite [flags] quick ARGUMENT... or suite [flags] slow PATTERN...")
	}

	var allowed []byte
	var err error
	if *allowedSkips != "" {
		if allowed, err = os.ReadFile(*allowedSkips); err != nil {
			return err
		}
	}

	results := &report{out: os.Stdout, verbose: *verbose}
	if args[0] == "quick" {
		err = goTest(results, args[1:])
	} else {
		err = runSlow(results, args[1:])
	}

	fmt.Print(describeSkips(results.skips))
	if *allowedSkips != "" {
		err = errors.Join(err, checkSkips(results.skips, *allowedSkips, string(allowed)))
	}
	return err
}

// runSlow runs all selected tests, even after one has failed.
func runSlow(results *report, patterns []string) error {
	all, err := findTests(os.DirFS("."))
	if err != nil {
		return err
	}
	selected, err := selectTests(all, patterns, *except)
	if err != nil {
		return err
	}

	var group errgroup.Group
	group.SetLimit(max(1, *concurrency))
	for _, job := range planJobs(selected) {
		group.Go(func() error {
			results.announce(job)
			return goTest(results, job.arguments(*subtests), "SUPD_TEST_LONG=1")
		})
	}
	return errors.Join(group.Wait(), results.checkFinished(selected))
}

func goTest(results *report, args []string, env ...string) error {
	cmd := exec.Command("go", append([]string{"test", "-json", "-vet=off"}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	if err := errors.Join(results.read(events), cmd.Wait()); err != nil {
		return fmt.Errorf("go test %s: %w", strings.Join(args, " "), err)
	}
	return nil
}
