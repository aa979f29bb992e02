package system

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"supd/supervisor/spec"
)

// commitSpan is the time within which the server has committed a number. A lab's hosts share this machine's clock, so these
// are times of the server's own clock.
type commitSpan struct {
	began time.Time
	// ended is zero until the commit is acknowledged, or an audit finds the number.
	ended time.Time
}

// auditedLineage is the window that the status last reported for a lineage, and the numbers that the database then had.
type auditedLineage struct {
	id     string
	window spec.RecoveryWindow
	// windows also has those before a gap, as far as the books can judge them.
	windows []spec.RecoveryWindow
	numbers map[int]bool
}

// archiveBooks is the walk's own record of what a set's archive must restore. The set's lock writing guards it.
type archiveBooks struct {
	commits  map[int]commitSpan
	lineages []auditedLineage
	// loadedAt is when the database first had the tables and accounts with which the walk reads a restore.
	loadedAt time.Time
	// mayBreak means that something has happened since the last audit that may begin a lineage or leave a gap.
	mayBreak bool
	// witnessed has points with a witness that have not been restored yet. Only the ID of their lineages is set.
	witnessed []restorePoint
	restores  int
}

// audit records the state of a healthy set. It returns an error if the window has lost its beginning without a cause.
func (b *archiveBooks) audit(now time.Time, present auditedLineage) error {
	for number := range present.numbers {
		if span := b.commits[number]; span.ended.IsZero() {
			b.commits[number] = commitSpan{span.began, now}
		}
	}

	previous := present
	if len(b.lineages) > 0 {
		previous = b.lineages[len(b.lineages)-1]
	}
	b.lineages = append(slices.DeleteFunc(b.lineages, func(l auditedLineage) bool { return l.id == present.id }), present)

	excused := b.mayBreak
	b.mayBreak = false
	switch {
	case excused:
		return nil
	case present.id != previous.id:
		return fmt.Errorf("lineage %s has replaced %s", present.id, previous.id)
	case present.window.From.After(previous.window.From):
		return fmt.Errorf("the window began at %v, and now begins at %v", previous.window.From, present.window.From)
	}
	return nil
}

// judgeable leaves out the times before loadedAt, and those that only a stepped clock has shown.
func (b *archiveBooks) judgeable(windows []spec.RecoveryWindow) (kept []spec.RecoveryWindow) {
	for _, w := range windows {
		w.From = spec.Later(w.From, b.loadedAt)
		if !w.Until.Before(w.From) && w.From.Before(time.Now()) {
			kept = append(kept, w)
		}
	}
	return kept
}

// restorePoint is a time in the window of a lineage.
type restorePoint struct {
	lineage auditedLineage
	at      time.Time
	// witness has statements that must succeed at that time, or is "".
	witness string
}

func (b *archiveBooks) takeWitnessedPoints() (points []restorePoint) {
	points, b.witnessed = b.witnessed, nil
	for i, point := range points {
		points[i].lineage = b.lineages[slices.IndexFunc(b.lineages, func(l auditedLineage) bool { return l.id == point.lineage.id })]
	}
	return points
}

// randomPoint returns a time in one of the windows. All their microseconds are equally likely.
func (b *archiveBooks) randomPoint(random *rand.Rand) (point restorePoint) {
	var total int64
	for _, lineage := range b.lineages {
		for _, window := range lineage.windows {
			length := window.Until.Sub(window.From).Microseconds() + 1
			total += length
			if offset := random.Int64N(total); offset < length {
				point = restorePoint{lineage: lineage, at: window.From.Add(time.Duration(offset) * time.Microsecond)}
			}
		}
	}
	return point
}

// judge returns an error unless the restored numbers are those that were committed before the point. A number whose
// transaction was in flight at that instant may be present or not.
func (b *archiveBooks) judge(point restorePoint, restored map[int]bool) error {
	var missing, extra []int
	for _, number := range slices.Sorted(maps.Keys(point.lineage.numbers)) {
		if !restored[number] && b.commits[number].ended.Before(point.at) {
			missing = append(missing, number)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(restored)) {
		if !point.lineage.numbers[number] || b.commits[number].began.After(point.at) {
			extra = append(extra, number)
		}
	}

	if len(missing)+len(extra) == 0 {
		return nil
	}
	const shown = 5
	return fmt.Errorf("the restore of lineage %s to %s lacks %d numbers, beginning with %v, and has %d too many, beginning with %v",
		point.lineage.id, point.at.Format(time.RFC3339Nano), len(missing), missing[:min(shown, len(missing))], len(extra), extra[:min(shown, len(extra))])
}

func numberSet(numbers ...int) map[int]bool {
	set := map[int]bool{}
	for _, number := range numbers {
		set[number] = true
	}
	return set
}

func TestArchiveBooksFindWrongRestores(t *testing.T) {
	t.Parallel()
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	books := &archiveBooks{commits: map[int]commitSpan{
		1: {second(10), second(12)},
		2: {began: second(20)}, // a failover discarded it
		3: {began: second(30)}, // it was committed, but not acknowledged
		4: {second(40), second(42)},
	}}
	lineage := auditedLineage{numbers: numberSet(1, 3, 4)}
	if err := books.audit(second(50), lineage); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name      string
		at        int64
		restored  []int
		wantError bool
	}{
		{"the earlier numbers are restored", 15, []int{1}, false},
		{"an earlier number is missing", 15, nil, true},
		{"a later number is restored", 15, []int{1, 3}, true},
		{"a discarded number is restored", 25, []int{1, 2}, true},
		{"a number in flight is restored", 41, []int{1, 3, 4}, false},
		{"a number in flight is missing", 41, []int{1, 3}, false},
		{"an unacknowledged number is missing after its audit", 51, []int{1, 4}, true},
	} {
		if err := books.judge(restorePoint{lineage: lineage, at: second(c.at)}, numberSet(c.restored...)); (err != nil) != c.wantError {
			t.Errorf("%s: got %v, want an error: %v", c.name, err, c.wantError)
		}
	}
}

func TestArchiveBooksFindShrinkingWindows(t *testing.T) {
	t.Parallel()
	from := func(n int64) spec.RecoveryWindow { return spec.RecoveryWindow{From: time.Unix(n, 0)} }
	for _, c := range []struct {
		name                string
		next                auditedLineage
		mayBreak, wantError bool
	}{
		{"the window keeps its beginning", auditedLineage{id: "a", window: from(1)}, false, false},
		{"the window begins later", auditedLineage{id: "a", window: from(2)}, false, true},
		{"a lineage begins without a cause", auditedLineage{id: "b", window: from(1)}, false, true},
		{"a lineage begins with a cause", auditedLineage{id: "b", window: from(2)}, true, false},
	} {
		books := &archiveBooks{lineages: []auditedLineage{{id: "a", window: from(1)}}, mayBreak: c.mayBreak}
		if err := books.audit(time.Unix(9, 0), c.next); (err != nil) != c.wantError {
			t.Errorf("%s: got %v, want an error: %v", c.name, err, c.wantError)
		}
	}
}
