package catalog_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
)

// hour returns a time on the day of these tests.
func hour(n float64) time.Time {
	return time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(n * float64(time.Hour)))
}

func TestRestoreSelectsLineages(t *testing.T) {
	t.Parallel()
	old := catalog.Lineage{
		ID:     "20260101-000000-000001",
		Record: catalog.Record{From: hour(1), Until: hour(3), Checked: hour(3), Database: "7001", Version: "15"},
	}
	const sameSet, otherSet = "20260102-000000-000001", "20260102-000000-000002"
	const several, none = "several histories match", "does not cover"

	for _, c := range []struct {
		name              string
		id                string
		from              float64
		database, version string
		target            time.Time
		want              string
	}{
		{name: "time in the old lineage", id: sameSet, from: 4, target: hour(2), want: old.ID},
		{name: "time in the new lineage", id: sameSet, from: 4, target: hour(4), want: sameSet},
		{name: "time between the lineages", id: sameSet, from: 5, target: hour(4), want: none},
		{name: "time in both lineages", id: otherSet, from: 2, target: hour(2), want: several},
		{name: "end of a set that was upgraded", id: sameSet, from: 4, database: "7002", version: "17", want: sameSet},
		{name: "end of a set that has lost its data", id: sameSet, from: 4, database: "7002", version: "15", want: several},
		{name: "end of a database that was restored", id: otherSet, from: 4, database: "7001", want: otherSet},
		{name: "end of a set that was recreated empty", id: otherSet, from: 4, database: "7002", want: several},
		{name: "end of a set whose copy has archived too", id: otherSet, from: 2, database: "7001", want: several},
	} {
		newer := catalog.Lineage{
			ID:     c.id,
			Record: catalog.Record{From: hour(c.from), Until: hour(6), Checked: hour(6), Database: c.database, Version: c.version},
		}
		chosen, err := catalog.ChooseLineage([]catalog.Lineage{old, newer}, "", c.target)
		got := chosen.ID
		if err != nil {
			got = err.Error()
		}
		if got != c.want && (err == nil || catalog.IsLineageID(c.want) || !strings.Contains(got, c.want)) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestATimeAfterALineageOfSnapshotsSelectsThatLineage(t *testing.T) {
	t.Parallel()
	old := catalog.Lineage{ID: "20260301-010000-000001", Record: catalog.Record{From: hour(1), Until: hour(2), Checked: hour(3)}}
	newer := catalog.Lineage{ID: "20260301-050000-000001", Record: catalog.Record{From: hour(7), Until: hour(8), Checked: hour(9)}}

	for name, c := range map[string]struct {
		id     string
		target time.Time
		want   string
	}{
		"a time before the next lineage began":             {"", hour(4), old.ID},
		"a time in the second in which it began":           {"", hour(5).Add(time.Millisecond), old.ID},
		"a time after the last check of all":               {"", hour(10), newer.ID},
		"a time for which the next lineage has no backup":  {"", hour(6), ""},
		"the same time in the lineage that the user names": {old.ID, hour(6), old.ID},
		"a time before the first backup":                   {"", hour(0), ""},
	} {
		if got, err := catalog.ChooseSnapshotLineage([]catalog.Lineage{old, newer}, c.id, c.target); got.ID != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s: got lineage %q and error %v, want %q", name, got.ID, err, c.want)
		}
	}
}

func TestAnUnreadableLineageDoesNotBlockANamedOne(t *testing.T) {
	t.Parallel()
	damaged := catalog.Lineage{ID: "20260101-000000-000001", Unreadable: errors.New("its record is damaged")}
	intact := catalog.Lineage{ID: "20260102-000000-000001", Record: catalog.Record{From: hour(1), Until: hour(3), Checked: hour(3)}}
	all := []catalog.Lineage{damaged, intact}

	if got, err := catalog.ChooseLineage(all, intact.ID, hour(2)); err != nil || got.ID != intact.ID {
		t.Errorf("got lineage %q and error %v, want %s", got.ID, err, intact.ID)
	}
	for _, id := range []string{"", damaged.ID} {
		if _, err := catalog.ChooseLineage(all, id, hour(2)); !errors.Is(err, damaged.Unreadable) || !strings.Contains(err.Error(), intact.ID) {
			t.Errorf("lineage = %q: got error %v, want the damage and the name of the intact lineage", id, err)
		}
	}
}

func TestRecordKeepsUnknownKeys(t *testing.T) {
	t.Parallel()
	const text = "checked=2026-03-01T03:00:00.000001Z database=7001 from=2026-03-01T01:00:00.000000Z later=a+b " +
		"until=2026-03-01T03:00:00.000000Z version=15\n"
	record, err := catalog.ParseRecord(text)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := record.Format(); got != text || err != nil {
		t.Errorf("got %q and the error %v, want %q", got, err, text)
	}

	for _, damaged := range []string{"database", "until=2026-03-01T03", "database=\x00"} {
		if _, err := catalog.ParseRecord(damaged); err == nil {
			t.Errorf("the record %q was accepted, want an error", damaged)
		}
	}
}

func TestALineageWithOnlyDamagedBackupsIsNotSkipped(t *testing.T) {
	t.Parallel()
	files := []catalog.SnapshotFile{{Name: "20260301T050000Z-20260301T045900Z-7.info", Bytes: 9}}
	old := catalog.Lineage{ID: "20260101-000000-000001", Record: catalog.Record{From: hour(1), Until: hour(3), Checked: hour(3)}}
	newer := catalog.Lineage{ID: "20260102-000000-000001", Record: catalog.ReadSnapshots(files, catalog.Record{}, hour(6)).ExtendedRecord()}
	if got, err := catalog.ChooseLineage([]catalog.Lineage{old, newer}, "", time.Time{}); err == nil || !strings.Contains(err.Error(), newer.ID) {
		t.Errorf("got lineage %q and error %v, want an error that names %s", got.ID, err, newer.ID)
	}
}
