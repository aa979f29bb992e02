package volumes_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"supd/supervisor/sys/durable"
	"supd/supervisor/test/powertest"
	"supd/supervisor/test/waittest"
	"supd/volumes"
)

// copyVerb is what an agent does to one of a member's directories.
type copyVerb string

const (
	runMember copyVerb = "run the member on" // on a copy, this is the switch
	firstPass copyVerb = "run a first pass over"
	finalPass copyVerb = "run a final pass over"
	clonePass copyVerb = "clone into" // for a snapshot or a restore
	cutPass   copyVerb = "begin to clone into"
	abandon   copyVerb = "abandon"
	trash     copyVerb = "trash" // on an unused copy, this and release are the cancellation
	release   copyVerb = "release"
)

// copyStep is one thing that the log asks of an agent. The agent repeats it until the log has the result.
type copyStep struct {
	verb      copyVerb
	dir, from string // UIDs
	epoch     uint64 // the member's latest
	// rows are the directory's contents afterwards, or "" if it is incomplete or deleted. Each epoch writes its number.
	rows string
}

// copyStory is a sequence of steps for one member.
type copyStory []copyStep

// everyCopy has each operation once, and releases all directories in the end.
var everyCopy = copyStory{
	{runMember, "old", "", 1, "1"},
	{firstPass, "moved", "old", 1, ""},
	{finalPass, "moved", "old", 1, "1"},
	{runMember, "old", "", 2, "12"}, // the copy is stale now
	{finalPass, "moved", "old", 2, "12"},
	{runMember, "moved", "", 3, "123"},
	{abandon, "old", "", 3, "12"},
	{clonePass, "snapshot", "moved", 3, "123"},
	{runMember, "moved", "", 4, "1234"},
	{cutPass, "partial", "snapshot", 4, ""},
	{trash, "partial", "", 4, ""},
	{release, "partial", "", 4, ""},
	{clonePass, "unused", "snapshot", 4, "123"},
	{trash, "unused", "", 4, "123"},
	{release, "unused", "", 4, ""},
	{clonePass, "restored", "snapshot", 4, "123"},
	{runMember, "restored", "", 5, "1235"},
	{abandon, "moved", "", 5, "1234"},
	{trash, "snapshot", "", 5, "123"},
	{release, "snapshot", "", 5, ""},
	{trash, "old", "", 5, "12"},
	{release, "old", "", 5, ""},
	{trash, "moved", "", 5, "1234"},
	{release, "moved", "", 5, ""},
	{trash, "restored", "", 5, "1235"},
	{release, "restored", "", 5, ""},
}

// do performs step n as the agent does.
func (s copyStory) do(ctx context.Context, p *volumes.Pool, ordinal, n int) error {
	step := s[n]
	c := claim(ordinal, step.dir)
	c.Made = s[:n].has(runMember, step.dir)
	switch step.verb {
	case runMember:
		c.Revived = s[:n].has(finalPass, step.dir) || s[:n].has(clonePass, step.dir)
		c.Made = c.Made || c.Revived
		return runOn(ctx, p, c, step.epoch)
	case abandon:
		return p.Abandon(c, "replaced")
	case trash:
		return p.Trash(c)
	case release:
		return p.Empty(ctx, c)
	default:
		source := made(claim(ordinal, step.from))
		source.Revived = !s[:n].has(runMember, step.from) // a snapshot
		return step.pass(ctx, p, c, source)
	}
}

func (s copyStory) has(verb copyVerb, dir string) bool {
	return slices.ContainsFunc(s, func(step copyStep) bool { return step.verb == verb && step.dir == dir })
}

// runOn starts a member, which writes and syncs one row.
func runOn(ctx context.Context, p *volumes.Pool, c volumes.Claim, epoch uint64) error {
	dir, err := p.Ensure(ctx, c)
	if err != nil {
		return err
	}
	if err := p.Take(c, epoch, "n1"); err != nil {
		return err
	}
	if err := p.Begin(c, []string{"data"}); err != nil {
		return err
	}
	row := strconv.FormatUint(epoch, 10)
	return durable.WriteFile(filepath.Join(dir.Data, row), []byte(row), 0o600)
}

