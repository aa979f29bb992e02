package system

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// ledger is the test's own record of the directories that it has seen, and of those that its release requests may have removed.
type ledger struct {
	mu       sync.Mutex                   // guards the fields below
	released map[string]bool              // NAME.UID8: a release was accepted, or may have been, and was not undone
	parted   map[string]bool              // NAME.UID8: it was released at some time, so its member may have received a newer directory since
	seen     map[string]map[string]string // by host and NAME.UID8: the identity that was in the directory
	moved    map[string]bool              // NAME: a move was requested, so a directory that no member has used may be a copy that supd discards
	used     map[string]bool              // NAME.UID8: a member has run in it
}

func newLedger() *ledger {
	return &ledger{
		released: map[string]bool{}, parted: map[string]bool{}, seen: map[string]map[string]string{}, moved: map[string]bool{}, used: map[string]bool{},
	}
}

func (l *ledger) setMoved(claim string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moved[claim] = true
}

func (l *ledger) setUsed(lives []lifeRecord) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range lives {
		l.used[r.Volume] = true
	}
}

func (l *ledger) setReleased(volume string, yes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.released[volume] = yes
}

func (l *ledger) setParted(volume string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parted[volume] = true
}

func (l *ledger) hasParted(volume string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.parted[volume] || l.released[volume]
}

func (l *ledger) isReleased(volume string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.released[volume]
}

// compare records the directories on a host's disk, and reports those that are missing or changed although they were not released.
func (l *ledger) compare(h string, now map[string]string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now == nil {
		return nil
	}
	if l.seen[h] == nil {
		l.seen[h] = map[string]string{}
	}
	var missing []string
	for _, v := range slices.Sorted(maps.Keys(l.seen[h])) {
		got, there := now[v]
		switch was := l.seen[h][v]; {
		case l.released[v], l.moved[claimOf(v)] && !l.used[v]:
		case !there:
			missing = append(missing, fmt.Sprintf("directory %s on %s is gone, although it was never released", v, h))
		case was != "" && got != was:
			missing = append(missing, fmt.Sprintf("directory %s on %s held %q, but now holds %q", v, h, was, got))
		}
	}
	for v, what := range now {
		if what != "" || l.seen[h][v] == "" {
			l.seen[h][v] = what
		}
	}
	return missing
}

// readLives reads the records of all member instances. It groups them by member, in the order of their starts.
func readLives(dir string) (map[string][]lifeRecord, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*", "*"))
	if err != nil {
		return nil, err
	}
	out := map[string][]lifeRecord{}
	for _, p := range paths {
		if strings.HasSuffix(p, ".new") {
			continue // the process was killed before it completed its record
		}
		b, err := os.ReadFile(p)
		if err != nil {
			return nil, err
		}
		last, text, ok := strings.Cut(string(b), "\n")
		var r lifeRecord
		if ok {
			if err = json.Unmarshal([]byte(text), &r); err == nil {
				r.Last, err = strconv.ParseInt(last, 10, 64)
			}
		}
		if err != nil || !ok {
			return nil, fmt.Errorf("%s: %q: %w", p, b, err)
		}
		out[r.Member] = append(out[r.Member], r)
	}
	for _, rs := range out {
		slices.SortFunc(rs, func(a, b lifeRecord) int { return cmp.Compare(a.Start, b.Start) })
	}
	return out, nil
}

func (r lifeRecord) String() string {
	return fmt.Sprintf("process %d on %s (epoch %d, %.3fs to %.3fs)", r.PID, r.Host, r.Epoch, float64(r.Start)/1e9, float64(r.Last)/1e9)
}

// judgeLives returns the violations in the members' records: two simultaneous instances of a member or in a directory, an epoch that
// decreased, and a directory whose contents belong to another member or vanished without a release.
func judgeLives(lives map[string][]lifeRecord, released func(volume string) bool) []string {
	var wrong []string
	say := func(format string, args ...any) { wrong = append(wrong, fmt.Sprintf(format, args...)) }
	dirs := map[string]lifeRecord{} // maps a volume to the first instance that used it
	for _, m := range slices.Sorted(maps.Keys(lives)) {
		var before, housed *lifeRecord
		for i := range lives[m] {
			r := &lives[m][i]
			if r.Twice {
				say("%s: %v found another instance running: %s", m, *r, r.Trouble)
			}
			if before != nil && before.Last >= r.Start && !r.Twice {
				say("%s: %v began while %v was running", m, *r, *before)
			}
			if before != nil && before.Epoch > r.Epoch {
				say("%s: %v has a lower epoch than %v before it", m, *r, *before)
			}
			if before == nil || before.Last < r.Last {
				before = r
			}
			if r.Dir == "" {
				continue
			}
			_, usedBefore := dirs[r.Volume]
			moved := housed != nil && housed.Dir == r.Dir && !usedBefore
			if housed != nil && housed.Volume != r.Volume && !released(housed.Volume) && !moved {
				say("%s: %v uses directory %s, but %s, which %v used, was not released", m, *r, r.Volume, housed.Volume, *housed)
			}
			housed = r
			switch first, known := dirs[r.Volume]; {
			case !known:
				dirs[r.Volume] = *r
			case first.Dir != r.Dir:
				say("%s: %v found %q in directory %s, but %v found %q", m, *r, r.Dir, r.Volume, first, first.Dir)
			case r.Fresh:
				say("%s: %v found directory %s empty, although %v had used it before", m, *r, r.Volume, first)
			}
			if !strings.HasPrefix(r.Dir, m+" ") {
				say("%s: %v found %q in directory %s", m, *r, r.Dir, r.Volume)
			}
		}
	}
	return wrong
}

