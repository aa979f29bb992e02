package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"supd/supervisor/test/waittest"
)

// runner runs the stages of a tier.
type runner struct {
	results  *report
	passed   *progress
	all      []test
	binaries string // the directory of the compiled tests
	cores    *idleCores

	mu       sync.Mutex // guards compiled
	compiled map[string]func() (string, error)
}

// runTier stops after a stage that fails, unless it contains slow tests: a change that fails lint or a quick test is not
// worth an hour.
func runTier(t tier, results *report, passed *progress) (err error) {
	r := &runner{results: results, passed: passed, cores: &idleCores{read: readCoreTimes}, compiled: map[string]func() (string, error){}}
	if r.all, err = findTests(os.DirFS(".")); err != nil {
		return err
	}
	if r.binaries, err = os.MkdirTemp("", "supd-suite"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(r.binaries)) }()

	if t.lint {
		if err := r.once("make lint", r.lint); err != nil {
			return err
		}
	}
	if t.quick {
		if err := r.once("the quick tests", func() error { return r.quick(t) }); err != nil {
			return err
		}
	}
	return r.runLanes(t.lanes)
}

// runLanes runs all stages, even after one has failed.
func (r *runner) runLanes(lanes []lane) error {
	failures := make([]error, len(lanes))
	var running sync.WaitGroup
	for i, stages := range lanes {
		running.Go(func() {
			for _, s := range stages {
				failures[i] = errors.Join(failures[i], r.slow(s))
			}
		})
	}

	running.Wait()
	return errors.Join(failures...)
}

// once does a piece of work unless it has passed in an earlier run.
func (r *runner) once(work string, do func() error) error {
	if r.passed.has(work) {
		return nil
	}

	began := time.Now()
	if err := do(); err != nil {
		return err
	}
	r.results.printf("%s took %s\n", work, time.Since(began).Round(time.Second))
	return r.passed.add(work, time.Since(began).Seconds())
}

func (r *runner) lint() error {
	cmd := exec.Command("make", "--no-print-directory", "lint")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("make lint: %w", err)
	}
	return nil
}

// slow runs all tests of a stage, even after one has failed.
func (r *runner) slow(s stage) error {
	selected, err := selectTests(r.all, s.patterns, s.except)
	if err != nil {
		return err
	}
	var remaining []selection
	for _, sel := range selected {
		if sel.subtests == "" {
			sel.subtests = *subtests
		}
		if !r.passed.has(s.describe(sel)) {
			remaining = append(remaining, sel)
		}
	}

	jobs := planJobs(remaining)
	failures := make([]error, len(jobs))
	var running sync.WaitGroup
	free := slots{usual: s.jobs, most: s.mostJobs, ended: make(chan struct{}, len(jobs)), cores: r.cores}
	for i, j := range jobs {
		free.take()
		running.Go(func() {
			defer free.release()
			failures[i] = r.runJob(s, j)
		})
	}

	running.Wait()
	return errors.Join(failures...)
}

func (r *runner) runJob(s stage, j job) error {
	r.results.printf("%s starting %s\n", time.Now().Format(time.TimeOnly), s.describe(j))
	binary, err := r.compile(j.dir)
	if err != nil {
		return err
	}

	command := []string{binary}
	if s.wrapper != "" {
		wrapper, err := filepath.Abs(s.wrapper)
		if err != nil {
			return err
		}
		command = []string{wrapper, binary}
	}

	cmd := exec.Command("go", slices.Concat([]string{"tool", "test2json", "-t", "-p", "supd/" + j.dir}, command, j.arguments())...)
	cmd.Dir = j.dir
	cmd.Env = append(append(os.Environ(), waittest.LongVariable+"=1"), s.env...)
	return r.record(s, j, cmd)
}

// record runs a job's command, and records each pass as soon as its test ends.
func (r *runner) record(s stage, j job, cmd *exec.Cmd) error {
	var unrecorded error
	results, err := r.results.follow(cmd, func(ended result) {
		if ended.outcome == passed && slices.Contains(j.names, ended.name) {
			work := s.describe(selection{ended.test, j.subtests})
			unrecorded = errors.Join(unrecorded, r.passed.add(work, ended.seconds))
		}
	})
	if err != nil {
		err = fmt.Errorf("%s: %w", j, err)
	}

	// Only the end of the process shows that a pass does not count.
	for _, sel := range j.selections() {
		if missing := checkRan(sel, results); missing != nil || !explained(results) {
			err = errors.Join(err, missing, r.passed.retract(s.describe(sel)))
		}
	}
	return errors.Join(err, unrecorded)
}

// compile links a package's tests once for all of its jobs. The build tag spares the quick tests the compilation of the
// browser's driver.
func (r *runner) compile(dir string) (string, error) {
	r.mu.Lock()
	if r.compiled[dir] == nil {
		r.compiled[dir] = sync.OnceValues(func() (string, error) {
			binary := filepath.Join(r.binaries, dir, filepath.Base(dir)+".test")
			build := exec.Command("go", "test", "-c", "-vet=off", "-tags=browser", "-ldflags=-s -w", "-o", binary, "./"+dir)
			if out, err := build.CombinedOutput(); err != nil {
				return "", fmt.Errorf("cannot compile the tests of %s: %w\n%s", dir, err, out)
			}
			return binary, nil
		})
	}
	compiled := r.compiled[dir]
	r.mu.Unlock()

	return compiled()
}
