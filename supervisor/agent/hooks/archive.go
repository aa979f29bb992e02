package hooks

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/agent/failure"
	"supd/supervisor/agent/render"
	"supd/supervisor/keeper"
	"supd/supervisor/programs/dbmanager/wire"
	"supd/supervisor/spec"
)

// The commands of an archive report to supd in lines with these prefixes. The rest of their output stays in the log.
const (
	reportPrefix   = "supd-archive: "
	contentsPrefix = "supd-contents: "
	endedPrefix    = "supd-ended: "
	progressPrefix = "supd-progress: "
	restoredPrefix = "supd-restored: "
	problemPrefix  = wire.ProblemPrefix
)

// archiveBackup executes a run of one of the archive's backups.
func (hr *Runner) archiveBackup(ctx context.Context, b state.Backup, c commandRun) (state.ArchiveReport, error) {
	set := hr.Part.Set
	testFails := slices.ContainsFunc(set.Backups, func(r state.BackupRecord) bool { return r.Name == spec.ArchiveTest && r.Failures > 0 })
	c.run.Exec.Env = keeper.MergeEnv(c.run.Exec.Env, []string{
		render.LineageVariable + "=" + set.Archive.Lineage,
		"SUP_ARCHIVE_KEEP=" + strconv.Itoa(int(set.Spec.Archive.Retention()/time.Second)),
		"SUP_ARCHIVE_EXPIRED=" + strings.Join(set.ExpiredLineages(b.Running.StartedAt), " "),
		"SUP_ARCHIVE_SUSPECT=" + strconv.FormatBool(testFails || b.Running.Full), // the scripts of 0.4.0 know no other way to a full backup
		"SUP_ARCHIVE_FULL=" + strconv.FormatBool(b.Running.Full),
		"SUP_ARCHIVE_REQUESTED=" + strconv.FormatBool(b.Running.Requested),
		"SUP_ARCHIVE_DAMAGED=" + set.Archive.Damaged,
		"SUP_ARCHIVE_ENDED=" + strings.Join(set.Archive.LineagesToExamine(*b.Running), " "),
	})
	var output []byte
	c.output, c.explains = &output, true
	err := hr.try(ctx, c)

	report, invalid := parseArchiveReport(lastReport(output, reportPrefix))
	report.Damaged = hr.redactedLine(report.Damaged)
	if invalid == nil {
		report.Ended, invalid = parseEnded(lastReport(output, endedPrefix), set.Archive, hr.redactedLine)
	}
	if invalid != nil || b.Name != spec.ArchiveCheck {
		return report, cmp.Or(err, invalid)
	}
	if err == nil && report.Window.From.IsZero() {
		return report, errors.New("the command did not print the times that can be restored")
	}
	if examined := err == nil || report.Needs == state.NeedsBase; !examined {
		return report, err
	}

	contents, invalid := parseContents(lastReport(output, contentsPrefix), hr.redactedLine)
	return withContents(report, contents, set.Archive.Contents), cmp.Or(err, invalid)
}

// restoreStep runs one attempt of the init step that restores an archive. It returns where the restore has stopped, or
// nil if the command has not said so.
func (hr *Runner) restoreStep(ctx context.Context, c commandRun, part int) (*string, error) {
	var output []byte
	c.output, c.explains = &output, true

	log := followLog(keeper.LogPath(hr.Renderer.LogDir(), c.log))
	stop := log.follow(ctx, func(appended []byte) {
		wholeLines := appended[:bytes.LastIndexByte(appended, '\n')+1] // a partial line may have a part of a secret
		if text := lastReport(wholeLines, progressPrefix); text != "" {
			hr.Progress(part, c.log, "%s", hr.redactedLine(text))
		}
	})
	err := hr.try(ctx, c)
	stop()

	result := hr.redactedLine(lastReport(output, restoredPrefix))
	if err != nil || result == "" {
		return nil, err
	}
	return &result, nil
}

// lastReport returns the rest of the last line that has the prefix, or "".
func lastReport(output []byte, prefix string) (report string) {
	for line := range strings.Lines(string(output)) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			report = strings.TrimSpace(rest)
		}
	}
	return report
}

// redactedLine prepares a command's text for the log. It redacts before it shortens the text.
func (hr *Runner) redactedLine(text string) string {
	return failure.OneLine(hr.Renderer.Redactor.Apply(text))
}

// parseArchiveReport reads words of the form KEY=VALUE. It ignores unknown keys, which a later version may define.
func parseArchiveReport(line string) (report state.ArchiveReport, err error) {
	for word := range strings.FieldsSeq(line) {
		key, value, _ := strings.Cut(word, "=")
		valid := true
		switch key {
		case "from":
			report.Window.From, valid = parseReportedTime(value)
		case "until":
			report.Window.Until, valid = parseReportedTime(value)
		case "continuous":
			report.Window.Continuous = value == "true"
		case "gaps":
			report.Gaps, err = strconv.Atoi(value)
			valid = err == nil && report.Gaps >= 0
		case "damaged":
			report.Damaged = value
			valid = objectName.MatchString(value)
		case "needs":
			report.Needs = state.ArchiveNeed(value)
			valid = report.Needs == state.NeedsBase || report.Needs == state.NeedsLineage
		}
		if !valid {
			return state.ArchiveReport{}, fmt.Errorf("the command printed an invalid value for %s", key)
		}
	}

	if window := report.Window; window.From.IsZero() != window.Until.IsZero() || window.Until.Before(window.From) {
		return state.ArchiveReport{}, errors.New("the command must print both from and until, and until must not be earlier")
	}
	return report, nil
}

func parseReportedTime(text string) (time.Time, bool) {
	t, err := time.Parse(time.RFC3339, text)
	t = t.UTC()
	return t, err == nil && isStorable(t)
}

// isStorable reports whether the log can hold a time in UTC. JSON cannot encode every time.
func isStorable(t time.Time) bool { return t.Year() >= 1970 && t.Year() <= 9999 }
