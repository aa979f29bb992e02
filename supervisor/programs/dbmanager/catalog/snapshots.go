package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/supervisor/sys/xslices"
)

// MariaDB's and Redis's archives consist of snapshots: complete backups without a log. Each is two files in its lineage:
//
//	BEGIN.EXTENSION        the data
//	END-BEGIN-BYTES.info   the description. It is written last, and makes the backup visible
//
// BYTES is the stored size of the data, so one listing shows which backups are complete. END is the time of the backup.
// BEGIN always increases, even if the clock does not, and so gives the order. Encrypted files have the suffix .bin.

// SnapshotSealed is the suffix of an encrypted file.
const SnapshotSealed = ".bin"

const snapshotStampLayout = "20060102T150405Z"

var (
	snapshotDataName = regexp.MustCompile(`^(\d{8}T\d{6}Z)\.`)
	snapshotInfoName = regexp.MustCompile(`^(\d{8}T\d{6}Z)-(\d{8}T\d{6}Z)-(\d+)\.info(?:\.bin)?$`)
	snapshotOwnName  = regexp.MustCompile(`^(\d{8}T\d{6}Z[-.]|partial-)`)
)

// The keys that these archives add to the record. Their values are lists, which are separated by plus signs.
const (
	snapshotEndsKey   = "backups"    // the END of each backup that a check has seen. It is the only key that 0.4.0 uses
	snapshotSeenKey   = "seen"       // END/BEGIN/SIZE/MARK for each of them, with the size of the description when it was read
	snapshotRepairKey = "repair"     // the BEGIN that a backup must exceed to make up for the latest damage
	snapshotPausesKey = "unobserved" // FROM/UNTIL for each snapshotPause
)

// snapshotDamage is the damage that a check has recorded for a backup.
type snapshotDamage string

const (
	snapshotLost       snapshotDamage = "lost"       // the listing shows the damage, so the mark ends when the files return
	snapshotUnreadable snapshotDamage = "unreadable" // the description is not valid at its present size
	snapshotCorrupt    snapshotDamage = "corrupt"    // a restore test has failed
)

// SnapshotFile is one entry in the listing of a lineage.
type SnapshotFile struct {
	Name  string
	Bytes int64
}

// Snapshot is a backup that a lineage has, or that its record says it should have.
type Snapshot struct {
	Begin, End time.Time
	// Info and Data are zero if the file is missing.
	Info, Data SnapshotFile
	// Misdated is true if End contradicts the present time or the order of the backups.
	Misdated bool

	dataBytes int64 // the size that Data should have
	readBytes int64 // the size of Info when it was last read, or 0
	mark      snapshotDamage
}

// ID returns the backup's name in its lineage.
func (s *Snapshot) ID() string { return snapshotStamp(s.End) }

// Sealed reports whether the backup is encrypted.
func (s *Snapshot) Sealed() bool { return strings.HasSuffix(s.Info.Name, SnapshotSealed) }

// Complete reports whether the listing shows both files in full.
func (s *Snapshot) Complete() bool { return s.hasInfo() && s.hasData() }

func (s *Snapshot) hasInfo() bool { return s.Info.Bytes > 0 && s.Info.Bytes >= s.readBytes }
func (s *Snapshot) hasData() bool { return s.Data.Name != "" && s.Data.Bytes == s.dataBytes }

// Unread reports whether no check has read the description in its present form.
func (s *Snapshot) Unread() bool { return s.Info.Bytes != s.readBytes }

// Corrupt reports whether a restore test has failed for the backup.
func (s *Snapshot) Corrupt() bool { return s.mark == snapshotCorrupt }

// Problem returns a clause that says why the backup cannot be restored, or "".
func (s *Snapshot) Problem() string {
	switch {
	case s.Info.Name == "" && s.Data.Name == "":
		return "its files are missing"
	case !s.hasInfo():
		return "its description is missing or truncated"
	case !s.hasData():
		return "its data is missing or truncated"
	case s.mark == snapshotUnreadable && !s.Unread():
		return "its description is truncated or corrupt"
	case s.Corrupt():
		return "the restore test could not restore it"
	default:
		return ""
	}
}

