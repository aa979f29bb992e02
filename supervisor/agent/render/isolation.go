package render

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"supd/supervisor/keeper"
	"supd/supervisor/spec"
	"supd/supervisor/sys/mountinfo"
	"supd/supervisor/sys/xslices"
	"supd/volumes"
)

// secretsDir holds the secrets of all namespaces.
const secretsDir = "/etc/supd/secrets"

// isolated reports whether the member is kept from seeing other members.
func (rd Renderer) isolated() bool {
	return rd.Privileged && (rd.Part.Template.Isolated || rd.Part.Member.Isolated || rd.Part.Template.PullsImages())
}

// privateIPC reports whether the member gets its own shared memory and message queues, as a pod does. On the host,
// logind removes those of a user who logs out. A member that mounts the host's by a hostPath keeps using them.
func (rd Renderer) privateIPC() bool {
	execs := rd.Part.Template.Execs()
	return rd.Privileged && slices.ContainsFunc(execs, spec.Exec.IsContainer) &&
		!slices.ContainsFunc(execs, func(e spec.Exec) bool { return slices.ContainsFunc(e.Mounts, mountsHostIPC) })
}

func mountsHostIPC(m spec.Mount) bool {
	path := filepath.Clean(m.HostPath) + "/"
	return path == "/dev/" || strings.HasPrefix(path, keeper.SharedMemory+"/") || strings.HasPrefix(path, keeper.MessageQueues+"/")
}

// A cover is mounted over a directory to hide it. It is in the member's run directory, and holds only mount points.
const (
	dataCover  = "cover-data"
	otherCover = "cover"
)

// isolationMounts returns the mounts that hide the node's data and secrets from an isolated member, and show its own
// directories at their usual paths. Targets contain no symbolic links, because the keeper mounts in path order.
func (rd Renderer) isolationMounts(dirs map[string]volumes.Dir) ([]keeper.Mount, error) {
	if !rd.isolated() {
		return nil, nil
	}

	data, err := filepath.EvalSymlinks(rd.DataDir)
	if err != nil {
		return nil, err
	}
	classes, err := rd.classDirsToHide()
	if err != nil {
		return nil, err
	}
	hidden, err := rd.withNodeDirs(classes)
	if err != nil {
		return nil, err
	}

	var out []keeper.Mount
	for _, dir := range hidden {
		cover, isClass := otherCover, slices.Contains(classes, dir)
		if strings.HasPrefix(data+"/", dir+"/") || isClass {
			cover = dataCover
		}
		out = append(out, keeper.Mount{Source: filepath.Join(rd.Dir(), cover), Target: dir, OnDataDisk: isClass})
	}

	// The member's own directories are mounted again on top of the covers.
	for _, dir := range rd.ownDirs(dirs) {
		if rel, err := filepath.Rel(rd.DataDir, dir); err == nil && filepath.IsLocal(rel) {
			out = append(out, keeper.Mount{Source: dir, Target: filepath.Join(data, rel)})
			continue
		}
		existing, missing, err := existingPart(dir) // a volume in a storage class
		if err != nil {
			return nil, err
		}
		out = append(out, keeper.Mount{Source: dir, Target: filepath.Join(existing, missing)})
	}
	return append(out, rd.artifactMounts(data)...), nil
}

// HiddenDirs returns the directories to cover so that an isolated program sees neither the node's data and secrets nor
// the paths in more.
func (h Host) HiddenDirs(more ...string) ([]string, error) {
	classes, err := h.classDirsToHide()
	if err != nil {
		return nil, err
	}
	return h.withNodeDirs(append(classes, more...))
}

