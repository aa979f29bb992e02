package catalog_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
	"supd/supervisor/spec"
	"supd/supervisor/test/waittest"
)

const snapshotKeep = 6 * time.Hour

// takenSnapshot is the truth about one backup.
type takenSnapshot struct {
	at, end          time.Time
	info, data       string
	damaged, expired bool
}

// snapshotHistory is a lineage with a clock that can be wrong, and its own account of what has happened.
type snapshotHistory struct {
	t      *testing.T
	seed   uint64
	now    time.Time
	offset time.Duration
	files  map[string]int64
	record catalog.Record
	taken  []*takenSnapshot
	// stepped is true once the clock has been wrong.
	stepped bool
}

func (h *snapshotHistory) fail(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("seed %d at %s: %s", h.seed, h.now, fmt.Sprintf(format, args...))
}

func (h *snapshotHistory) read() *catalog.Snapshots {
	var files []catalog.SnapshotFile
	for _, name := range slices.Sorted(maps.Keys(h.files)) {
		files = append(files, catalog.SnapshotFile{Name: name, Bytes: h.files[name]})
	}
	return catalog.ReadSnapshots(files, h.record, h.now.Add(h.offset))
}

func (h *snapshotHistory) truthOf(end time.Time) *takenSnapshot {
	for _, taken := range slices.Backward(h.taken) {
		if taken.end.Equal(end) {
			return taken
		}
	}
	h.fail("got a backup of %s, which was never taken", end)
	return nil
}

func (h *snapshotHistory) base() {
	c := h.read()
	for _, name := range c.Abandoned() {
		owner := h.taken[slices.IndexFunc(h.taken, func(s *takenSnapshot) bool { return !s.expired && s.data == name })]
		if !owner.damaged {
			h.fail("%s counts as abandoned, but its backup is intact", name)
		}
		owner.expired = true
		delete(h.files, name)
	}

	begin, data := c.Next("rdb")
	end, info := c.Publish(begin, catalog.SnapshotFile{Name: data, Bytes: 1000}, h.now.Add(h.offset))
	h.now = end.Add(-h.offset)
	h.files[data], h.files[info] = 1000, 100
	h.taken = append(h.taken, &takenSnapshot{at: h.now, end: end, info: info, data: data})

	for _, name := range h.read().Expired(snapshotKeep) {
		delete(h.files, name)
		i := slices.IndexFunc(h.taken, func(s *takenSnapshot) bool { return !s.expired && (s.info == name || s.data == name) })
		replaces := func(s *takenSnapshot) bool { return !s.damaged && h.now.Sub(s.at) >= snapshotKeep-time.Minute }
		if !slices.ContainsFunc(h.taken[i+1:], replaces) {
			h.fail("%s has expired, but no later backup is older than keep", name)
		}
		h.taken[i].expired = h.files[h.taken[i].info]+h.files[h.taken[i].data] == 0
	}
}

func (h *snapshotHistory) check() catalog.SnapshotCheck {
	c := h.read()
	for _, s := range c.All {
		if s.Complete() {
			c.NoteRead(s, true)
		}
	}
	check := c.Check(snapshotKeep)
	text, err := check.Record.Format()
	if err == nil {
		h.record, err = catalog.ParseRecord(text)
	}
	if err != nil {
		h.fail("cannot store the record: %v", err)
	}

	for _, backup := range check.Contents.Backups {
		end, _ := time.Parse("20060102T150405Z", backup.ID)
		if truth := h.truthOf(end); (backup.State == spec.BackupDamaged) != (truth.damaged || truth.expired) {
			h.fail("got %+v, but the truth is %+v", backup, truth)
		}
	}
	for _, window := range check.Contents.Windows {
		for _, target := range []time.Time{window.From, window.From.Add(window.Until.Sub(window.From) / 3), window.Until} {
			if truth := h.truthOf(c.Candidates(target)[0].End); truth.damaged || truth.expired || truth.end.After(target) {
				h.fail("the window has %s, but a restore selects %+v", target, truth)
			}
		}
	}
	if got, want := c.Candidates(time.Time{})[0].End, h.taken[len(h.taken)-1].end; !got.Equal(want) {
		h.fail("a restore without a time selects the backup of %s, want the last one, of %s", got, want)
	}
	return check
}

