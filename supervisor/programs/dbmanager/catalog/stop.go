package catalog

import (
	"errors"
	"fmt"
	"time"

	"supd/supervisor/spec"
)

// PostgreSQL's own recovery target stops before the first commit after a time. That is too early if the commit's clock
// was ahead, and too late for a statement such as DROP DATABASE, which destroys files before it commits. A restore
// therefore reads the commits itself, and gives the server only the WAL up to the last one that it wants.

// Commit is a record that commits, prepares or resolves a transaction.
type Commit struct {
	// End is the position after the record.
	End  LSN
	Time time.Time
}

// Stop is where a replay ends.
type Stop struct {
	End LSN
	// LastCommit is zero if the replay has no commit.
	LastCommit time.Time
}

const (
	// maxSilence is the longest time between two commits while checks are running.
	maxSilence = maxCheckPause + time.Minute
	// maxDisorder is how much earlier than its predecessor a commit can be stamped without a step of the clock. A session
	// reads the clock before it waits for its turn to write.
	maxDisorder = 10 * time.Second
)

// crossing is a pair of successive commits, of which only the second is later than the target.
type crossing struct {
	before, after Commit
	// steady is true if both commits are close to the target.
	steady bool
}

// StopFinder chooses where a replay ends, from the commits in the order of the WAL.
type StopFinder struct {
	target Target
	backup Backup

	previous Commit
	// clock is the time of the previous commit in the target's period, or the time before the first one.
	clock time.Time
	// peak is the latest time of those commits.
	peak      time.Time
	crossings []crossing
	// steppedBack is true if the clock has gone backward beside or after the first crossing.
	steppedBack bool
	repeated    bool
	done        bool
}

// NewStopFinder returns a finder for a replay that begins with a backup.
func NewStopFinder(target Target, backup Backup) *StopFinder {
	f := &StopFinder{target: target, backup: backup, clock: target.period.first.Time}
	if backup.Stop > target.period.first.Position {
		f.clock = backup.Time
	}
	return f
}

// Add takes the next commit.
func (f *StopFinder) Add(c Commit) {
	if f.done {
		return
	}
	if f.target.Time.IsZero() || c.End <= f.target.period.first.Position {
		f.previous = c
		return
	}

	target := f.target.Time
	isLate := c.Time.After(target)
	if isLate && !f.clock.After(target) {
		steady := c.Time.Sub(target) <= maxSilence && target.Sub(f.clock) <= maxSilence
		f.repeated = f.repeated || (steady && f.hasSteadyCrossing() && f.isBehind(f.clock))
		f.steppedBack = f.steppedBack || f.isBehind(f.clock)
		f.crossings = append(f.crossings, crossing{before: f.previous, after: c, steady: steady})
	}
	if len(f.crossings) > 0 && c.Time.Before(f.crossings[0].after.Time.Add(-maxDisorder)) {
		f.steppedBack = true
	}

	f.previous = c
	f.clock = c.Time
	f.peak = spec.Later(f.peak, c.Time)

	periodHasEnded := c.End > f.target.period.last.Position
	isWellPast := f.hasSteadyCrossing() && c.Time.Sub(target) > maxSilence
	f.done = isLate && (periodHasEnded || isWellPast)
}

func (f *StopFinder) isBehind(t time.Time) bool { return f.peak.Sub(t) > maxDisorder }

func (f *StopFinder) hasSteadyCrossing() bool {
	_, found := f.steadyCrossing()
	return found
}

// steadyCrossing returns the first one. A commit that follows it with an earlier time was still in progress at the target.
func (f *StopFinder) steadyCrossing() (crossing, bool) {
	for _, c := range f.crossings {
		if c.steady {
			return c, true
		}
	}
	return crossing{}, false
}

// Done reports whether further commits cannot change the result.
func (f *StopFinder) Done() bool { return f.done }

// Certain returns a position up to which the replay continues in any case.
func (f *StopFinder) Certain() LSN {
	if len(f.crossings) > 0 {
		return max(f.backup.Stop, f.crossings[0].before.End)
	}
	return max(f.backup.Stop, f.previous.End)
}

// ErrUnfinished means that the commits so far do not show where the replay must end.
var ErrUnfinished = errors.New("the WAL ends before that time")

// Result returns the end of the replay. For the end of the archive, the caller must have added all commits.
func (f *StopFinder) Result() (Stop, error) {
	if f.target.Time.IsZero() {
		return f.stopAt(f.previous), nil
	}

	chosen, found := f.steadyCrossing()
	wasQuiet := !f.target.period.observed && len(f.crossings) == 1 && !f.steppedBack
	switch {
	case f.repeated:
		return Stop{}, fmt.Errorf("%w. Choose a time that is a few minutes earlier or later", errRepeatedTime)
	case found:
	case !f.done:
		return Stop{}, ErrUnfinished
	case wasQuiet:
		chosen = f.crossings[0]
	default:
		return Stop{}, f.jumpError()
	}

	if chosen.after.End <= f.backup.Stop {
		return Stop{}, fmt.Errorf("the backup %s contains later commits, because the database's clock was wrong. Choose another time", f.backup.Label)
	}
	return f.stopAt(chosen.before), nil
}

func (f *StopFinder) stopAt(last Commit) Stop {
	return Stop{End: max(f.backup.Stop, last.End), LastCommit: last.Time}
}

func (f *StopFinder) jumpError() error {
	jump := ""
	if len(f.crossings) > 0 && !f.crossings[0].before.Time.IsZero() {
		first := f.crossings[0]
		jump = fmt.Sprintf(": a commit at %s is followed by one at %s", first.before.Time.Format(spec.RestoreTimeLayout), first.after.Time.Format(spec.RestoreTimeLayout))
	}
	return fmt.Errorf("the database's clock was wrong around that time, so the archive cannot tell which commits precede it%s. Choose another time", jump)
}
