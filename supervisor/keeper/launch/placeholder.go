package launch

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"supd/supervisor/keeper/proc"
)

// placeholderMark is the extended attribute of a placeholder: an empty file that was created on the host as a mount
// point, or a parent directory created for one. Only root can set it.
const placeholderMark = "trusted.supd.placeholder"

// directoryMark is the extended attribute of a directory that was created as a mount point, or on the way to one. Such a
// directory stays on the host.
const directoryMark = "trusted.supd.mountpoint"

// isMountPoint reports whether a keeper has created the file or directory at path for a mount.
func isMountPoint(path string) bool {
	_, noPlaceholder := unix.Lgetxattr(path, placeholderMark, nil)
	_, noDirectory := unix.Lgetxattr(path, directoryMark, nil)
	return noPlaceholder == nil || noDirectory == nil
}

// mark sets an extended attribute on an entry that was just created in dir.
func mark(dir int, name, attribute string) {
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil { // removed again: the caller finds out
		return
	}
	defer unix.Close(fd)
	_ = unix.Fsetxattr(fd, attribute, []byte{1}, 0) // on a file system without attributes it is never cleaned up
}

// RemovePlaceholder removes the empty file at an absolute path, and the empty directories above it, if a keeper created
// them for a mount. It leaves any that the host has written to or that a process still has a mount on.
func RemovePlaceholder(path string) error {
	for ; path != "/"; path = filepath.Dir(path) {
		switch removed, err := removePlaceholder(path); {
		case errors.Is(err, unix.ENOENT):
		case errors.Is(err, unix.ENOTEMPTY):
			return nil
		case err != nil:
			return &os.PathError{Op: "remove mount point", Path: path, Err: err}
		case !removed:
			return nil
		}
	}
	return nil
}

func removePlaceholder(path string) (removed bool, err error) {
	dir, err := openTarget(filepath.Dir(path), nil)
	if err != nil {
		return false, err
	}
	defer unix.Close(dir)

	at := filepath.Join(proc.FDPath(dir), filepath.Base(path)) // a rename above it cannot redirect this
	info, err := os.Lstat(at)
	if err != nil {
		return false, err
	}
	if _, unmarked := unix.Lgetxattr(at, placeholderMark, nil); unmarked != nil || (!info.IsDir() && info.Size() > 0) {
		return false, nil
	}

	resolved, err := filepath.EvalSymlinks(at)
	if err != nil {
		return false, err
	}
	if used, err := mountedAnywhere(resolved); err != nil || used {
		return false, err
	}
	return true, os.Remove(at)
}

// mountedAnywhere reports whether any process has a mount on path, which holds no links.
func mountedAnywhere(path string) (bool, error) {
	pids, err := proc.PIDs()
	if err != nil {
		return false, err
	}

	field := " " + strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`).Replace(path) + " "
	seen := map[string]bool{}
	for _, pid := range pids { // a process that cannot be read has exited
		dir := "/proc/" + strconv.Itoa(pid)
		mountNS, err := os.Readlink(dir + "/ns/mnt")
		if err != nil || seen[mountNS] {
			continue
		}
		mounts, err := os.ReadFile(dir + "/mounts")
		if strings.Contains(string(mounts), field) {
			return true, nil
		}
		seen[mountNS] = err == nil
	}
	return false, nil
}
