package catalog

import (
	"slices"
	"sort"
	"time"
)

const (
	// snapshotClockSkew is the difference between the clocks of two healthy nodes that an archive tolerates.
	snapshotClockSkew = time.Minute
	// snapshotCheckInterval is the longest time between two checks that counts as observed.
	snapshotCheckInterval = 15 * time.Minute
	// maxSnapshotPauses bounds the size of the record.
	maxSnapshotPauses = 50
)

func snapshotInFuture(s *Snapshot, now time.Time) bool {
	return s.End.After(now.Add(snapshotClockSkew))
}

// markMisdatedSnapshots trusts the largest group of past backups whose times agree with their order. Of two equally large
// groups, it trusts the one with the later backups, because clocks get corrected.
func markMisdatedSnapshots(all []*Snapshot, now time.Time) {
	var tails []*Snapshot // tails[n] ends the best group of n+1 backups so far
	previous := map[*Snapshot]*Snapshot{}
	for _, s := range all {
		s.Misdated = true
		if snapshotInFuture(s, now) {
			continue
		}

		n := sort.Search(len(tails), func(i int) bool { return tails[i].End.After(s.End) })
		if n > 0 {
			previous[s] = tails[n-1]
		}
		tails = slices.Replace(tails, n, min(n+1, len(tails)), s)
	}

	if len(tails) == 0 {
		return
	}
	for s := tails[len(tails)-1]; s != nil; s = previous[s] {
		s.Misdated = false
	}
}

// snapshotPause is a period without checks. The set may have been stopped, or its clock may have jumped ahead. The archive
// cannot tell which, so a pause does not count toward the age of a backup.
type snapshotPause struct{ from, until time.Time }

// pauses returns the pauses that affect a backup, including the one since the last check. The oldest comes first.
func (c *Snapshots) pauses() (pauses []snapshotPause) {
	if len(c.All) == 0 {
		return nil
	}
	earliest := slices.MinFunc(c.All, func(a, b *Snapshot) int { return a.End.Compare(b.End) }).End

	for _, fields := range snapshotList(c.record, snapshotPausesKey, 2) {
		pause := snapshotPause{parseSnapshotStamp(fields[0]), parseSnapshotStamp(fields[1])}
		if pause.until.After(c.now) { // the clock has gone back
			pause.until = c.now
		}
		if pause.until.After(pause.from) && pause.until.After(earliest) {
			pauses = append(pauses, pause)
		}
	}

	checked := c.record.Checked
	if checked.IsZero() {
		checked = earliest
	}
	if c.now.Sub(checked) > snapshotCheckInterval {
		pauses = append(pauses, snapshotPause{checked, c.now})
	}

	if len(pauses) > maxSnapshotPauses { // moving a pause to a later time makes no backup older
		pauses[1].from = pauses[1].from.Add(-pauses[0].until.Sub(pauses[0].from))
		pauses = pauses[1:]
	}
	return pauses
}

// observedAgo returns the latest time since which the checks have observed that much time pass.
func (c *Snapshots) observedAgo(age time.Duration) time.Time {
	at := c.now
	for _, pause := range slices.Backward(c.pauses()) {
		observed := at.Sub(pause.until)
		if observed >= age {
			break
		}
		age, at = age-observed, pause.from
	}
	return at.Add(-age)
}
