package hooks

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

func TestParseArchiveReport(t *testing.T) {
	t.Parallel()
	const times = "from=2026-03-01T03:00:00+01:00 until=2026-03-02T14:05:00.250000Z"
	window := spec.RecoveryWindow{From: time.Date(2026, 3, 1, 2, 0, 0, 0, time.UTC), Until: time.Date(2026, 3, 2, 14, 5, 0, 25e7, time.UTC)}
	continuous := window
	continuous.Continuous = true

	for _, c := range []struct {
		line, failure string
		want          state.ArchiveReport
	}{
		{line: ""},
		{line: times + " colour=blue word", want: state.ArchiveReport{Window: window}},
		{line: times + " gaps=2 continuous=true", want: state.ArchiveReport{Window: continuous, Gaps: 2}},
		{line: "needs=base gaps=1", want: state.ArchiveReport{Needs: state.NeedsBase, Gaps: 1}},
		{line: "needs=lineage", want: state.ArchiveReport{Needs: state.NeedsLineage}},
		{line: "needs=base damaged=20260301-020000F", want: state.ArchiveReport{Needs: state.NeedsBase, Damaged: "20260301-020000F"}},
		{line: "damaged=$(hunter2)", failure: "invalid value for damaged"},
		{line: "needs=hunter2", failure: "invalid value for needs"},
		{line: "gaps=-1", failure: "invalid value for gaps"},
		{line: "gaps=hunter2", failure: "invalid value for gaps"},
		{line: "from=2026-03-01T02:00:00", failure: "invalid value for from"},
		{line: "from=0001-01-01T00:00:00Z", failure: "invalid value for from"},
		{line: "until=9999-12-31T23:00:00-05:00", failure: "invalid value for until"},
		{line: "from=2026-03-01T02:00:00Z", failure: "both from and until"},
		{line: "until=2026-03-01T02:00:00Z", failure: "both from and until"},
		{line: "from=2026-03-01T02:00:01Z until=2026-03-01T02:00:00Z", failure: "must not be earlier"},
	} {
		got, err := parseArchiveReport(c.line)
		if got != c.want || (err != nil) != (c.failure != "") {
			t.Errorf("%q: got %+v and %v, want %+v and the error %q", c.line, got, err, c.want, c.failure)
		}
		if err != nil && (!strings.Contains(err.Error(), c.failure) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%q: got the error %q, want %q without the command's output", c.line, err, c.failure)
		}
	}
}

func TestOnlyTheLastReportAtTheStartOfALineCounts(t *testing.T) {
	t.Parallel()
	output := "supd-archive: gaps=1\nsupd-archive: gaps=2\r\nthe table is named supd-archive: gaps=3\n"
	if got := lastReport([]byte(output), reportPrefix); got != "gaps=2" {
		t.Errorf("got %q, want gaps=2", got)
	}
}

const archivedBackup = `{"id":"20260301-020000F","time":"2026-03-01T03:00:00+01:00","type":"Full","size":7,"state":"Damaged","problem":"hunter2"}`

func hideSecret(text string) string { return strings.ReplaceAll(text, "hunter2", "***") }

func TestContentsAreBoundedAndRedacted(t *testing.T) {
	t.Parallel()
	backups := strings.Repeat(archivedBackup+",", spec.MaxArchivedBackups) + strings.Replace(archivedBackup, "0F", "1F", 1)
	got, err := parseContents(`{"warning":"hunter2","backups":[`+backups+`]}`, hideSecret)
	if err != nil || len(got.Backups) != spec.MaxArchivedBackups || strings.Contains(fmt.Sprint(got), "hunter2") {
		t.Fatalf("got %+v and %v, want %d redacted backups", got, err, spec.MaxArchivedBackups)
	}
	if last := got.Backups[len(got.Backups)-1]; last.ID != "20260301-020001F" || last.Time.Location() != time.UTC {
		t.Errorf("the last backup is %+v, want the newest one with its time in UTC", last)
	}
}

func TestInvalidContentsAreRefusedWithoutAQuote(t *testing.T) {
	t.Parallel()
	backup := func(old, changed string) string {
		return `{"backups":[` + strings.Replace(archivedBackup, old, changed, 1) + `]}`
	}
	for _, line := range []string{
		`hunter2`,
		`{"windows":[{"from":"hunter2"}]}`,
		`{"windows":[{"from":"2026-03-02T00:00:00Z","until":"2026-03-01T00:00:00Z"}]}`,
		backup("Full", "hunter2"),
		backup("Damaged", "hunter2"),
		backup("0F", " hunter2"),
		backup("2026-03-01T03", "0001-01-01T03"),
		backup(":7", ":-7"),
	} {
		if _, err := parseContents(line, hideSecret); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error that does not quote the line", line, err)
		}
	}
}

func TestACheckReportsOnlyChangedContents(t *testing.T) {
	t.Parallel()
	hours := func(from, until int64) spec.RecoveryWindow {
		return spec.RecoveryWindow{From: time.Unix(from*3600, 0).UTC(), Until: time.Unix(until*3600, 0).UTC()}
	}
	backups := []spec.ArchivedBackup{{ID: "first"}}
	stored := spec.ArchiveContents{Windows: []spec.RecoveryWindow{hours(1, 2)}, Backups: backups}
	found := spec.ArchiveContents{Windows: []spec.RecoveryWindow{hours(1, 2), hours(3, 4)}, Backups: backups, Warning: "the clock"}
	report := state.ArchiveReport{Window: hours(3, 4)}

	if got := withContents(report, found, stored); got.Contents != nil || got.Warning != found.Warning {
		t.Errorf("with only a longer window, got %+v, want the warning and no contents", got)
	}
	if got := withContents(report, found, spec.ArchiveContents{}); got.Contents == nil || !got.Contents.Equal(stored) {
		t.Errorf("for the first check, got the contents %+v, want %+v", got.Contents, stored)
	}
	if got := withContents(report, spec.ArchiveContents{}, stored); got.Contents == nil || len(got.Contents.Backups) > 0 {
		t.Errorf("for a check that prints no contents, got %+v, want empty ones", got.Contents)
	}
}
