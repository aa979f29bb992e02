package storage

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	continuity "github.com/containerd/continuity/fs"

	"supd/supervisor/agent/render"
	"supd/supervisor/programs/builtin"
	"supd/supervisor/spec"
	"supd/supervisor/sys/durable"
	"supd/volumes"
)

// An image's entry point often starts as root and switches to a user that the definition never names. So the new
// directories of a set with images are open to all users, as a pod's are, and their parents are closed on the host instead.

const (
	openMode = 0o777
	// closedMode is the mode of a closed volume directory. The sticky bit shows that supd, and not an admin, has closed it.
	closedMode = 0o700 | fs.ModeSticky
)

// opensDirs reports whether the member's new directories get openMode. A built-in Program runs as its final user from the
// start, and its database may refuse such a directory.
func (mb *Member) opensDirs() bool {
	t := mb.part.Template
	return t.PullsImages() && builtin.Of(t.Processes[0].Exec) == nil
}

// CloseVolume keeps the host's users out of a volume whose files come from an image.
func CloseVolume(dir volumes.Dir) error { return os.Chmod(dir.VolumeDir, closedMode) }

// fitVolume closes a volume of a set with images, and reopens one of a set that no longer has any.
func (mb *Member) fitVolume(dir volumes.Dir) error {
	info, err := os.Stat(dir.VolumeDir)
	if err != nil {
		return err
	}
	closed := info.Mode()&^fs.ModeDir == closedMode
	switch {
	case closed == mb.part.Template.PullsImages():
		return nil
	case !closed:
		return errors.Join(CloseVolume(dir), durable.SyncDir(dir.VolumeDir))
	}

	data, err := os.Stat(dir.Data)
	if err != nil {
		return err
	}
	if err := os.Chmod(dir.Data, data.Mode()&^0o027); err != nil {
		return err
	}
	return os.Chmod(dir.VolumeDir, 0o711)
}

// openDir gives openMode and the fsGroup to a new directory, part under base.
func (mb *Member) openDir(base, part string) error {
	dir, err := os.OpenInRoot(base, part)
	if err != nil {
		return err
	}

	mode := fs.FileMode(openMode)
	if gid, ok := mb.fsGroup(); ok {
		mode, err = mode|fs.ModeSetgid, dir.Chown(-1, gid)
	}
	return errors.Join(err, dir.Chmod(mode), dir.Sync(), dir.Close())
}

// seedImageData fills each missing directory of spec.ImageDataVolume with what the image has at its path, as Docker does.
func (mb *Member) seedImageData(dirs map[string]volumes.Dir) error {
	for _, p := range mb.part.Template.Processes {
		image := mb.renderer.ImageRoot(p.Exec)
		for _, dir := range seededDirs(p, dirs) {
			if !dir.needsSeed() {
				continue
			}
			_, err := dir.recordImage(image) // first, because only this start knows that the directory is new
			if err == nil {
				err = seed(image, dir.mount.MountPath, dir.base, dir.mount.SubPath)
			}
			if err != nil {
				return render.WriteFailure(dir.mount.MountPath, err)
			}
		}
	}
	return nil
}

// makeDeclaredDirs creates the missing VOLUME directories that are inside other mounts. A failure does not prevent the
// start, because the member may have put a link or a file on the way.
func (mb *Member) makeDeclaredDirs(e spec.Exec, dirs map[string]volumes.Dir, files []render.File) {
	for _, part := range mb.renderer.DeclaredSubPaths(e) {
		e.Mounts = []spec.Mount{part}
		if err := mb.makeSubPathsOf(e, dirs, files); err != nil {
			mb.opts.Logger.Debug("not creating a directory that the image declares", "member", mb.part.Key.String(), "path", part.MountPath, "err", err)
		}
	}
}

// parentMarker is a file in each directory of spec.ImageDataVolume that only leads to others. If a later image declares such
// a directory, it has yet to be filled.
const parentMarker = ".supd-parent"

func isOnlyParent(dir string) bool {
	info, err := os.Lstat(dir)
	return err == nil && info.IsDir() && !render.IsMissing(filepath.Join(dir, parentMarker))
}

// makeParents creates the missing directories on the way to part under base.
func makeParents(base, part string) error {
	parent := filepath.Dir(part)
	if parent == "." {
		return nil
	}
	if err := makeParents(base, parent); err != nil {
		return err
	}

	dir := filepath.Join(base, parent)
	isNew := render.IsMissing(dir)
	if err := render.MakeSubPath(base, parent, -1, -1); err != nil || !isNew {
		return err
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, parentMarker), nil, 0o600), durable.SyncDir(dir))
}

// seed copies a directory or file of an image to part under base. The copy gets its name only when it is complete.
func seed(image, path, base, part string) error {
	source, err := continuity.RootPath(image, path)
	if err != nil {
		return err
	}
	if err := makeParents(base, part); err != nil {
		return err
	}

	target := filepath.Join(base, part)
	partial := target + ".supd-partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}

	switch info, statErr := os.Stat(source); {
	case statErr == nil && info.IsDir():
		err = continuity.CopyDir(partial, source, continuity.WithXAttrExclude("security.capability", "security.selinux"))
	case statErr == nil && info.Mode().IsRegular():
		err = cmp.Or(continuity.CopyFile(partial, source), copyOwnerAndMode(partial, info))
	case render.IsMissing(target):
		return nil // the image only declares the directory, which is created empty
	default:
		err = cmp.Or(os.Mkdir(partial, openMode), os.Chmod(partial, openMode))
	}
	if err != nil {
		return err
	}

	if err := durable.SyncTree(context.Background(), partial); err != nil {
		return err
	}
	return cmp.Or(mergeSeed(partial, target), os.RemoveAll(partial), durable.SyncDir(filepath.Dir(target)))
}

// mergeSeed moves a copy to its target, and keeps the data that the target has.
func mergeSeed(from, to string) error {
	if _, err := os.Lstat(to); errors.Is(err, fs.ErrNotExist) {
		return os.Rename(from, to)
	}
	info, err := os.Lstat(from)
	if err != nil || !info.IsDir() || !isOnlyParent(to) {
		return err
	}

	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := mergeSeed(filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())); err != nil {
			return err
		}
	}
	if err := cmp.Or(copyOwnerAndMode(to, info), durable.SyncDir(to)); err != nil {
		return err
	}
	return cmp.Or(os.Remove(filepath.Join(to, parentMarker)), durable.SyncDir(to))
}

func copyOwnerAndMode(to string, from fs.FileInfo) error {
	st := from.Sys().(*syscall.Stat_t)
	return cmp.Or(os.Chown(to, int(st.Uid), int(st.Gid)), os.Chmod(to, from.Mode()))
}
