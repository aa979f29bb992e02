package storage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	continuity "github.com/containerd/continuity/fs"

	"supd/supervisor/agent/render"
	"supd/supervisor/core/programs"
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
	return t.PullsImages() && programs.Of(t.Processes[0].Exec) == nil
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

// openDir gives openMode to a new directory, part under base.
func openDir(base, part string) error {
	dir, err := os.OpenInRoot(base, part)
	if err != nil {
		return err
	}
	return errors.Join(dir.Chmod(openMode), dir.Sync(), dir.Close())
}

// seedImageData fills each missing directory of spec.ImageDataVolume with what the image has at its path, as Docker does.
func (mb *Member) seedImageData(dirs map[string]volumes.Dir) error {
	for _, p := range mb.part.Template.Processes {
		for _, m := range p.Mounts {
			base := dirs[spec.ImageDataVolume].Data
			if !m.IsImageData(p.Name) || p.Runtime() != spec.PulledImage || base == "" || !render.IsMissing(filepath.Join(base, m.SubPath)) {
				continue
			}
			if err := seed(mb.renderer.ImageRoot(p.Exec), m.MountPath, base, m.SubPath); err != nil {
				return render.WriteFailure(m.MountPath, err)
			}
		}
	}
	return nil
}

// seed copies a directory of an image to part under base. The copy gets its name only when it is complete.
func seed(image, dir, base, part string) error {
	source, err := continuity.RootPath(image, dir)
	if err != nil {
		return err
	}
	if info, err := os.Stat(source); err != nil || !info.IsDir() {
		return nil //nolint:nilerr // the image only declares the directory, which is created empty
	}
	if err := render.MakeSubPath(base, filepath.Dir(part), -1, -1); err != nil {
		return err
	}

	target := filepath.Join(base, part)
	partial := target + ".supd-partial"
	if err := os.RemoveAll(partial); err != nil {
		return err
	}
	if err := continuity.CopyDir(partial, source, continuity.WithXAttrExclude("security.capability", "security.selinux")); err != nil {
		return err
	}
	if err := durable.SyncTree(context.Background(), partial); err != nil {
		return err
	}
	return errors.Join(os.Rename(partial, target), durable.SyncDir(filepath.Dir(target)))
}
