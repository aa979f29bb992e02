package resolve

import (
	"path"

	"supd/raftstore/state"
	"supd/supervisor/spec"
)

// KeptRestore returns the stored restore block if it takes the place of the definition's, and otherwise nil. A pending
// restore always stays. A finished one stays if the archive needs the same access, because its removal would restart the members.
func (im Images) KeptRestore() (kept *spec.RestoreSpec, warnings []string) {
	stored := im.old
	if stored == nil {
		stored = im.deletedDuringRestore()
	}
	if stored == nil || stored.Spec.Restore == nil {
		return nil, nil
	}

	kept = new(*stored.Spec.Restore)
	name, written, archive := stored.Meta.Name, im.set.Spec.Restore, im.set.Spec.Archive
	switch {
	case written != nil && stored.RestoredInPlace && *written != *kept:
		return kept, []string{"the restore block is ignored, because supctl restore has replaced the data of " + name + ". Remove the block"}
	case written != nil:
		return nil, nil
	case stored.RestorePending():
		abandon := spec.WithNamespace("supctl restore "+name+" --abandon", stored.Meta.Namespace)
		return kept, []string{"the restore of " + name + " has not finished, and continues with this definition. To abandon it, run: " + abandon}
	case archive != nil && archive.To == kept.From && archive.Secret == kept.Secret:
		return kept, nil
	}
	return nil, nil
}

// deletedDuringRestore returns the set's predecessor if its restore was pending, unless the name now belongs to other software.
func (im Images) deletedDuringRestore() *state.Set {
	previous := im.view.Set(im.set.Metadata.Namespace, im.set.Metadata.Name) // it is still being deleted
	if d := im.deleted(); previous == nil && d != nil {
		previous = d.Set
	}
	if !previous.RestorePending() || len(im.set.Spec.Processes) == 0 {
		return nil
	}

	was, is := previous.Spec.Processes[0].Image, im.set.Spec.Processes[0].Image
	if im.set.Spec.Archive == nil && path.Base(spec.Repository(was)) != path.Base(spec.Repository(is)) {
		return nil
	}
	return previous
}

// hasNewRestore reports whether the definition adds a restore block, or makes it select other data.
func (im Images) hasNewRestore() bool {
	restore := im.set.Spec.Restore
	before, _ := im.earlier()
	return restore != nil && (before == nil || !restore.SelectsSameData(before.Restore))
}

// restoreProblems warns of a time that the database cannot be restored to exactly.
func (im Images) restoreProblems() []spec.Problem {
	if !im.hasNewRestore() {
		return nil
	}

	restore, program := im.set.Spec.Restore, im.Program(im.set.Spec.Processes[0].Image)
	if restore.Time == "" || program == nil || program.Archive == nil || program.Archive.Continuous {
		return nil
	}
	return []spec.Problem{{Path: "spec.restore.time", Warning: true, Message: "the archive of this database has only base backups, " +
		"so the set gets the latest one that ended before " + restore.Time + ". It will lack the changes after that backup"}}
}

// IgnoredRestore reports a new or changed restore block in a set whose members would keep the data that they have.
func (im Images) IgnoredRestore() (problem spec.Problem, found bool) {
	before, template := im.earlier()
	wasRestoring := before != nil && before.Restore != nil
	hasServed := (im.old != nil && im.old.Formed) || (im.old == nil && im.deleted() != nil && im.deleted().Set.Formed)
	problem.Path = "spec.restore"

	switch {
	case template == nil || !im.hasNewRestore():
		return problem, false
	case wasRestoring && !hasServed:
		problem.Warning = true
		problem.Message = "the changed restore block takes effect only if the earlier restore has not finished"
	case im.old != nil:
		problem.Message = "a restore fills only a new set, and this set already exists. Apply the definition under another name"
	case before == nil:
		problem.Warning = true
		problem.Message = "the set has retained volumes, and keeps their data instead of restoring. To restore, choose another name for the set"
	default:
		problem.Message = "a restore fills only empty volumes, and this set has retained volumes. Choose another name for the set, " +
			"or release its volumes first. To list them, run: " + spec.WithNamespace("supctl get volumes", im.set.Metadata.Namespace)
	}
	return problem, true
}
