package takeover

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"supd/supervisor/sys/durable"
	"supd/supervisor/sys/flock"
)

// State says where a directory's data is. The old path cannot tell, because a package may create it again at any time.
type State string

// The states of a Dir, in order. Moving and Returning are saved before the rename, and the others after their change.
const (
	Untouched State = ""
	Moving    State = "Moving"
	Moved     State = "Moved"
	Adopted   State = "Adopted"
	Returning State = "Returning"
	Returned  State = "Returned"
)

// Dir is one of a service's data directories.
type Dir struct {
	// Volume is the volume's name in the definition.
	Volume string `json:"volume"`
	// Path is where the service looks for the directory, and Source is that path without symbolic links.
	Path   string `json:"path"`
	Source string `json:"source"`
	// Link is the target of Path, if that is a symbolic link.
	Link  string      `json:"link,omitempty"`
	Mode  fs.FileMode `json:"mode"`
	State State       `json:"state,omitempty"`
	// UID and Data are the volume and its directory. Data is "" while the member has no such volume on this host.
	UID  string `json:"uid"`
	Data string `json:"data"`
	// Listed means that the cluster has had a record of the volume.
	Listed bool `json:"listed,omitempty"`
	// ShownWith is the result of describeMounts after the last call of ShowPaths, if that has mounted the volume.
	ShownWith string `json:"shownWith,omitempty"`
}

// Inspect describes the directory at path before its import. It records the mode and any symbolic link, so that an undo can restore both.
func Inspect(path string) (*Dir, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{Path: path, Mode: info.Mode()}
	if d.Source, err = filepath.EvalSymlinks(path); err != nil {
		return nil, err
	}
	if isLink(path) {
		d.Link, err = os.Readlink(path)
	}
	return d, err
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// IsInVolume reports whether the volume's data directory exists. An import and an undo each move the data with one rename, so after
// an interruption, this shows on which side of that rename the data is.
func (d *Dir) IsInVolume() bool {
	_, err := os.Stat(d.Data)
	return err == nil
}

// oldPaths returns the paths by which the host knew the directory. A link becomes a mount point too, because the member
// may be unable to follow it.
func (d *Dir) oldPaths() []string {
	if d.Link == "" {
		return []string{d.Source}
	}
	return []string{d.Source, d.Path}
}

// ShowPaths mounts the volumes at their old paths, and saves the record. A symbolic link would not do, because tar and
// rsync would save only the link. The path of a volume that is not here is removed, so that its readers fail.
func (r *Record) ShowPaths() error {
	if err := r.CheckNotReplaced(); err != nil {
		return err
	}

	var problems []error
	for _, d := range r.Dirs {
		// After an interruption, the data may be on either side of its rename.
		isRenaming := d.State == Moving || d.State == Returning
		hasLeftPath := d.State == Moved || d.State == Adopted || (isRenaming && d.IsInVolume())
		if !hasLeftPath {
			continue
		}
		for _, path := range d.oldPaths() {
			problems = append(problems, d.show(path))
		}
	}

	mounts, err := hostMounts()
	for _, d := range r.Dirs {
		d.ShownWith = ""
		if isSameFile(d.Data, d.Path) {
			d.ShownWith = d.describeMounts(mounts)
		}
	}
	return errors.Join(append(problems, err, r.Save())...)
}

// isSameFile reports whether two paths lead to one file, as a directory and its bind mount do. It follows a symbolic link at a, but
// not at b, because an old path that is only a link does not count as showing the data.
func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Lstat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// show makes one old path show the volume's current directory, so that the host's backup jobs still read the live data. If the volume
// is not on this host, show removes the path, because a backup of an empty or outdated directory would succeed unnoticed.
func (d *Dir) show(path string) error {
	if isSameFile(d.Data, path) {
		return nil
	}
	if !d.IsInVolume() {
		return vacate(path)
	}

	// An existing mount point stays, because its removal would also detach the member's own mount.
	detach := unmount
	if isLink(path) {
		detach = remove
	}
	if err := errors.Join(detach(path), os.MkdirAll(path, 0o755)); err != nil {
		return err
	}

	// While the volume was away, a package or an operator may have filled the path. The mount must not hide those files, but
	// it matters more than they do, so a failure to move them does not prevent it.
	var asideErr error
	if hasNewFiles(path) {
		_, asideErr = d.SetFilesAside(path)
	}
	if err := d.leaveNote(path); err != nil {
		return err
	}
	if err := unix.Mount(d.Data, path, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("cannot mount %s at %s: %w", d.Data, path, err)
	}
	return asideErr
}

// noteName is the one file in the directory that a volume covers. A snapshot of the disk has no mounts, and shows only that file.
const noteName = "DATA-MOVED-TO-SUPD.txt"

const noteText = `This directory is only a mount point, and a backup of it does not contain the data.
supd keeps the data in %s.
Use that path for snapshots of the disk, hard links and renames.
`

// leaveNote writes a file into the mount point that says where the data is. A backup of a disk snapshot has no mounts, and finds only
// that file. On a full or read-only disk, leaveNote does without the note, because the mount matters more.
func (d *Dir) leaveNote(path string) error {
	err := durable.WriteFile(filepath.Join(path, noteName), fmt.Appendf(nil, noteText, d.Data), 0o644)
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EROFS) {
		return nil
	}
	return err
}

