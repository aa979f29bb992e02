package hooks

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
)

// objectName matches the name of a backup or a log file.
var objectName = regexp.MustCompile(`^[\w./:+-]{1,200}$`)

var (
	backupTypes  = []spec.ArchivedBackupType{spec.FullBackup, spec.DifferentialBackup}
	backupStates = []spec.ArchivedBackupState{spec.BackupIntact, spec.BackupUnchecked, spec.BackupDamaged, spec.BackupAbandoned}
)

// parseContents reads the backups and windows that a check has printed, keeps the newest, and passes their texts through
// clean. An empty line means no contents. Its errors do not quote the line.
func parseContents(line string, clean func(string) string) (contents spec.ArchiveContents, _ error) {
	if line != "" && json.Unmarshal([]byte(line), &contents) != nil {
		return spec.ArchiveContents{}, errors.New("the command printed contents that are not valid JSON of the expected form")
	}
	contents.Windows = contents.Windows[max(0, len(contents.Windows)-spec.MaxArchiveWindows):]
	contents.Backups = contents.Backups[max(0, len(contents.Backups)-spec.MaxArchivedBackups):]
	contents.Warning = clean(contents.Warning)

	for i := range contents.Windows {
		w := &contents.Windows[i]
		w.From, w.Until = w.From.UTC(), w.Until.UTC()
		if !isStorable(w.From) || !isStorable(w.Until) || w.Until.Before(w.From) {
			return spec.ArchiveContents{}, errors.New("the command printed contents with an invalid window")
		}
	}

	for i := range contents.Backups {
		b := &contents.Backups[i]
		b.Time = b.Time.UTC()
		isKnownKind := slices.Contains(backupTypes, b.Type) && slices.Contains(backupStates, b.State)
		if !isKnownKind || !objectName.MatchString(b.ID) || !isStorable(b.Time) || b.Size < 0 {
			return spec.ArchiveContents{}, errors.New("the command printed contents with an invalid backup")
		}
		b.ID, b.Problem = clean(b.ID), clean(b.Problem)
	}
	return contents, nil
}

// parseEnded reads the contents that a command has printed for ended lineages, by ID. It ignores the lineages of other sets.
func parseEnded(line string, archive *state.Archive, clean func(string) string) (*[]state.LineageFindings, error) {
	if line == "" {
		return nil, nil
	}
	var printed map[string]json.RawMessage
	if json.Unmarshal([]byte(line), &printed) != nil {
		return nil, errors.New("the command printed ended lineages that are not valid JSON of the expected form")
	}

	all := []state.LineageFindings{}
	ids := xslices.Map(archive.Earlier, func(l spec.EarlierLineage) string { return l.ID })
	for _, id := range append(ids, archive.Lineage) {
		if printed[id] == nil {
			continue
		}
		contents, err := parseContents(string(printed[id]), clean)
		if err != nil {
			return nil, err
		}
		all = append(all, state.LineageFindings{ID: id, Windows: contents.Windows, Problem: contents.Warning})
	}
	return &all, nil
}

// withContents adds to the report of a check those parts of its contents that the cluster does not have yet.
func withContents(report state.ArchiveReport, found, stored spec.ArchiveContents) state.ArchiveReport {
	report.Warning, found.Warning = found.Warning, ""
	if from := report.Window.From; !from.IsZero() { // the latest window grows with every check
		found.Windows = slices.DeleteFunc(slices.Clone(found.Windows), func(w spec.RecoveryWindow) bool { return !w.Until.Before(from) })
	}
	if !found.Equal(stored) {
		report.Contents = &found
	}
	return report
}