// withNodeDirs is HiddenDirs without the storage classes.
func (h Host) withNodeDirs(more []string) ([]string, error) {
	// Parts of the data directory may be links to other disks.
	paths := append([]string{
		h.DataDir, filepath.Join(h.DataDir, "volumes"), filepath.Join(h.DataDir, "logs"), RunDir(h.DataDir),
		ArtifactsDir(h.DataDir), ImagesDir(h.DataDir), secretsDir,
	}, more...)
	for _, pattern := range h.Hidden {
		found, err := filepath.Glob(pattern)
		if err != nil {
			return nil, err
		}
		paths = append(paths, found...)
	}
	return outermostDirs(paths)
}

// classDirsToHide returns supd's directory in each storage class, without links. If a disk is missing, its bare mount point
// takes that place, so the disk stays hidden when it arrives. A failed disk shows nothing, and must not prevent a start.
func (h Host) classDirsToHide() ([]string, error) {
	if len(h.ClassDirs) == 0 {
		return nil, nil
	}
	mounts, err := mountinfo.Own()
	if err != nil {
		return nil, err
	}

	var dirs []string
	for _, class := range h.ClassDirs {
		existing, missing, err := existingPart(filepath.Join(class, volumes.ClassSubdir))
		if err == nil && (missing == "" || isEmptyDir(existing)) {
			dirs = append(dirs, pathsTo(existing, mounts)...)
		}
	}

	// Linux passes an unmount on to a member's namespace if a cover is on the root of that file system, but not if it is
	// further down. The member may need a disk's other files, so only a disk without any is covered as a whole.
	return xslices.Map(dirs, func(dir string) string {
		if disk := mountinfo.PointOf(mounts, dir); disk != "/" && holdsOnly(disk, dirs) {
			return disk
		}
		return dir
	}), nil
}

// pathsTo returns dir and the other paths that lead to it, such as the source of a bind mount.
func pathsTo(dir string, mounts []mountinfo.Mount) []string {
	isSame := func(alias string) bool {
		want, dirErr := os.Stat(dir)
		got, aliasErr := os.Stat(alias)
		return dirErr == nil && aliasErr == nil && os.SameFile(want, got)
	}
	return append(xslices.Filter(mountinfo.Aliases(mounts, dir), isSame), dir)
}

// holdsOnly reports whether path is one of dirs, or has nothing in it but some of them.
func holdsOnly(path string, dirs []string) bool {
	if slices.Contains(dirs, path) {
		return true
	}
	if !slices.ContainsFunc(dirs, func(dir string) bool { return spec.Covers(path, dir) }) {
		return false
	}

	isOther := func(e fs.DirEntry) bool {
		return e.Name() != "lost+found" && !holdsOnly(filepath.Join(path, e.Name()), dirs)
	}
	entries, err := os.ReadDir(path)
	return err == nil && !slices.ContainsFunc(entries, isOther)
}

func isEmptyDir(path string) bool {
	entries, err := os.ReadDir(path)
	return err == nil && len(entries) == 0
}

// outermostDirs resolves the links in paths, and returns the existing directories that are not below another of them.
func outermostDirs(paths []string) ([]string, error) {
	var dirs []string
	for _, path := range paths {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) || (err == nil && !info.IsDir()) {
			continue
		}
		dir, err := filepath.EvalSymlinks(path)
		if err != nil {
			return nil, err
		}
		dirs = append(dirs, dir)
	}

	// A directory sorts before those below it.
	slices.Sort(dirs)
	var out []string
	for _, dir := range dirs {
		if !slices.ContainsFunc(out, func(o string) bool { return strings.HasPrefix(dir+"/", o+"/") }) {
			out = append(out, dir)
		}
	}
	return out, nil
}

// MakeCovers creates the source directories of the member's covers.
func (rd Renderer) MakeCovers(r *Rendering) error {
	for target, cover := range r.covers {
		if err := cover.make(target); err != nil {
			return WriteFailure(cover.source, err)
		}
	}
	if !rd.isolated() {
		return nil
	}
	return cmp.Or(MakeDir(filepath.Join(rd.Dir(), dataCover), 0o755), MakeDir(filepath.Join(rd.Dir(), otherCover), 0o755))
}
