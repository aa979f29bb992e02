package catalog

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// LSN is a position in PostgreSQL's write-ahead log (WAL).
type LSN uint64

// ParseLSN reads a position in the form 16/B374D848.
func ParseLSN(text string) (LSN, error) {
	highText, lowText, _ := strings.Cut(text, "/")
	high, highErr := strconv.ParseUint(highText, 16, 32)
	low, lowErr := strconv.ParseUint(lowText, 16, 32)
	if highErr != nil || lowErr != nil {
		return 0, fmt.Errorf("%.40q is not a position in the WAL", text)
	}
	return LSN(high<<32 | low), nil
}

func (l LSN) String() string { return fmt.Sprintf("%X/%X", uint64(l)>>32, uint32(l)) }

// Timeline numbers the branches of the WAL. Each promotion begins one.
type Timeline uint32

// HistoryFile returns the name of the file that lists the timeline's ancestors.
func (t Timeline) HistoryFile() string { return fmt.Sprintf("%08X.history", uint32(t)) }

// Segment numbers the WAL files from the beginning of the database, across all timelines.
type Segment uint64

// Fork is the position at which an ancestor of a timeline was left.
type Fork struct {
	Timeline Timeline
	At       LSN
}

// History is the path through the timelines that leads to one of them.
type History struct {
	Timeline    Timeline
	SegmentSize uint64
	// Forks lists the ancestors, the oldest first.
	Forks []Fork
}

const (
	minSegmentSize = 1 << 20
	maxSegmentSize = 1 << 30
)

// ParseHistory reads the history file of a timeline. The first timeline has none.
func ParseHistory(timeline Timeline, segmentSize uint64, text string) (History, error) {
	h := History{Timeline: timeline, SegmentSize: segmentSize}
	if segmentSize < minSegmentSize || segmentSize > maxSegmentSize || segmentSize&(segmentSize-1) != 0 {
		return h, fmt.Errorf("%d is not the size of a WAL file", segmentSize)
	}

	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		ancestor, err := strconv.ParseUint(words[0], 10, 32)
		if err != nil || len(words) < 2 {
			return h, fmt.Errorf("the file %s is damaged", timeline.HistoryFile())
		}
		at, err := ParseLSN(words[1])
		if err != nil {
			return h, fmt.Errorf("the file %s is damaged", timeline.HistoryFile())
		}
		h.Forks = append(h.Forks, Fork{Timeline: Timeline(ancestor), At: at})
	}
	return h, nil
}

// ForkOf returns the position at which the history leaves an ancestor.
func (h History) ForkOf(ancestor Timeline) (at LSN, found bool) {
	for _, fork := range h.Forks {
		if fork.Timeline == ancestor {
			return fork.At, true
		}
	}
	return 0, false
}

// Contains reports whether the history includes a timeline up to a position.
func (h History) Contains(timeline Timeline, position LSN) bool {
	at, isAncestor := h.ForkOf(timeline)
	return timeline == h.Timeline || (isAncestor && position <= at)
}

// SegmentAt returns the WAL file that holds the byte at a position.
func (h History) SegmentAt(position LSN) Segment { return Segment(uint64(position) / h.SegmentSize) }

// SegmentBefore returns the WAL file in which a record ends, given the position after it.
func (h History) SegmentBefore(end LSN) Segment { return h.SegmentAt(max(end, 1) - 1) }

// Start returns the position of a WAL file's first byte.
func (h History) Start(n Segment) LSN { return LSN(uint64(n) * h.SegmentSize) }

func (h History) perDirectory() Segment { return Segment((1 << 32) / h.SegmentSize) }

// Name returns the name of a WAL file in this history. The file in which a timeline begins belongs to that timeline,
// because the ancestor's file can hold changes that a failover has discarded.
func (h History) Name(n Segment) string {
	owner := h.Timeline
	for i := len(h.Forks) - 1; i >= 0 && n < h.SegmentAt(h.Forks[i].At); i-- {
		owner = h.Forks[i].Timeline
	}
	return fmt.Sprintf("%08X%08X%08X", uint32(owner), uint64(n/h.perDirectory()), uint64(n%h.perDirectory()))
}

var segmentName = regexp.MustCompile(`^[0-9A-F]{24}$`)

// IsSegmentName reports whether a name is that of a WAL file.
func IsSegmentName(name string) bool { return segmentName.MatchString(name) }

// TimelineOf returns the timeline in the name of a WAL file, or 0 for another name.
func TimelineOf(name string) Timeline { return Timeline(namePart(name, 0)) }

// Number returns the number of a WAL file on any timeline, or 0 for another name.
func (h History) Number(name string) Segment {
	return Segment(namePart(name, 1))*h.perDirectory() + Segment(namePart(name, 2))
}

func namePart(name string, index int) uint64 {
	if !IsSegmentName(name) {
		return 0
	}
	part, _ := strconv.ParseUint(name[8*index:8*index+8], 16, 32) // the name has only hexadecimal digits
	return part
}

// directoryNameLength is the length of the prefix by which pgBackRest groups WAL files.
const directoryNameLength = 16

// DirectoryOf returns the name of the directory in which pgBackRest stores a WAL file.
func DirectoryOf(name string) string { return name[:directoryNameLength] }

// Directory is the part of a history that is in one of pgBackRest's directories.
type Directory struct {
	Name        string
	First, Last Segment
}

// Directories returns the directories of the WAL files from first to last, the oldest first.
func (h History) Directories(first, last Segment) (all []Directory) {
	for n := first; n <= last; {
		end := min(last, (n/h.perDirectory()+1)*h.perDirectory()-1)
		for _, fork := range h.Forks {
			if at := h.SegmentAt(fork.At); n < at && at <= end {
				end = at - 1
			}
		}

		name := DirectoryOf(h.Name(n))
		if previous := len(all) - 1; previous >= 0 && all[previous].Name == name {
			all[previous].Last = end
		} else {
			all = append(all, Directory{Name: name, First: n, Last: end})
		}
		n = end + 1
	}
	return all
}
