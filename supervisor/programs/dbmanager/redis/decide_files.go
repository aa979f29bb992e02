package redis

import (
	"fmt"
	"strings"
	"time"
)

// unknownSize is the size of files of which some are missing.
const unknownSize = -1

// extent is how much the append-only files hold: the number of their base file, and their bytes.
type extent struct{ base, size int64 }

// String has a fixed length, so that a record can be overwritten in place.
func (e extent) String() string { return fmt.Sprintf("%20d %20d", e.base, e.size) }

// parseExtent returns the least extent for an empty record.
func parseExtent(record string) (e extent, err error) {
	if record == "" {
		return extent{size: unknownSize}, nil
	}
	_, err = fmt.Sscan(record, &e.base, &e.size)
	return e, err
}

func (e extent) reaches(known extent) bool {
	return e.base > known.base || (e.base == known.base && e.size >= known.size)
}

// rank returns a number that orders extents as reaches does, up to a size of 1 TiB.
func (e extent) rank() int64 {
	const sizeBits = 40
	return e.base<<sizeBits + min(max(e.size, 0), 1<<sizeBits-1)
}

// parseManifest returns the number of the base file, and the files that a start would load.
func parseManifest(text string) (base int64, files []string) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line) // file NAME seq NUMBER type TYPE
		if len(words) < 6 || (words[5] != "b" && words[5] != "i") {
			continue
		}
		if words[5] == "b" {
			base = number(words[3])
		}
		files = append(files, words[1])
	}
	return base, files
}

// appends reports whether the server writes an append-only file that needs no first rewrite.
func (i info) appends() bool { return i.is("aof_enabled") && !i.is("aof_rewrite_scheduled") }

func (i info) isRewriting() bool {
	return i.is("aof_rewrite_in_progress") || i.is("aof_rewrite_scheduled")
}

func (i info) lastWriteFailed() bool { return i["aof_last_write_status"] != "ok" }

func (i info) rewriteHasFailed() bool {
	return i["aof_last_bgrewrite_status"] != "ok" && !i.is("aof_rewrite_in_progress")
}

// unwrittenBytes returns the writes that the server has failed to append. Its replicas have them too.
func (i info) unwrittenBytes() int64 {
	if !i.lastWriteFailed() {
		return 0
	}
	return i.number("aof_buffer_length")
}

// rewriteWasInterrupted reports whether the rewrite that was running earlier must begin again.
func rewriteWasInterrupted(earlier, later info) bool {
	return later.is("aof_rewrite_scheduled") || later["aof_rewrites"] != earlier["aof_rewrites"]
}

// reasonToRewrite says why the append-only file must be replaced now, or returns "". After a full synchronization, Redis 7.0 leaves
// a hole in that file where a write was cut short, and cannot load it.
func reasonToRewrite(seen info, intact, writeFailed bool) string {
	switch {
	case seen.isRewriting() || seen.lastWriteFailed():
		return ""
	case intact && writeFailed:
		return "a write to the append-only file has failed"
	case !intact && !seen.rewriteHasFailed():
		return "the append-only file has lost data"
	}
	return ""
}

// filesStep is what precedes a start. Redis loads only the kind of file that appendonly selects, even if that is missing or older.
type filesStep int

const (
	loadAsConfigured filesStep = iota
	convertSnapshot
	keepAppending
	replaceLog
	dropLog
)

// decideFiles gets appendonly of the previous and the next server, and the times of the data in both kinds of file.
func decideFiles(appended, appends bool, snapshot, log time.Time) filesStep {
	switch isLogNewer := snapshot.Before(log); {
	case appends && log.IsZero() && !snapshot.IsZero():
		return convertSnapshot
	case log.IsZero(), appends && (appended || isLogNewer):
		return loadAsConfigured
	case appends:
		return replaceLog
	case isLogNewer:
		return keepAppending
	}
	return dropLog
}
