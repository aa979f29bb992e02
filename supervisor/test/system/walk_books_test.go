package system

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// walkBooks is the observer's own record of rows. All rows of one directory are a book, known by its container and its first
// row. Wherever that is found on a node's disk, all rows seen before must follow it. A copy becomes a book when the member
// writes to it, and must then continue the book that it was copied from.
type walkBooks struct {
	mu    sync.Mutex           // guards what follows
	known map[string]*book     // by container and first row
	given map[string]walkGiven // by container
	used  map[string]string    // a volume's name to the key of the book that its member writes

	snapshots map[string]*snapshotCopy // by container
	restored  map[string]string        // a container to the rows that it must begin with, until a member has written to it
	receipts  map[receipt]bool
	lostAt    time.Time // when a disk was last lost
}

// book is what was seen of one.
type book struct {
	node      int
	container string // NAME.UID8, its directory's name in the pool
	first     string // the first row, which copies share
	end       int64  // of the rows seen
	last      string // the newest of them
	missed    int    // looks in a row that did not find it
	told      bool
	parted    bool // it was given up at some time, so it may differ from its copies
}

// walkGiven is what an operator has given up of a directory.
type walkGiven int

const (
	givenNothing walkGiven = iota
	givenUp                // its member may begin another one; the rows stay
	givenRows              // the rows may go too
)

func newWalkBooks() *walkBooks {
	return &walkBooks{
		known: map[string]*book{}, given: map[string]walkGiven{}, used: map[string]string{},
		snapshots: map[string]*snapshotCopy{}, restored: map[string]string{}, receipts: map[receipt]bool{},
	}
}

// give notes what an operator gives up, before the command is sent.
func (w *walkBooks) give(container string, g walkGiven) (before walkGiven) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before, w.given[container] = w.given[container], g
	if g == givenNothing || w.snapshots[container] != nil {
		return before
	}
	written := false
	for _, b := range w.known {
		if b.container == container {
			written, b.parted = true, true
		}
	}
	// The member may have moved to this directory without writing to it yet. Then its latest book is given up with it.
	if b := w.known[w.used[claimOf(container)]]; !written && b != nil {
		w.giveUpLocked(b)
	}
	return before
}

func (w *walkBooks) giveUpLocked(b *book) {
	w.given[b.container], b.parted = max(givenUp, w.given[b.container]), true
}

// claimOf returns NAME of NAME.UID8.
func claimOf(container string) string {
	name, _, _ := strings.Cut(container, ".")
	return name
}

// giveUpAll notes that every member may go on with another directory.
func (w *walkBooks) giveUpAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.known {
		w.giveUpLocked(b)
	}
}

// lose forgets what was on a disk that there is no more.
func (w *walkBooks) lose(node int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.known, func(_ string, b *book) bool { return b.node == node })
	maps.DeleteFunc(w.snapshots, func(_ string, s *snapshotCopy) bool { return s.node == node })
	w.lostAt = time.Now()
}

// found is a book as one look finds it.
type found struct {
	container string
	path      string
	first     string
	end       int64
	last      string
}

