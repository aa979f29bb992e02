package catalog

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// Lineage is one history of a set's data.
type Lineage struct {
	// ID sorts by age, and ends with a digest that identifies the set.
	ID     string
	Record Record
	// Unreadable is the reason why the lineage's record or files are unknown, or nil.
	Unreadable error
}

var lineageID = regexp.MustCompile(`^[0-9]{8}-[0-9]{6}-[0-9a-f]{6}$`)

// IsLineageID reports whether a name in a repository is that of a lineage.
func IsLineageID(name string) bool { return lineageID.MatchString(name) }

// ChooseLineage returns the lineage that a restore uses. id may be empty, and a zero target stands for the end of the
// archive. all is sorted by ID.
func ChooseLineage(all []Lineage, id string, target time.Time) (Lineage, error) {
	unreadable := slices.IndexFunc(all, func(l Lineage) bool { return l.Unreadable != nil && (id == "" || id == l.ID) })
	withBackups := xslices.Filter(all, func(l Lineage) bool { return l.Unreadable == nil && !l.Record.Until.IsZero() })
	switch {
	case unreadable >= 0 && len(withBackups) == 0:
		return Lineage{}, all[unreadable].Unreadable
	case unreadable >= 0: // it may be the one that has the time
		return Lineage{}, fmt.Errorf("%w. To restore another lineage, pass --lineage ID to supctl restore, "+
			"or add lineage = ID to the restore block. The repository also has %s",
			all[unreadable].Unreadable, describe(withBackups))
	}

	all = withBackups
	if len(all) == 0 {
		return Lineage{}, errors.New("the repository has no backup of that set. Check the fields from and set of the restore block")
	}
	if id != "" {
		named := xslices.Filter(all, func(l Lineage) bool { return l.ID == id })
		if len(named) == 0 {
			return Lineage{}, fmt.Errorf("the repository has no backup in lineage %s. It has %s", id, describe(all))
		}
		all = named
	}

	matching := endings(all)
	if !target.IsZero() {
		matching = xslices.Filter(all, func(l Lineage) bool { return l.Covers(target) })
	}
	switch len(matching) {
	case 0:
		return Lineage{}, fmt.Errorf("the archive does not cover %s. Choose another time, or remove the time to restore everything. It has lineage %s",
			target.UTC().Format(spec.RestoreTimeLayout), describe(all))
	case 1:
		return matching[0], nil
	default:
		return Lineage{}, fmt.Errorf("several histories match, so pass --lineage ID to supctl restore, "+
			"or add lineage = ID to the restore block. They are %s", describe(matching))
	}
}

// ChooseSnapshotLineage is ChooseLineage for an archive of snapshots, in which a time selects the latest earlier backup. A time after
// a lineage's last check, such as the moment before its server lost all keys, therefore selects that lineage.
//
// That does not hold if another lineage had begun by then. Its backups from before that time may have expired or been lost, and the
// restore would silently return much older data.
func ChooseSnapshotLineage(all []Lineage, id string, target time.Time) (Lineage, error) {
	considered := xslices.Filter(all, func(l Lineage) bool { return !l.Record.Until.IsZero() && (id == "" || id == l.ID) })
	mayHaveHadTarget := func(l Lineage) bool {
		return l.Covers(target) || (l.Record.From.After(target) && l.wasBegunBefore(target))
	}
	ended := xslices.Filter(considered, func(l Lineage) bool { return l.Record.Checked.Before(target) })

	if len(ended) > 0 && !slices.ContainsFunc(considered, mayHaveHadTarget) {
		target = slices.MaxFunc(ended, compareChecks).Record.Checked
	}
	return ChooseLineage(all, id, target)
}

func compareChecks(a, b Lineage) int { return a.Record.Checked.Compare(b.Record.Checked) }

// wasBegunBefore reports whether a backup of the lineage can have ended by t. The ID has the second in which the lineage was begun, and
// the end of a backup is rounded up to the next one.
func (l Lineage) wasBegunBefore(t time.Time) bool {
	second := t.UTC().Format("20060102-150405")
	return l.ID[:len(second)] < second
}

// Covers reports whether a time is within the lineage's record.
func (l Lineage) Covers(t time.Time) bool {
	inRecord := !t.Before(l.Record.From) && !t.After(l.Record.Checked)
	return inRecord || (IsPostgres(l.Record) && hasTime(l.Record, t))
}

// endings returns the lineage with the latest check, and those that it cannot be assumed to continue: a lineage that was
// written at the same time, or that has another database. The latest may be an empty replacement.
func endings(all []Lineage) []Lineage {
	latest := slices.MaxFunc(all, compareChecks)
	return xslices.Filter(all, func(l Lineage) bool {
		return l.ID == latest.ID || l.Record.Checked.After(latest.Record.From) || !latest.descendsFrom(l)
	})
}

// descendsFrom reports whether l has the database of an earlier lineage. Only an upgrade changes a database's ID.
func (l Lineage) descendsFrom(earlier Lineage) bool {
	sameDatabase := l.Record.Database != "" && l.Record.Database == earlier.Record.Database
	upgraded := IsSameSet(l.ID, earlier.ID) && l.Record.Version != earlier.Record.Version
	return sameDatabase || upgraded
}

// IsSameSet reports whether one set has written the lineages with these IDs.
func IsSameSet(a, b string) bool {
	return a[strings.LastIndex(a, "-")+1:] == b[strings.LastIndex(b, "-")+1:]
}

// describe lists the last few lineages for a message.
func describe(all []Lineage) string {
	const shown = 4
	omitted := max(0, len(all)-shown)
	parts := xslices.Map(all[omitted:], func(l Lineage) string {
		return fmt.Sprintf("%s from %s to %s", l.ID, Readable(l.Record.From), Readable(l.Record.Checked))
	})
	if omitted > 0 {
		parts = append(parts, fmt.Sprintf("and %d more that supctl archive list shows", omitted))
	}
	return strings.Join(parts, ", ")
}

// Readable formats a time for a message, without fractions of a second.
func Readable(t time.Time) string { return t.UTC().Format(time.RFC3339) }