func (s *Snapshot) damaged() bool { return s.Problem() != "" }

// Snapshots is the state of one lineage at one moment.
type Snapshots struct {
	// All lists the backups in the order in which they were taken.
	All []*Snapshot

	files  []SnapshotFile
	record Record
	now    time.Time
	// repair is the Begin that a backup must exceed to make up for all damage.
	repair time.Time
}

// ReadSnapshots combines the listing of a lineage with its record.
func ReadSnapshots(files []SnapshotFile, record Record, now time.Time) *Snapshots {
	byEnd := recordedSnapshots(record)
	data := map[time.Time]SnapshotFile{}
	for _, file := range files {
		if match := snapshotDataName.FindStringSubmatch(file.Name); match != nil {
			data[parseSnapshotStamp(match[1])] = file
		}

		match := snapshotInfoName.FindStringSubmatch(file.Name)
		if match == nil {
			continue
		}
		end := parseSnapshotStamp(match[1])
		bytes, err := strconv.ParseInt(match[3], 10, 64)
		if err != nil || end.IsZero() {
			continue
		}
		s := cmp.Or(byEnd[end], &Snapshot{End: end})
		s.Begin, s.Info, s.dataBytes = parseSnapshotStamp(match[2]), file, bytes
		byEnd[end] = s
	}

	all := slices.SortedFunc(maps.Values(byEnd), func(a, b *Snapshot) int { return cmp.Or(a.Begin.Compare(b.Begin), a.End.Compare(b.End)) })
	for _, s := range all {
		s.Data = data[s.Begin]
		if !s.damaged() {
			s.mark = ""
		}
	}
	markMisdatedSnapshots(all, now)

	return &Snapshots{All: all, files: files, record: record, now: now, repair: parseSnapshotStamp(record.Own[snapshotRepairKey])}
}

// recordedSnapshots returns the backups that a check has seen, by End. A check of 0.4.0 updates only the list of ends.
func recordedSnapshots(record Record) map[time.Time]*Snapshot {
	byEnd := map[time.Time]*Snapshot{}
	for _, fields := range snapshotList(record, snapshotEndsKey, 1) {
		if end := parseSnapshotStamp(fields[0]); !end.IsZero() {
			byEnd[end] = &Snapshot{Begin: end.Add(-time.Second), End: end} // the next backup can begin at this end
		}
	}

	for _, fields := range snapshotList(record, snapshotSeenKey, 4) {
		s := byEnd[parseSnapshotStamp(fields[0])]
		bytes, err := strconv.ParseInt(fields[2], 10, 64)
		if s != nil && err == nil {
			s.Begin, s.readBytes, s.mark = parseSnapshotStamp(fields[1]), bytes, snapshotDamage(fields[3])
		}
	}
	return byEnd
}

// noteDamage marks a backup. Only a backup that is later than newest makes up for the damage.
func (c *Snapshots) noteDamage(s *Snapshot, mark snapshotDamage, newest *Snapshot) {
	s.mark = mark
	if newest.Begin.After(c.repair) {
		c.repair = newest.Begin
	}
}

// NoteRead records whether the description of a complete backup is valid.
func (c *Snapshots) NoteRead(s *Snapshot, valid bool) {
	known := s.damaged()
	s.readBytes = s.Info.Bytes
	if !valid && !known {
		c.noteDamage(s, snapshotUnreadable, c.All[len(c.All)-1])
	}
}

// NoteCorrupt records that a restore test has failed for a backup, which was the newest one at that time.
func (c *Snapshots) NoteCorrupt(id string) {
	if s, found := xslices.Find(c.All, func(s *Snapshot) bool { return s.ID() == id }); found {
		c.noteDamage(s, snapshotCorrupt, s)
	}
}