// TestChaosJudge checks that the judge accepts correct histories, and reports each kind of violation.
func TestChaosJudge(t *testing.T) {
	t.Parallel()
	life := func(start, last int64, epoch uint64) lifeRecord {
		return lifeRecord{Member: "a-0", Start: start, Last: last, Epoch: epoch, Volume: "data-a-0.1", Dir: "a-0 x"}
	}
	change := func(r lifeRecord, f func(*lifeRecord)) lifeRecord { f(&r); return r }
	released := func(v string) bool { return v == "data-a-0.0" }
	for name, c := range map[string]struct {
		lives []lifeRecord
		want  string
	}{
		"correct history":            {[]lifeRecord{change(life(1, 5, 3), func(r *lifeRecord) { r.Fresh = true }), life(6, 9, 3), life(12, 13, 7)}, ""},
		"new volume after a release": {[]lifeRecord{change(life(1, 5, 3), func(r *lifeRecord) { r.Volume, r.Dir = "data-a-0.0", "a-0 y" }), life(6, 9, 3)}, ""},
		"start with a full disk":     {[]lifeRecord{life(1, 5, 3), change(life(6, 6, 4), func(r *lifeRecord) { r.Dir, r.Trouble = "", "disk full" }), life(7, 9, 4)}, ""},
		"instances overlap":          {[]lifeRecord{life(1, 5, 3), life(5, 9, 4)}, "began while"},
		"later instances overlap":    {[]lifeRecord{life(1, 9, 3), life(10, 20, 4), life(15, 16, 4)}, "began while"},
		"lock is already held":       {[]lifeRecord{life(1, 5, 3), change(life(4, 4, 4), func(r *lifeRecord) { r.Twice, r.Dir = true, "" })}, "found another instance running"},
		"epoch decreases":            {[]lifeRecord{life(1, 5, 3), life(6, 9, 2)}, "lower epoch"},
		"new volume without release": {[]lifeRecord{change(life(1, 5, 3), func(r *lifeRecord) { r.Volume, r.Dir = "data-a-0.2", "a-0 y" }), life(6, 9, 3)}, "was not released"},
		"moved":                      {[]lifeRecord{change(life(1, 5, 3), func(r *lifeRecord) { r.Volume = "data-a-0.2" }), life(6, 9, 4)}, ""},
		"old volume after a move":    {[]lifeRecord{life(1, 5, 3), change(life(6, 9, 4), func(r *lifeRecord) { r.Volume = "data-a-0.2" }), life(10, 12, 5)}, "was not released"},
		"directory emptied":          {[]lifeRecord{life(1, 5, 3), change(life(6, 9, 3), func(r *lifeRecord) { r.Fresh = true })}, "empty"},
		"identity changed":           {[]lifeRecord{life(1, 5, 3), change(life(6, 9, 3), func(r *lifeRecord) { r.Dir = "a-0 z" })}, "found \"a-0 z\""},
		"another member's directory": {[]lifeRecord{change(life(1, 5, 3), func(r *lifeRecord) { r.Dir = "b-0 x" })}, "found \"b-0 x\""},
	} {
		got := judgeLives(map[string][]lifeRecord{"a-0": c.lives}, released)
		if (c.want == "" && len(got) > 0) || (c.want != "" && (len(got) == 0 || !strings.Contains(got[0], c.want))) {
			t.Errorf("%s: got %v, want %q", name, got, c.want)
		}
	}
	l := newLedger()
	l.compare("h1", map[string]string{"a": "1", "b": "2", "c": "3"})
	l.setReleased("a", true)
	if got := l.compare("h1", map[string]string{"b": "2", "c": "4"}); len(got) != 1 || !strings.Contains(got[0], "c on h1") {
		t.Errorf("got the violations %v, want only one, for the changed directory c", got)
	}
	if got := l.compare("h1", map[string]string{"c": "3"}); len(got) != 2 {
		t.Errorf("got the violations %v, want two: b is missing and c has changed", got)
	}
	l.setMoved("d")
	l.setUsed([]lifeRecord{{Volume: "d.1"}})
	l.compare("h2", map[string]string{"d.1": "5", "d.2": "5"})
	if got := l.compare("h2", map[string]string{}); len(got) != 1 || !strings.Contains(got[0], "d.1 on h2") {
		t.Errorf("only an unused copy may disappear, but got %v", got)
	}
}