// damage deletes or truncates a file, and reports whether that has harmed an intact backup of the retention period.
func (h *snapshotHistory) damage(random *rand.Rand) bool {
	victim := h.taken[max(0, len(h.taken)-1-random.IntN(8))]
	if victim.damaged || victim.expired {
		return false
	}
	victim.damaged = true

	name := []string{victim.info, victim.data}[random.IntN(2)]
	h.files[name] = random.Int64N(h.files[name])
	if random.IntN(2) == 0 {
		delete(h.files, name)
	}
	return h.now.Sub(victim.at) < snapshotKeep && !h.stepped
}

func (h *snapshotHistory) step(random *rand.Rand) {
	h.now = h.now.Add(time.Duration(5+random.IntN(9)) * time.Minute)
	harmed := false
	switch n := random.IntN(100); {
	case n < 20:
		h.base()
	case n < 23:
		harmed = h.damage(random)
	case n < 25 && h.seed%2 == 0:
		h.offset, h.stepped = time.Duration(random.IntN(2000)-500)*time.Hour, true
		h.base()
	case n < 35:
		h.offset = 0
	}

	check := h.check()
	if harmed && check.Repair == "" {
		h.fail("a backup is damaged, but the check asks for no new one")
	}
	if check.Repair == "" || random.IntN(2) == 0 && !harmed {
		return
	}
	if again := h.check(); again.Repair == "" {
		h.fail("the check has passed without a new backup, after: %s", check.Repair)
	}
	h.base()
	if after := h.check(); !h.stepped && (after.Repair != "" || !after.Window.Until.Equal(h.taken[len(h.taken)-1].end)) {
		h.fail("after a new backup, got the window %+v and the problem %q, want that backup and no problem", after.Window, after.Repair)
	}
}

func TestSnapshotsOfRandomHistories(t *testing.T) {
	t.Parallel()
	for seed := range uint64(waittest.Seeds(16)) {
		random := rand.New(rand.NewPCG(seed, 0))
		h := &snapshotHistory{t: t, seed: seed, now: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), files: map[string]int64{}}
		h.base()
		h.check()
		for range 150 {
			h.step(random)
		}
		if !h.stepped && !h.taken[0].expired {
			h.fail("the first backup has not expired")
		}
	}
}

func TestSnapshotRecordKeepsTheKeysOfEarlierReleases(t *testing.T) {
	t.Parallel()
	record, err := catalog.ParseRecord("backups=20260301T000001Z+20260302T000001Z checked=2026-03-03T00:00:00.000000Z\n")
	if err != nil {
		t.Fatal(err)
	}
	files := []catalog.SnapshotFile{
		{Name: "20260301T000000Z.rdb", Bytes: 7},
		{Name: "20260301T000001Z-20260301T000000Z-7.info", Bytes: 100},
		{Name: "20260303T000000Z.rdb", Bytes: 7},
		{Name: "20260303T000001Z-20260303T000000Z-7.info", Bytes: 100},
	}

	check := catalog.ReadSnapshots(files, record, record.Checked.Add(time.Minute)).Check(100 * time.Hour)
	text, err := check.Record.Format()
	if err != nil || check.Gaps != 2 || len(check.Contents.Windows) != 2 {
		t.Errorf("got %+v and error %v, want two windows and two backups outside the last one", check, err)
	}
	for _, want := range []string{
		"backups=20260301T000001Z+20260302T000001Z+20260303T000001Z", "from=2026-03-01T00:00:01.000000Z", "until=2026-03-03T00:00:01.000000Z",
	} {
		if !slices.Contains(strings.Fields(text), want) {
			t.Errorf("got the record %q, want the word %s", text, want)
		}
	}
}

func TestAListedBackupCanBeChosenBeforeItsFirstCheck(t *testing.T) {
	t.Parallel()
	files := []catalog.SnapshotFile{
		{Name: "20260303T000000Z.rdb", Bytes: 7},
		{Name: "20260303T000001Z-20260303T000000Z-7.info", Bytes: 100},
	}
	end := time.Date(2026, 3, 3, 0, 0, 1, 0, time.UTC)
	earlier := end.Add(-time.Minute)

	for _, record := range []catalog.Record{{}, {From: earlier, Until: earlier, Checked: earlier}} {
		extended := catalog.ReadSnapshots(files, record, end.Add(time.Hour)).ExtendedRecord()
		if _, err := catalog.ChooseLineage([]catalog.Lineage{{ID: "20260301-000000-abcdef", Record: extended}}, "", end); err != nil {
			t.Errorf("with the record %+v: %v", record, err)
		}
	}
}
