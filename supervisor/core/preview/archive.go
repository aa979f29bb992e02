package preview

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"supd/raftstore/state"
	"supd/supervisor/core/explain"
	"supd/supervisor/spec"
	"supd/supervisor/sys/human"
)

// ArchiveWarnings describes the changes of a definition that end archiving or delete backups. old may be nil.
func ArchiveWarnings(old *state.Set, next *spec.StatefulSetSpec) []string {
	if old == nil || old.Spec.Archive == nil {
		return nil
	}

	was, is := old.Spec.Archive, next.Archive
	left := "The backups in " + old.ArchivePath() + " stay and can still be restored, but supd no longer checks or deletes them"
	switch {
	case is == nil:
		return []string{"the set will no longer be archived. " + left}
	case is.To != was.To:
		return []string{"the archive starts over in " + (&state.Set{Meta: old.Meta, Spec: *next}).ArchivePath() + ", with a new lineage and a new base backup. " + left}
	case is.Retention() < was.Retention():
		return []string{fmt.Sprintf("the archive's keep shrinks from %s to %s, so the next base backup permanently deletes the backups "+
			"that only older times need", human.Duration(was.Retention()), human.Duration(is.Retention()))}
	}
	return nil
}

// archiveNotes describes a new archive, or the changes to an existing one. old may be nil.
func archiveNotes(old, next *state.Set) (notes []string) {
	is := next.Spec.Archive
	if is == nil {
		return nil
	}
	if old == nil || old.Spec.Archive == nil {
		return []string{fmt.Sprintf("the set will be archived to %s, and backups are kept for %s. "+
			"Nothing can be restored until the first base backup has finished", next.ArchivePath(), human.Duration(is.Retention()))}
	}

	was := old.Spec.Archive
	if fields := liveArchiveChanges(was, is); len(fields) > 0 {
		notes = append(notes, "these changes to the archive take effect without a restart: "+strings.Join(fields, ", "))
	}
	return notes
}

// encryptionNotes says whether the archive of a set is encrypted.
func encryptionNotes(v *state.View, s *state.Set) []string {
	if s.Spec.Archive == nil {
		return nil
	}
	return []string{"the archive's backups are " + spec.EncryptionWords(explain.ArchiveEncryption(v, s), s.Spec.Archive.Secret)}
}

// liveArchiveChanges names the changed fields of an archive that need no restart.
func liveArchiveChanges(was, is *spec.ArchiveSpec) (fields []string) {
	for _, field := range []struct {
		name    string
		was, is any
	}{
		{"every", was.Every, is.Every},
		{"at", was.At, is.At},
		{"keep", was.Keep, is.Keep},
		{"testEvery", was.TestEvery, is.TestEvery},
		{"limits", was.Limits, is.Limits},
	} {
		if !reflect.DeepEqual(field.was, field.is) {
			fields = append(fields, field.name)
		}
	}
	return fields
}

// withoutArchiveBackups returns t with only the backups that its definition names. archiveNotes describes the others.
func withoutArchiveBackups(t spec.Template) spec.Template {
	if t.Archive == nil {
		return t
	}

	main := t.Processes[0]
	main.Backups = nil
	for _, b := range t.Backups() {
		if !spec.IsArchiveBackup(b.Name) {
			main.Backups = append(main.Backups, b)
		}
	}
	t.Processes = append([]spec.Process{main}, t.Processes[1:]...)
	return t
}

// restoreNotes describes the restore of a set whose volumes are all new.
func restoreNotes(before *state.View, s *state.Set) []string {
	r := s.Spec.Restore
	if r == nil {
		return nil
	}
	for vol := range before.SetVolumes(s.Meta.Namespace, s.Meta.Name) {
		if vol.Made && !vol.GivenUp() {
			return nil
		}
	}

	source := r.Set
	if r.Lineage != "" {
		source += " (lineage " + r.Lineage + ")"
	}
	target := "the end of the archive"
	if r.Time != "" {
		target = r.Target().Format(time.RFC3339Nano)
	}
	return []string{fmt.Sprintf("the set will be restored from the archive of %s in %s, up to %s. The plan does not read the repository. "+
		"If the restore fails, the set does not start", source, r.From, target)}
}