// pass copies the source's rows. Like rsync and cp, it syncs nothing itself.
func (step copyStep) pass(ctx context.Context, p *volumes.Pool, c, source volumes.Claim) error {
	dir, complete, err := p.BeginCopy(ctx, c, volumes.Pass{Epoch: step.epoch, Empty: step.verb == clonePass || step.verb == cutPass})
	if err != nil || complete {
		return err
	}
	from, err := p.Where(source)
	if err != nil {
		return err
	}
	for _, row := range rowsIn(from.Data) {
		if err := os.WriteFile(filepath.Join(dir.Data, string(row)), []byte(string(row)), 0o600); err != nil {
			return err
		}
	}
	switch step.verb {
	case cutPass:
		return nil
	case firstPass:
		return p.SyncCopy(c)
	default:
		h, err := p.History(source)
		if err != nil {
			return err
		}
		return p.FinishCopy(c, step.epoch, h)
	}
}

// rowsIn returns the intact rows of a data directory.
func rowsIn(data string) (rows string) {
	for _, row := range "123456789" {
		if b, err := os.ReadFile(filepath.Join(data, string(row))); err == nil && string(b) == string(row) {
			rows += string(row)
		}
	}
	return rows
}

// check compares the pool with the outcome of the first n steps. If begun is set, the next step was interrupted.
func (s copyStory) check(p *volumes.Pool, ordinal, n int, begun bool) error {
	last := map[string]copyStep{} // by directory
	for _, step := range s[:n] {
		last[step.dir] = step
	}
	list, err := p.List()
	found := map[string]volumes.Found{}
	for _, f := range list {
		if f.Place != volumes.PlaceGone { // the agent finishes such a deletion when it starts
			found[f.UID8] = f
		}
	}
	if begun {
		next := s[n]
		f := found[next.dir]
		if next.verb != release && !last[next.dir].left(f) && !next.left(f) && !next.mayLeave(f, last[next.dir]) {
			err = errors.Join(err, fmt.Errorf("the interrupted step has left the rows %q in %+v", rowsIn(f.Data()), f))
		}
		delete(found, next.dir)
		delete(last, next.dir)
	}
	for _, dir := range slices.Sorted(maps.Keys(last)) {
		if f := found[dir]; !last[dir].left(f) || (f.Path != "" && f.Marker.Ordinal != ordinal) {
			err = errors.Join(err, fmt.Errorf("after %v, the rows %q are in %+v", last[dir], rowsIn(f.Data()), f))
		}
		delete(found, dir)
	}
	if len(found) > 0 {
		err = errors.Join(err, fmt.Errorf("no step has created %+v", found))
	}
	return err
}

// left reports whether f is what the step leaves. A zero f is a missing directory, and a zero step leaves none.
func (step copyStep) left(f volumes.Found) bool {
	switch {
	case step.verb == "" || step.verb == release:
		return f.Path == ""
	case f.Path == "" || f.Foreign || (f.Place == volumes.PlaceTrash) != (step.verb == trash):
		return false
	case step.verb != trash && f.Abandoned == (step.verb == runMember):
		return false
	case step.rows == "":
		return f.Incomplete
	}
	return !f.Incomplete && f.Used && rowsIn(f.Data()) == step.rows && strconv.FormatUint(f.Epoch, 10) == step.rows[len(step.rows)-1:]
}

// mayLeave reports whether f is a state between the directory's previous step and the end of this one.
func (step copyStep) mayLeave(f volumes.Found, previous copyStep) bool {
	if step.verb == runMember {
		return f.Place == volumes.PlaceLive && !f.Foreign && !f.Incomplete && rowsIn(f.Data()) == previous.rows
	}
	return step.from != "" && copyStep{verb: cutPass}.left(f)
}

