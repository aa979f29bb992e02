package render

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/volumes"
)

// A member whose volume was replaced sees the new directory at the path of the first one. The abandoned directory cannot
// serve as the mount point, because a mount follows its directory into the trash. So a read-only cover replaces the
// whole namespace directory of the pool in the member's mount namespace:
//
//	POOL/NAMESPACE/
//	    data-web-0.FIRST/   the current directory is mounted here
//	    data-web-0.LATER    a link to data-web-0.FIRST for each other path, so getcwd always returns the same one
//	    data-db-0.UID8      a link into .host for each other volume, unless the member is isolated
//	    .host/              the directory that is covered

// VolumePaths lists the paths that lead to each of a member's volumes, by template. The member sees a volume at its
// first path. The map is empty if the host's paths are the only ones.
type VolumePaths map[string][]string

// hostEntry is the entry of a cover that shows the covered directory.
const hostEntry = ".host"

// pathCover describes the cover of one namespace directory.
type pathCover struct {
	source string
	points []string          // mount points, relative to the cover
	links  map[string]string // targets by name
	// showsHost means that the entries of the covered directory stay visible.
	showsHost bool
}

// pathInMember returns the path at which the member sees a volume.
func (rd Renderer) pathInMember(template string, dir volumes.Dir) string {
	if paths := rd.Paths[template]; len(paths) > 0 {
		return paths[0]
	}
	return dir.Data
}

// planPaths returns the covers by their targets, and the mounts that make all of rd.Paths lead to the directories.
func (rd Renderer) planPaths(dirs map[string]volumes.Dir) (map[string]*pathCover, []keeper.Mount, error) {
	covers := map[string]*pathCover{}
	var mounts []keeper.Mount
	readOnlyHost := hasReadOnlyPaths(rd.Part.Template)

	for _, template := range slices.Sorted(maps.Keys(rd.Paths)) {
		dir, first := dirs[template], ""
		for _, path := range rd.Paths[template] {
			target, onDataDisk, err := rd.coverTarget(filepath.Join(path, "../.."))
			if err != nil {
				return nil, nil, err
			}
			name := filepath.Base(filepath.Dir(path))

			cover := covers[target]
			if cover == nil {
				cover = &pathCover{source: rd.coverSource(target), links: map[string]string{}}
				covers[target] = cover
				mounts = append(mounts, keeper.Mount{Source: cover.source, Target: target, ReadOnly: true, OnDataDisk: onDataDisk})
			}
			if path == dir.Data && !rd.isolated() && !cover.showsHost {
				cover.showsHost = true
				cover.points = append(cover.points, hostEntry)
				mounts = append(mounts, keeper.Mount{Source: target, Target: filepath.Join(target, hostEntry), ReadOnly: readOnlyHost})
			}

			if first == "" {
				first = filepath.Join(target, name)
				cover.points = append(cover.points, name, filepath.Join(name, filepath.Base(path)))
			} else if filepath.Join(target, name) != first {
				cover.links[name] = first
			}
		}

		// An unrestricted program may replace its data directory, which it could not do with a mount point.
		mount := keeper.Mount{Source: dir.VolumeDir, Target: first}
		if rd.isolated() || readOnlyHost {
			mount = keeper.Mount{Source: dir.Data, Target: filepath.Join(first, filepath.Base(dir.Data))}
		}
		mounts = append(mounts, mount)
	}
	return covers, mounts, nil
}

// coverTarget resolves the links in a namespace directory, because the keeper mounts in path order. onDataDisk means that
// the directory is in a storage class, whose disk may be dead or gone since the member left it.
func (rd Renderer) coverTarget(dir string) (target string, onDataDisk bool, _ error) {
	hasClassForm := filepath.Base(filepath.Join(dir, "../..")) == volumes.ClassSubdir && !spec.Covers(rd.DataDir, dir)
	existing, missing, err := existingPart(dir)
	if err != nil && hasClassForm {
		return dir, true, nil
	}

	// Another node's data directory can have that form too. Without classes, only a bare mount point shows the difference.
	return filepath.Join(existing, missing), hasClassForm && (len(rd.ClassDirs) > 0 || isEmptyDir(existing)), err
}

// coverSource names a cover after its contents, so that no entry ever has to be removed under a running process.
func (rd Renderer) coverSource(target string) string {
	sum := sha256.Sum256(fmt.Appendln(nil, target, rd.Paths, rd.isolated()))
	return filepath.Join(rd.Dir(), fmt.Sprintf("paths-%x", sum[:8]))
}

func hasReadOnlyPaths(t *spec.Template) bool {
	return slices.ContainsFunc(t.Init, func(s spec.InitStep) bool { return len(s.ReadOnly) > 0 }) ||
		slices.ContainsFunc(t.Processes, func(p spec.Process) bool { return len(p.ReadOnly) > 0 })
}

// make creates the missing entries of the cover for target.
func (c *pathCover) make(target string) error {
	for _, point := range append([]string{"."}, c.points...) {
		if err := MakeDir(filepath.Join(c.source, point), 0o711); err != nil {
			return err
		}
	}

	links := map[string]string{}
	if c.showsHost {
		entries, err := os.ReadDir(target)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if !strings.HasPrefix(entry.Name(), ".") {
				links[entry.Name()] = filepath.Join(hostEntry, entry.Name())
			}
		}
	}
	maps.Copy(links, c.links)

	for name, to := range links {
		if err := os.Symlink(to, filepath.Join(c.source, name)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}
