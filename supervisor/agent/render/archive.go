package render

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"supd/raftstore/state"
	"supd/supervisor/core/template"
	"supd/supervisor/keeper"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// LineageVariable holds the ID of the lineage that the set archives into. The lineage can change while a server runs, so
// backups and replication commands get the current value.
const LineageVariable = "SUP_ARCHIVE_LINEAGE"

// ArchiveVars returns the variables that the main process of a set with an archive gets from the View.
func (rd Renderer) ArchiveVars() []template.Var {
	set := rd.Part.Set
	if set.Archive == nil || !rd.Part.Template.Archive.SameLocation(set.Spec.Archive) {
		return nil
	}
	return []template.Var{{Name: LineageVariable, Value: set.Archive.Lineage}}
}

// RestoreTestDir returns the directory for the restore tests of a member with a volume in a storage class, or "". The
// node's data directory may be much smaller than the database.
func (rd Renderer) RestoreTestDir(dirs map[string]volumes.Dir) string {
	if rd.Part.Template.Archive == nil {
		return ""
	}
	created := xslices.Filter(rd.Part.Volumes, func(vol *state.Volume) bool { return dirs[vol.Template].VolumeDir != "" })
	if vol := state.RestoreTestVolume(created); vol != nil {
		return dirs[vol.Template].RestoreTest()
	}
	return ""
}

// restoreTestMounts shows RestoreTestDir to a built-in database, unless its definition mounts other storage for the test.
func (rd Renderer) restoreTestMounts(e spec.Exec, mounts []keeper.Mount, dirs map[string]volumes.Dir) []keeper.Mount {
	dir := rd.RestoreTestDir(dirs)
	isTaken := slices.ContainsFunc(mounts, func(m keeper.Mount) bool { return m.Target == spec.ArchiveTestDir })
	if dir == "" || isTaken || !builtin.UsesDBManager(e) || IsMissing(dir) {
		return nil
	}
	return []keeper.Mount{{Source: dir, Target: spec.ArchiveTestDir}}
}

// WithReadOnlyData returns x with the member's volumes and host paths read-only, except for the directory of the restore
// test. A restored log can contain the absolute paths of the live data, such as those of PostgreSQL's tablespaces.
func (r *Rendering) WithReadOnlyData(x keeper.Exec) keeper.Exec {
	x.Mounts = slices.Clone(x.Mounts)
	for _, dir := range r.dataDirs { // programs also reach the volumes by their paths on the host
		if !slices.ContainsFunc(x.Mounts, func(m keeper.Mount) bool { return spec.Covers(m.Target, dir) }) {
			x.Mounts = append(x.Mounts, keeper.Mount{Source: dir, Target: dir})
		}
	}

	for i, m := range x.Mounts {
		inVolume := slices.ContainsFunc(r.dataDirs, func(dir string) bool { return spec.Covers(dir, m.Source) })
		isForTest := m.Target == spec.ArchiveTestDir || m.Target == builtin.PermittedPath(spec.ArchiveTestDir)
		if (inVolume || m.HostType != "") && !isForTest {
			x.Mounts[i].ReadOnly = true
		}
	}
	return x
}

// HasNoFiles reports whether the member's volumes hold nothing but directories, which supd itself creates for mounts. A directory that
// supd may not read can have files.
func (r *Rendering) HasNoFiles() (bool, error) {
	errHasFile := errors.New("the directory has a file")
	for _, dir := range r.dataDirs {
		err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
			if err == nil && !entry.IsDir() {
				return errHasFile
			}
			return err
		})
		if errors.Is(err, errHasFile) || errors.Is(err, fs.ErrPermission) {
			return false, nil
		} else if err != nil {
			return false, fmt.Errorf("cannot search the member's volume for data: %w", err)
		}
	}
	return true, nil
}

// withoutRepository returns x without the directory of the set's archive. Probes and replication commands must keep working
// while a network file system hangs.
func withoutRepository(x keeper.Exec) keeper.Exec {
	isRepository := func(m keeper.Mount) bool { return m.Target == spec.ArchiveDir }
	if slices.ContainsFunc(x.Mounts, isRepository) {
		x.Mounts = slices.DeleteFunc(slices.Clone(x.Mounts), isRepository)
	}
	return x
}