// sweep returns the story's last step as an operation, which comes after the others.
func (s copyStory) sweep() operation {
	last := len(s) - 1
	return operation{
		slow: true,
		before: func(t *testing.T, p *volumes.Pool) {
			for n := range last {
				must(t, s.do(t.Context(), p, 0, n))
			}
		},
		do:    func(t *testing.T, p *volumes.Pool) error { return s.do(t.Context(), p, 0, last) },
		held:  func(t *testing.T, p *volumes.Pool, _ string) { must(t, s.check(p, 0, last, true)) },
		after: func(t *testing.T, p *volumes.Pool, _ string) { must(t, s.check(p, 0, len(s), false)) },
	}
}

// These operations join the sweep of TestCrashAnywhere. Unlike those of copy_test.go, they have a source.
func init() {
	run := copyStep{runMember, "old", "", 1, "1"}
	first := copyStep{firstPass, "new", "old", 1, ""}
	final := copyStep{finalPass, "new", "old", 1, "1"}
	snapshot := copyStep{clonePass, "snapshot", "old", 1, "1"}
	cancelled := copyStory{run, first, {trash, "new", "", 1, ""}, {release, "new", "", 1, ""}}
	for name, story := range map[string]copyStory{
		"move":             {run, first, final},
		"cancel a move":    cancelled[:3],
		"delete a copy":    cancelled,
		"switch":           {run, final, {runMember, "new", "", 2, "12"}},
		"abandon a source": {run, final, {abandon, "old", "", 1, "1"}},
		"snapshot":         {run, snapshot},
		"restore":          {run, snapshot, {runMember, "old", "", 2, "12"}, {clonePass, "new", "snapshot", 2, "1"}},
	} {
		operations[name] = story.sweep()
	}
	op := cancelled[:2].sweep()
	op.held = func(t *testing.T, p *volumes.Pool, dir string) {
		must(t, errors.Join(cancelled.check(p, 0, 1, true), cancelled.do(t.Context(), p, 0, 2), cancelled.do(t.Context(), p, 0, 3), cancelled.check(p, 0, 4, false)))
		if left, err := os.ReadDir(dir + "/default"); err != nil || len(left) != 1 {
			t.Fatalf("the cancellation left %v (error %v), want only the source", left, err)
		}
	}
	operations["cancel an interrupted first pass"] = op
}

// stepsDone reads the file that represents the Raft log in TestLongCopyPowerCut. It counts the steps that have finished.
// Each repetition of everyCopy has a new ordinal.
func stepsDone(t *testing.T, dir string) (done int) {
	t.Helper()
	if exists(t, dir+"/log") {
		mustScan(read(t, dir+"/log"), &done)
	}
	return done
}

// TestCopyPowerChild continues with the step that a kill or a power cut has interrupted, and performs each step once.
func TestCopyPowerChild(t *testing.T) {
	dir, say := powertest.Child(t)
	p := faultyPowerPools(t, dir, func(op, _ string) error {
		if strings.HasPrefix(op, "sync the file system") {
			say(powertest.Syncfs)
		}
		return nil
	}).Of("fast")
	first := stepsDone(t, dir)
	for done := first; done < first+len(everyCopy); done++ {
		must(t, durable.WriteFile(dir+"/log", []byte(strconv.Itoa(done)), 0o600))
		must(t, everyCopy.do(t.Context(), p, done/len(everyCopy), done%len(everyCopy)))
	}
}

// After a power cut at any point, each complete directory that was not released has its rows and its marks, and the
// interrupted step can be repeated.
func TestLongCopyPowerCut(t *testing.T) {
	waittest.Long(t)
	t.Parallel()
	powertest.Lives(t, powertest.Life{
		Child: "TestCopyPowerChild", Cuts: 1000, PerLife: 25, KillWithin: 600,
		Check: func(dir string, _ []string) error {
			p, done := powerPool(t, dir), stepsDone(t, dir)
			ordinal, n := done/len(everyCopy), done%len(everyCopy)
			if err := everyCopy.check(p, ordinal, n, true); err != nil {
				return fmt.Errorf("during %v: %w", everyCopy[n], err)
			}
			if err := errors.Join(everyCopy.do(t.Context(), p, ordinal, n), everyCopy.check(p, ordinal, n+1, false)); err != nil {
				return fmt.Errorf("after repeating %v: %w", everyCopy[n], err)
			}
			return nil
		},
	})
}
