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

// walkBooks is the observer's own record of the members' rows. The rows of one directory form a book, which is identified by its first row
// and its container (the directory NAME.UID8 around the data). Wherever a scan finds a book on a node's disk, the book must still have
// every row that was seen before. A copy becomes a book when the member writes to it, and must then continue the book that it was copied
// from.
type walkBooks struct {
	mu    sync.Mutex           // guards the fields below
	known map[string]*book     // by container and first row
	given map[string]walkGiven // by container
	used  map[string]string    // maps a volume's name to the key of the book that its member writes

	snapshots map[string]*snapshotCopy // by container
	restored  map[string]string        // maps a container to the rows that it must begin with, until a member has written to it
	receipts  map[receipt]bool
	lostAt    time.Time // when a disk was last lost
}

// book is what the observer has seen of one directory's rows.
type book struct {
	node      int
	container string // NAME.UID8, the directory's name in the pool
	first     string // the first row, which copies share
	end       int64  // offset of the end of the last row seen
	last      string // the last row seen
	missed    int    // consecutive scans that did not find the book
	told      bool
	parted    bool // the book was abandoned at some time, so it may differ from its copies
}

// walkGiven is how much of a directory an operator has agreed to lose.
type walkGiven int

const (
	givenNothing walkGiven = iota
	givenUp                // the member may switch to another directory, but the rows must remain
	givenRows              // the rows may be deleted too
)

func newWalkBooks() *walkBooks {
	return &walkBooks{
		known: map[string]*book{}, given: map[string]walkGiven{}, used: map[string]string{},
		snapshots: map[string]*snapshotCopy{}, restored: map[string]string{}, receipts: map[receipt]bool{},
	}
}

// give records what an operator agrees to lose. Call it before the command is sent.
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
	// The member may have moved to this directory without writing to it yet. Then its latest book is abandoned too.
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

// giveUpAll records that every member may continue in another directory.
func (w *walkBooks) giveUpAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.known {
		w.giveUpLocked(b)
	}
}

// lose forgets the contents of a disk that has been destroyed.
func (w *walkBooks) lose(node int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.known, func(_ string, b *book) bool { return b.node == node })
	maps.DeleteFunc(w.snapshots, func(_ string, s *snapshotCopy) bool { return s.node == node })
	w.lostAt = time.Now()
}

// found is the state of a book in one scan.
type found struct {
	container string
	path      string
	first     string
	end       int64
	last      string
}

// inPools returns the matches of a pattern in all pools of a node. Its storage classes are beside its data directory.
func inPools(data, pattern string) (paths []string) {
	for _, pool := range []string{"/volumes/", "-classes/*/supd/volumes/"} {
		found, err := filepath.Glob(data + pool + pattern)
		if err != nil {
			panic(err) // a bad pattern
		}
		paths = append(paths, found...)
	}
	return paths
}

// look scans the rows below a node's data directory, and returns the violations that it finds. If whole is false, one of the node's disks
// is missing, so missing rows are not a violation.
func (w *walkBooks) look(node int, data string, whole bool) []string {
	now := map[string]found{}
	for _, pattern := range []string{"*/*/*/" + rowsFile, ".trash/*/*/*/" + rowsFile} {
		for _, p := range inPools(data, pattern) {
			if f, err := readBook(p); err == nil && strings.HasSuffix(f.last, " "+f.container) {
				now[f.container+" "+f.first] = f
			}
		}
	}
	if _, err := os.Stat(data); err != nil {
		return nil // the node lost power during the scan
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	var wrong []string
	if whole {
		wrong = append(w.missingLocked(node, now), w.snapshotsLocked(node, data)...)
	}
	w.readReceiptsLocked(now)
	return slices.Concat(wrong, missedWrites(data), w.restoredLocked(node, now), w.newLocked(node, now, whole))
}

// hasRows returns an error until rows have been seen.
func (w *walkBooks) hasRows() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.known) == 0 {
		return errors.New("no member has written a row")
	}
	return nil
}

// missingLocked reports rows that were seen on the node earlier and are now missing.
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
			wrong = append(wrong, fmt.Sprintf("rows are gone: %s on node %d had %q, but now ends with %q", b.container, node, b.last, f.last))
			b.told = true
		default:
			b.missed = 0
		}
		if b.missed == 3 { // a directory that is only being renamed would have reappeared by now
			wrong = append(wrong, fmt.Sprintf("rows are gone: %s on node %d had %q, but no such directory has these rows now, although it was never released", b.container, node, b.last))
			b.told = true
		}
	}
	return wrong
}

// newLocked records new rows, and reports members that began another book although no operator had abandoned their previous one.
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
			continue // missingLocked reports that the rows are gone
		}
		b.told, before.told = true, true
		wrong = append(wrong, fmt.Sprintf("rows are left behind: %s writes %q in %s on node %d, but its rows up to %q are in %s on node %d, which was never abandoned",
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

// readBook reads the first and the last row of a file. It ignores an incomplete row.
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
	n, _ := file.ReadAt(tail, info.Size()-int64(len(tail))) // the file may have become shorter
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
		return true // the directory is being moved, so the next scan decides
	}
	defer file.Close()
	b := make([]byte, len(row)+1)
	n, _ := file.ReadAt(b, end-int64(len(b))) // an unreadable row counts as missing
	return string(b[:n]) == row+"\n"
}

// TestWalkBooks checks which changes to a directory the books accept, and which they report.
func TestWalkBooks(t *testing.T) {
	t.Parallel()
	const a, b = "data-keep-0.1", "data-keep-0.2"
	for name, c := range map[string]struct {
		given walkGiven
		do    func(dir string) error
		want  string
	}{
		"rows appended":      {givenNothing, func(dir string) error { return putRows(dir, a, "1 x", "2 x", "3 y") }, ""},
		"emptied":            {givenNothing, func(dir string) error { return putRows(dir, a) }, "no such directory has these rows"},
		"all rows replaced":  {givenNothing, func(dir string) error { return putRows(dir, a, "1 y", "2 y") }, "no such directory has these rows"},
		"last row truncated": {givenNothing, func(dir string) error { return putRows(dir, a, "1 x") }, "now ends with"},
		"one row changed":    {givenNothing, func(dir string) error { return putRows(dir, a, "1 x", "2 y", "3 y") }, "now ends with"},
		"removed":            {givenNothing, func(dir string) error { return os.RemoveAll(dir + "/volumes/default/" + a) }, "never released"},
		"released":           {givenRows, func(dir string) error { return os.RemoveAll(dir + "/volumes/default/" + a) }, ""},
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
		"abandoned": {givenUp, func(dir string) error { return putRows(dir, b, "1 y") }, ""},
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

// putRows writes a directory's rows. It appends the container to each row that does not name one.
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
