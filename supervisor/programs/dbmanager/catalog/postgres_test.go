package catalog_test

import (
	"strings"
	"testing"
	"time"

	"supd/supervisor/programs/dbmanager/catalog"
)

// forkedHistory has segments of 16 MiB. Timeline 1 ended in segment FE of log 0, and timeline 2 in segment 1 of log 1. The
// database is on timeline 4, and does not descend from timeline 3.
func forkedHistory(t *testing.T) catalog.History {
	t.Helper()
	history, err := catalog.ParseHistory(4, 16<<20, "1\t0/FE000100\treason\n\n2\t1/1000200\treason\n")
	if err != nil {
		t.Fatal(err)
	}
	return history
}

func TestWALFilesBelongToTheTimelineThatBeginsInThem(t *testing.T) {
	t.Parallel()
	history := forkedHistory(t)
	var got []string
	for _, d := range history.Directories(0xFC, 0x102) {
		got = append(got, history.Name(d.First)+"-"+history.Name(d.Last)[16:])
	}

	const want = "0000000100000000000000FC-000000FD 0000000200000000000000FE-000000FF 000000020000000100000000-00000000 000000040000000100000001-00000002"
	if strings.Join(got, " ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPostgresDetectsAnotherHistory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, timeline string
		confirmed      catalog.LSN
		want           bool
	}{
		{"earlier position on the same timeline", "4", 0x102000000, true},
		{"later position on the same timeline", "4", 0x102000101, false},
		{"ancestor up to its fork", "2", 0x101000200, true},
		{"ancestor beyond its fork", "2", 0x101000201, false},
		{"abandoned timeline", "3", 0, false},
		{"later timeline", "5", 0, false},
	} {
		record := catalog.PostgresRecord{Segment: "0000000" + c.timeline + "0000000100000001", Confirmed: c.confirmed}
		if got := record.IsContinuedBy(forkedHistory(t), 0x102000100); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

const day = 24 * time.Hour

// backupsOnDays returns a catalog with a full backup on each of the days.
func backupsOnDays(days ...int) *catalog.Postgres {
	history := catalog.History{Timeline: 1, SegmentSize: 16 << 20}
	var backups []catalog.Backup
	for i, n := range days {
		first := catalog.Segment(i + 1)
		backups = append(backups, catalog.Backup{
			Label: history.Name(first), Timeline: 1, FirstWAL: history.Name(first), Stop: history.Start(first) + 100, Time: hour(float64(24 * n)),
		})
	}
	return catalog.NewPostgres(catalog.PostgresRecord{}, history, backups)
}

func TestPostgresTakesAFullBackupEachWeek(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		days []int
		now  time.Time
		keep time.Duration
		want bool
	}{
		{"first backup", nil, hour(0), 14 * day, true},
		{"six days after a full backup", []int{0}, hour(6 * 24), 14 * day, false},
		{"seven days after the start of a full backup", []int{0}, hour(7*24 - 0.5), 14 * day, true},
		{"retention of less than a week", []int{0}, hour(6 * 24), 3 * day, true},
	} {
		if got := backupsOnDays(c.days...).IsFullDue(c.now, c.keep); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestAClockThatJumpsAheadExpiresNothing(t *testing.T) {
	t.Parallel()
	p := backupsOnDays(0, 7, 14, 21)
	for i, at := range []time.Time{hour(21 * 24), hour(22*24 + 1)} {
		p.Observe(catalog.Check{Time: at, Position: catalog.LSN(10+i) << 24, Segment: "00000001000000000000000" + string(rune('A'+i))})
	}

	// The last pause counts only after a day, so the retention period begins on day 7.
	if got := p.FullsToKeep(hour(60*24), 14*day); got != 3 {
		t.Errorf("got %d full backups to keep, want 3", got)
	}
}

func TestManifestNamesTheFirstLostFile(t *testing.T) {
	t.Parallel()
	const text = `[backup:option]
option-compress-type="zst"

[backup:target]
pg_tblspc/16384={"path":"/srv/a \"b\"","tablespace-id":"16384","type":"link"}

[target:file]
pg_data/PG_VERSION={"bni":1,"bno":88,"reference":"F","repo-size":12,"size":3}
pg_data/a=b={"repo-size":188,"size":258}
pg_data/empty={"size":0}

[backrest]
backrest-checksum="8e9e"
`
	manifest, err := catalog.ParseManifest("D", strings.NewReader(text))
	if err != nil || manifest.Tablespaces["16384"] != `/srv/a "b"` {
		t.Fatalf("got the tablespaces %q and the error %v", manifest.Tablespaces, err)
	}
	for want, listed := range map[string]catalog.Objects{
		"":                                      {"F/bundle/1": 100, "D/pg_data/a=b.zst": 188},
		"the file F/bundle/1 is truncated":      {"F/bundle/1": 99, "D/pg_data/a=b.zst": 188},
		"the file D/pg_data/a=b.zst is missing": {"F/bundle/1": 100},
	} {
		if got := manifest.Problem(listed); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}

	if _, err := catalog.ParseManifest("D", strings.NewReader(text[:strings.Index(text, "pg_data/empty")])); err == nil {
		t.Error("a truncated manifest was accepted")
	}
}

func TestReplayEndsAtTheLastCommitUpToTheTime(t *testing.T) {
	t.Parallel()
	const month = 30 * 86400
	for _, c := range []struct {
		name string
		// seconds has the times of the commits, relative to the target. want is an index, or -1 for a failure.
		seconds []float64
		want    int
	}{
		{"steady clock", []float64{-50, -1, 0, 1, 60}, 2},
		{"commit that was in progress", []float64{-1, 0.001, -0.001, 60}, 0},
		{"clock ahead before the time", []float64{-50, month, month, -4, 3, 60}, 3},
		{"clock behind after the time", []float64{-4, 3, -month, 60}, 0},
		{"clock ahead at the time", []float64{-50, month, 60}, -1},
		{"clock behind at the time", []float64{-50, -month, 60}, -1},
		{"clock that passes the time twice", []float64{-50, 100, -4, 60}, -1},
	} {
		target := hour(0).Add(100 * time.Second)
		p := backupsOnDays(0)
		p.Observe(catalog.Check{Time: target.Add(59 * time.Second), Position: 2<<24 + catalog.LSN(len(c.seconds)-1), Segment: "000000010000000000000002"})
		plan, backups, err := p.PlanRestore(target)
		if err != nil {
			t.Fatal(err)
		}

		finder := catalog.NewStopFinder(plan, backups[0])
		for i, s := range c.seconds {
			finder.Add(catalog.Commit{End: 2<<24 + catalog.LSN(i+1), Time: target.Add(time.Duration(s * float64(time.Second)))})
		}
		stop, err := finder.Result()
		got := int(stop.End) - 2<<24 - 1
		if err != nil {
			got = -1
		}
		if got != c.want {
			t.Errorf("%s: got commit %d and the error %v, want commit %d", c.name, got, err, c.want)
		}
	}
}

func TestANewLabelFollowsThoseOfAnyZone(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.FixedZone("west", -5*3600))
	for label, want := range map[string]string{
		"20260301-120000F":                  "UTC-0",
		"20260301-222000F":                  "UTC-6",
		"20260228-010000F_20260301-173000D": "UTC-1",
	} {
		if got := catalog.LabelZone([]catalog.Backup{{Label: label}}, now); got != want {
			t.Errorf("after %s: got %s, want %s", label, got, want)
		}
	}
}
