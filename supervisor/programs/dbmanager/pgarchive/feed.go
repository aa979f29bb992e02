package pgarchive

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/programs/dbmanager/pgwal"
)

// feed answers the temporary server's requests for WAL. It reads each file first, and holds it back until it knows that
// the replay includes it. The last file ends after the chosen commit, so the server needs no recovery target.
type feed struct {
	spool   *spool
	finder  *catalog.StopFinder
	scanner pgwal.Scanner
	// toEnd is true if the replay needs all files up to the spool's last one.
	toEnd bool
	// admit is called before the server gets a record that creates a tablespace.
	admit       func(path string) error
	tablespaces []pgwal.Tablespace

	// first is the backup's first file, next the one to scan, and kept the oldest that the spool has to keep.
	first, next, kept catalog.Segment
	stop              *catalog.Stop
	reached           time.Time
	reportedAt        time.Time
}

func newFeed(s *spool, target catalog.Target, backup catalog.Backup, admit func(string) error) *feed {
	first := s.history.Number(backup.FirstWAL)
	f := &feed{spool: s, finder: catalog.NewStopFinder(target, backup), toEnd: target.Time.IsZero(), admit: admit, first: first, next: first, kept: first}
	f.scanner.OnCommit = func(c catalog.Commit) {
		f.finder.Add(c)
		if f.finder.Certain() == c.End {
			f.reached = c.Time
		}
	}
	f.scanner.OnTablespace = func(t pgwal.Tablespace) { f.tablespaces = append(f.tablespaces, t) }
	return f
}

// serve puts a file at a path, and reports whether the replay has that file.
func (f *feed) serve(ctx context.Context, name, to string) (bool, error) {
	if err := os.RemoveAll(to); err != nil {
		return false, err
	}
	if timeline, isHistory := strings.CutSuffix(name, ".history"); isHistory {
		return f.serveHistory(ctx, timeline, to)
	}

	// The server falls back to an ancestor's file, which may hold changes that a failover has discarded.
	history := f.spool.history
	n := history.Number(name)
	if history.Name(n) != name || n < f.first {
		return false, nil
	}
	end, err := f.decide(ctx, n)
	if err != nil || end <= history.Start(n) {
		return false, err
	}

	for len(f.tablespaces) > 0 && f.tablespaces[0].End <= end {
		if path := f.tablespaces[0].Path; path != "" { // an empty path is inside the data directory
			if err := f.admit(path); err != nil {
				return false, err
			}
		}
		f.tablespaces = f.tablespaces[1:]
	}
	if err := f.deliver(ctx, n, end, to); err != nil {
		return false, err
	}
	f.report(n)
	return true, nil
}

func (f *feed) serveHistory(ctx context.Context, number, to string) (bool, error) {
	timeline, err := strconv.ParseUint(number, 16, 32)
	if err != nil {
		return false, fmt.Errorf("the server has requested an invalid history file: %w", err)
	}
	text, err := f.spool.historyText(ctx, catalog.Timeline(timeline))
	if len(text) == 0 || isDamage(err) { // the restore has already read the only one that the server needs
		return false, ignoreDamage(err)
	}
	return err == nil, errors.Join(err, os.WriteFile(to, text, 0o600))
}

func ignoreDamage(err error) error {
	if isDamage(err) {
		return nil
	}
	return err
}

// decide scans until it knows how much of a file the replay includes, and returns the position up to which it does.
func (f *feed) decide(ctx context.Context, n catalog.Segment) (catalog.LSN, error) {
	end := f.spool.history.Start(n + 1)
	for f.stop == nil && (f.next <= n || f.finder.Certain() < end) {
		var scanErr error
		if f.next <= f.spool.last && !f.finder.Done() {
			if scanErr = f.scan(ctx, n); scanErr == nil {
				continue
			}
		}

		// A gap after the time does no harm.
		stop, err := f.finder.Result()
		_, isGap := errors.AsType[*lostWAL](scanErr)
		if scanErr != nil && (!isGap || f.toEnd || errors.Is(err, catalog.ErrUnfinished) || stop.End > f.spool.history.Start(f.next)) {
			return 0, scanErr
		}
		if err != nil {
			return 0, err
		}
		f.stop = &stop
	}

	if f.stop != nil {
		return min(end, f.stop.End), nil
	}
	return end, nil
}

// scan reads the next file. It keeps only those that the server will soon request.
func (f *feed) scan(ctx context.Context, requested catalog.Segment) error {
	path, err := f.spool.get(ctx, f.next)
	if err != nil {
		return err
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	history := f.spool.history
	if err := f.scanner.Scan(bufio.NewReaderSize(file, 64<<10), history.Start(f.next), history.SegmentSize); err != nil {
		f.spool.call.Say("cannot read the WAL file %s: %v", history.Name(f.next), err)
		return &lostWAL{name: history.Name(f.next), state: "damaged"}
	}
	f.next++
	if f.next > requested+2*f.spool.batch+1 {
		return f.spool.discard(f.next - 1)
	}
	return nil
}

// deliver gives the server a file up to a position, and removes the files that it has left behind.
func (f *feed) deliver(ctx context.Context, n catalog.Segment, end catalog.LSN, to string) error {
	path, err := f.spool.get(ctx, n)
	if err != nil {
		return err
	}
	for f.kept = min(f.kept, n); f.kept+1 < n; f.kept++ {
		if err := f.spool.discard(f.kept); err != nil {
			return err
		}
	}

	history := f.spool.history
	if end == history.Start(n+1) {
		return os.Link(path, to)
	}
	return copyBeginning(path, to, int64(end-history.Start(n)), int64(history.SegmentSize))
}

// copyBeginning copies a number of bytes, and fills the copy with zeros up to its size.
func copyBeginning(from, to string, bytes, size int64) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyN(target, source, bytes)
	return errors.Join(err, target.Truncate(size), target.Close())
}

func (f *feed) report(n catalog.Segment) {
	if time.Since(f.reportedAt) < progressEvery {
		return
	}
	f.reportedAt = time.Now()

	reached := ""
	if !f.reached.IsZero() {
		reached = ", at " + catalog.Readable(f.reached)
	}
	if f.spool.fellBack {
		reached += ", slowly, because prefetching has failed"
	}
	f.spool.fellBack = false
	f.spool.call.Progress("replaying WAL file %d of at most %d%s", n-f.first+1, f.spool.last-f.first+1, reached)
}