// unmount detaches the mount at path, if there is one. The unmount is lazy, so a backup that is reading the path neither blocks it nor fails.
func unmount(path string) error {
	err := ignoreMissing(unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW))
	if err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("cannot unmount %s: %w", path, err)
	}
	return nil
}

// vacate frees an old path whose data is elsewhere. It removes the path only if that is a link, or a directory that is empty apart
// from supd's note. Any other files may be a user's data, so vacate renames their directory instead.
func vacate(path string) error {
	if err := unmount(path); err != nil {
		return err
	}
	if isLink(path) {
		return remove(path)
	}
	if err := ignoreMissing(os.Remove(filepath.Join(path, noteName))); err == nil && ignoreMissing(unix.Rmdir(path)) == nil {
		return remove(path)
	}
	return rename(path, asidePath(path))
}

// asidePath is where the files are kept that have occupied an old path.
func asidePath(path string) string {
	return path + ".supd-" + time.Now().UTC().Format("20060102-150405")
}

// SetFilesAside empties an old path that does not show the volume yet, and returns the directory that has its files, or "".
// On a host to which the member has moved, the package has put its own data there, which the mount would otherwise hide.
// The path itself stays, because a running member has its volume mounted there.
func (d *Dir) SetFilesAside(path string) (string, error) {
	entries, err := d.foreignEntries(path)
	if err != nil || len(entries) == 0 {
		return "", err
	}

	aside := asidePath(path)
	if err := durable.MkdirAll(aside, 0o700); err != nil {
		return "", err
	}
	for _, entry := range entries {
		err = errors.Join(err, rename(filepath.Join(path, entry.Name()), filepath.Join(aside, entry.Name())))
	}
	return aside, err
}

// foreignEntries lists what an old path contains instead of the volume, apart from supd's note.
func (d *Dir) foreignEntries(path string) ([]fs.DirEntry, error) {
	if isSameFile(d.Data, path) {
		return nil, nil
	}
	entries, err := os.ReadDir(path)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == noteName }), err
}

// rename syncs both directories, so that a power failure cannot undo a rename that the record already relies on.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(filepath.Dir(to)), durable.SyncDir(filepath.Dir(from)))
}

// Vacate frees the source's path if the data has left it, so that a directory that was created since is never taken for the data.
func (d *Dir) Vacate() error {
	if !d.IsInVolume() {
		return nil
	}
	return vacate(d.Source)
}

// RestoreAccess gives the data directory its original mode, because an import removes the access of other users. It does nothing if a
// parent of the old path kept those users out. The volume has other parents, so the original mode would then expose the data.
func (d *Dir) RestoreAccess() error {
	for parent := filepath.Dir(d.Source); parent != "/"; parent = filepath.Dir(parent) {
		if info, err := os.Stat(parent); err != nil || info.Mode()&0o001 == 0 {
			return err
		}
	}
	return os.Chmod(d.Data, d.Mode)
}

// CheckReturn verifies that the volume's directory can be renamed to its old path. A rename cannot cross mounts, and an undo must
// learn that before it stops the member.
func (d *Dir) CheckReturn() error {
	var data, parent unix.Statx_t
	for path, info := range map[string]*unix.Statx_t{d.Data: &data, filepath.Dir(d.Source): &parent} {
		if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID, info); err != nil {
			return fmt.Errorf("cannot find %s: %w. If its disk is not mounted, mount it", path, err)
		}
	}
	if data.Mnt_id != parent.Mnt_id {
		return fmt.Errorf("%s is no longer on the file system of %s. Move the volume back first", d.Data, d.Source)
	}
	return nil
}

// Return moves the data from the volume to its old path for an undo, and restores the path's mode and symbolic link. It can be repeated
// after an interruption. It refuses while the volume's disk is missing or the member may still run, because systemd would then
// start the service without its data, or as a second copy.
func (d *Dir) Return() error {
	// Without the volume's own directory, the absence of the data would not prove that it has returned.
	volumeDir := filepath.Dir(d.Data)
	if _, err := os.Stat(volumeDir); err != nil {
		return fmt.Errorf("%w. If the volume's disk is not mounted, mount it", err)
	}
	if err := checkUnlocked(volumeDir); err != nil {
		return err
	}

	if err := d.Vacate(); err != nil {
		return err
	}
	if err := ignoreMissing(rename(d.Data, d.Source)); err != nil {
		return err
	}
	if err := errors.Join(os.Chmod(d.Source, d.Mode), durable.SyncDir(filepath.Dir(d.Source))); err != nil || d.Link == "" {
		return err
	}

	if err := vacate(d.Path); err != nil {
		return err
	}
	return errors.Join(os.Symlink(d.Link, d.Path), durable.SyncDir(filepath.Dir(d.Path)))
}

// checkUnlocked refuses a volume that a process of the member may still be using. Each such process holds a lock file there. The cluster's
// word is not enough, because it can drop a member without its node's confirmation.
func checkUnlocked(volumeDir string) error {
	names, err := fs.Glob(os.DirFS(volumeDir), "lock.*")
	for _, name := range names {
		file, lockErr := lockFile(filepath.Join(volumeDir, name))
		if lockErr != nil {
			return fmt.Errorf("a process of the member may still be running, because %s in %s cannot be locked: %w", name, volumeDir, lockErr)
		}
		err = errors.Join(err, flock.Release(file))
	}
	return err
}