// Candidates returns the backup that a restore should use, followed by the earlier ones. They may be damaged.
// A zero target stands for the end of the archive.
func (c *Snapshots) Candidates(target time.Time) []*Snapshot {
	candidates := slices.Clone(c.All)
	slices.Reverse(candidates)
	if target.IsZero() {
		return candidates
	}

	first := slices.IndexFunc(candidates, func(s *Snapshot) bool { return !s.Misdated && !s.End.After(target) })
	if first < 0 {
		return nil
	}
	return candidates[first:]
}

// Abandoned returns the files that interrupted runs have left behind. A check may be replacing the record right now.
func (c *Snapshots) Abandoned() (names []string) {
	used := map[string]bool{}
	for _, s := range c.All {
		used[s.Info.Name], used[s.Data.Name] = true, true
	}

	for _, file := range c.files {
		if snapshotOwnName.MatchString(file.Name) && !used[file.Name] && !strings.Contains(file.Name, RecordFile) {
			names = append(names, file.Name)
		}
	}
	return names
}

// Expired returns the files that are not needed to restore any time of the retention period, in the order of their deletion.
func (c *Snapshots) Expired(keep time.Duration) (names []string) {
	for _, s := range c.All[:c.firstNeeded(c.observedAgo(keep))] {
		names = append(names, s.Info.Name, s.Data.Name)
	}
	return xslices.Filter(names, func(name string) bool { return name != "" })
}

// firstNeeded returns the index of the last intact backup that was certainly taken by the cutoff, or 0.
func (c *Snapshots) firstNeeded(cutoff time.Time) (needed int) {
	for i, s := range c.All {
		if s.End.After(cutoff) && !snapshotInFuture(s, c.now) {
			break
		}
		if !s.damaged() && !s.End.After(cutoff) {
			needed = i
		}
	}
	return needed
}

// Next returns the Begin of a new backup, and the name of its data.
func (c *Snapshots) Next(extension string) (begin time.Time, name string) {
	begin = c.now.Truncate(time.Second)
	if last := len(c.All) - 1; last >= 0 && !begin.After(c.All[last].Begin) {
		begin = c.All[last].Begin.Add(time.Second)
	}
	return begin, snapshotStamp(begin) + "." + extension
}

// Publish returns the End of a new backup whose data was complete at now, and the name of its description. End is a whole
// second, so that a user can type it. The caller must wait until then, which is at most a little over snapshotClockSkew.
func (c *Snapshots) Publish(begin time.Time, data SnapshotFile, now time.Time) (end time.Time, name string) {
	end = now.Truncate(time.Second).Add(time.Second)
	for _, s := range c.All {
		if !s.End.Before(end) && !snapshotInFuture(s, now) {
			end = s.End.Add(time.Second)
		}
	}
	for slices.ContainsFunc(c.All, func(s *Snapshot) bool { return s.End.Equal(end) }) {
		end = end.Add(time.Second)
	}

	name = fmt.Sprintf("%s-%s-%d.info", snapshotStamp(end), snapshotStamp(begin), data.Bytes)
	if strings.HasSuffix(data.Name, SnapshotSealed) {
		name += SnapshotSealed
	}
	return end, name
}

func snapshotStamp(t time.Time) string { return t.UTC().Format(snapshotStampLayout) }

// parseSnapshotStamp returns the zero time for text that is not a time.
func parseSnapshotStamp(text string) time.Time {
	t, err := time.Parse(snapshotStampLayout, text)
	if err != nil {
		return time.Time{}
	}
	return t
}

// snapshotList returns the items of a list in the record that have the right number of fields.
func snapshotList(record Record, key string, fields int) (items [][]string) {
	for item := range strings.SplitSeq(record.Own[key], "+") {
		if parts := strings.Split(item, "/"); len(parts) == fields {
			items = append(items, parts)
		}
	}
	return items
}