// look reads the rows on a node's disks, whose data directory is there, and tells what is wrong with them. Where a disk is
// missing, rows may be too.
func (w *walkBooks) look(node int, data string, whole bool) []string {
	now := map[string]found{}
	for _, pattern := range []string{"volumes/*/*/*/" + rowsFile, "volumes/.trash/*/*/*/" + rowsFile} {
		paths, err := filepath.Glob(filepath.Join(data, pattern))
		if err != nil {
			panic(err) // a bad pattern
		}
		for _, p := range paths {
			if f, err := readBook(p); err == nil && strings.HasSuffix(f.last, " "+f.container) {
				now[f.container+" "+f.first] = f
			}
		}
	}
	if _, err := os.Stat(data); err != nil {
		return nil // it went off meanwhile
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var wrong []string
	if whole {
		wrong = append(w.missingLocked(node, now), w.snapshotsLocked(node, data)...)
	}
	w.readReceiptsLocked(now)
	return slices.Concat(wrong, w.restoredLocked(node, now), w.newLocked(node, now, whole))
}

// missingLocked tells of rows that were seen on the node and are gone.
func (w *walkBooks) missingLocked(node int, now map[string]found) []string {
	var wrong []string
	for _, key := range slices.Sorted(maps.Keys(w.known)) {
		b := w.known[key]
		if b.node != node || b.told || w.given[b.container] == givenRows {
			continue
		}
		f, ok := now[key]
		switch {
		case !ok:
			b.missed++
		case f.end < b.end || !rowAt(f.path, b.end, b.last):
			wrong = append(wrong, fmt.Sprintf("rows are gone: %s on node %d had %q, now it ends with %q", b.container, node, b.last, f.last))
			b.told = true
		default:
			b.missed = 0
		}
		if b.missed == 3 { // it was not just being moved
			wrong = append(wrong, fmt.Sprintf("rows are gone: %s on node %d had %q, now there is no such directory with them, and nobody released it", b.container, node, b.last))
			b.told = true
		}
	}
	return wrong
}

// newLocked notes what was written, and tells of members that began another book while nobody had given up theirs.
func (w *walkBooks) newLocked(node int, now map[string]found, whole bool) []string {
	var wrong []string
	for _, key := range slices.Sorted(maps.Keys(now)) {
		f, b := now[key], w.known[key]
		grown := b == nil || f.end > b.end
		if b == nil {
			b = &book{first: f.first, parted: w.given[f.container] != givenNothing}
			w.known[key] = b
		}
		if b.told {
			continue
		}
		if b.node, b.container = node, f.container; f.end >= b.end {
			b.end, b.last = f.end, f.last
		}
		if source := w.divergedLocked(b, f); source != nil {
			b.told = true
			wrong = append(wrong, fmt.Sprintf("rows are not copied: %s on node %d lacks the row %q of %s on node %d, although one is a copy of the other",
				b.container, node, source.last, source.container, source.node))
		}
		whose := claimOf(f.container)
		before := w.known[w.used[whose]]
		if !grown || (before != nil && epochOf(b.last) < epochOf(before.last)) {
			continue // the last rows in a directory can be seen later than the first rows in its successor
		}
		if w.used[whose] = key; before == nil || before.first == b.first || before.told || w.given[before.container] != givenNothing {
			continue
		}
		if whole && before.container == b.container {
			continue // they are gone, which missingLocked tells
		}
		b.told, before.told = true, true
		wrong = append(wrong, fmt.Sprintf("rows are left behind: %s writes %q in %s on node %d, and its rows up to %q are in %s on node %d, which nobody gave up",
			whose, b.last, b.container, b.node, before.last, before.container, before.node))
	}
	return wrong
}

// epochOf returns the epoch in which a row was written, or 0 if the row names none.
func epochOf(row string) (epoch uint64) {
	if _, err := fmt.Sscanf(row, "%d %d.", new(int), &epoch); err != nil {
		return 0
	}
	return epoch
}

// divergedLocked returns a shorter book that has the same origin as b and whose last row b lacks, or nil.
func (w *walkBooks) divergedLocked(b *book, f found) *book {
	for _, other := range w.known {
		if other != b && other.first == b.first && !other.parted && !b.parted && other.end <= f.end && !rowAt(f.path, other.end, other.last) {
			return other
		}
	}
	return nil
}

// readBook reads the first and the last row of a file. A row that is not whole does not count.
func readBook(path string) (f found, err error) {
	file, err := os.Open(path)
	if err != nil {
		return f, err
	}
	defer file.Close()
	r := bufio.NewReader(file)
	if f.first, err = r.ReadString('\n'); err != nil {
		return f, err
	}
	info, err := file.Stat()
	if err != nil {
		return f, err
	}
	tail := make([]byte, min(200, info.Size()))
	n, _ := file.ReadAt(tail, info.Size()-int64(len(tail))) // it may have become shorter
	text := string(tail[:n])
	whole := strings.LastIndexByte(text, '\n') + 1
	if whole == 0 {
		return f, fs.ErrInvalid
	}
	last := text[:whole-1]
	f.last = last[strings.LastIndexByte(last, '\n')+1:]
	f.end, f.path = info.Size()-int64(n-whole), path
	f.container = filepath.Base(filepath.Dir(filepath.Dir(path)))
	return f, nil
}

// rowAt reports whether a row still ends where it did.
func rowAt(path string, end int64, row string) bool {
	file, err := os.Open(path)
	if err != nil {
		return true // being moved: the next look tells
	}
	defer file.Close()
	b := make([]byte, len(row)+1)
	n, _ := file.ReadAt(b, end-int64(len(b))) // what can't be read is not there
	return string(b[:n]) == row+"\n"
}

// TestWalkBooks tries the record of rows against what may become of them.
func TestWalkBooks(t *testing.T) {
	t.Parallel()
	const a, b = "data-keep-0.1", "data-keep-0.2"
	for name, c := range map[string]struct {
		given walkGiven
		do    func(dir string) error
		want  string
	}{
		"goes on":   {givenNothing, func(dir string) error { return putRows(dir, a, "1 x", "2 x", "3 y") }, ""},
		"emptied":   {givenNothing, func(dir string) error { return putRows(dir, a) }, "no such directory with them"},
		"begun new": {givenNothing, func(dir string) error { return putRows(dir, a, "1 y", "2 y") }, "no such directory with them"},
		"cut":       {givenNothing, func(dir string) error { return putRows(dir, a, "1 x") }, "now it ends with"},
		"changed":   {givenNothing, func(dir string) error { return putRows(dir, a, "1 x", "2 y", "3 y") }, "now it ends with"},
		"removed":   {givenNothing, func(dir string) error { return os.RemoveAll(dir + "/volumes/default/" + a) }, "nobody released it"},
		"released":  {givenRows, func(dir string) error { return os.RemoveAll(dir + "/volumes/default/" + a) }, ""},
		"in the trash": {givenNothing, func(dir string) error {
			if err := os.MkdirAll(dir+"/volumes/.trash/default", 0o700); err != nil {
				return err
			}
			return os.Rename(dir+"/volumes/default/"+a, dir+"/volumes/.trash/default/"+a)
		}, ""},
		"another directory": {givenNothing, func(dir string) error { return putRows(dir, b, "1 y") }, "left behind"},
		"partial copy":      {givenNothing, func(dir string) error { return putRows(dir, b, "1 x "+a) }, ""},
		"moved":             {givenNothing, func(dir string) error { return putRows(dir, b, "1 x "+a, "2 x "+a, "3 y") }, ""},
		"moved too early":   {givenNothing, func(dir string) error { return putRows(dir, b, "1 x "+a, "2 y") }, "rows are not copied"},
		"both written": {givenNothing, func(dir string) error {
			return errors.Join(putRows(dir, b, "1 x "+a, "2 x "+a, "3 y"), putRows(dir, a, "1 x", "2 x", "3 z", "4 z"))
		}, "rows are not copied"},
		"rebuilt between two looks": {givenUp, func(dir string) error {
			return errors.Join(putRows(dir, "data-keep-0.0", "1 8.y"), putRows(dir, a, "1 x", "2 x", "3 7.x"))
		}, ""},
		"given up": {givenUp, func(dir string) error { return putRows(dir, b, "1 y") }, ""},
	} {
		w, dir := newWalkBooks(), t.TempDir()
		if err := putRows(dir, a, "1 x", "2 x"); err != nil {
			t.Fatal(err)
		}
		wrong := w.look(1, dir, true)
		w.give(a, c.given)
		if err := c.do(dir); err != nil {
			t.Fatal(err)
		}
		for range 4 {
			wrong = append(wrong, w.look(1, dir, true)...)
		}
		if (c.want == "" && len(wrong) > 0) || (c.want != "" && (len(wrong) == 0 || !strings.Contains(strings.Join(wrong, "\n"), c.want))) {
			t.Errorf("%s: got %q, want %q", name, wrong, c.want)
		}
	}
}

// putRows writes a directory's rows. It adds the container to each row that names none.
func putRows(dir, container string, rows ...string) error {
	at := filepath.Join(dir, "volumes", "default", container, "data")
	if err := os.MkdirAll(at, 0o700); err != nil {
		return err
	}
	text := ""
	for _, r := range rows {
		if len(strings.Fields(r)) == 2 {
			r += " " + container
		}
		text += r + "\n"
	}
	return os.WriteFile(filepath.Join(at, rowsFile), []byte(text), 0o600)
}
